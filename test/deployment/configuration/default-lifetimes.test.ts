// Invariant: the edge's rules alone decide a write's lifetime, for every kind of write, whichever rules its shard has.

import { expect, test } from "vitest";
import { type Halo, op, text } from "../../../client/index.ts";
import { type Packed, pack, unpack } from "../../../durable/wire/codec.ts";
import { DEFERRED_MS } from "../../support/platform/deployment.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";

const SITE = { HALO_SHARDS: "2", HALO_REPLICAS: "1", HALO_STANDBY: "off" };
const DAY_MS = 86_400_000;
const RULE = { HALO_NAMESPACES: '{"links": {"ttlMs": 900000}}' };
const NO_RULE = { HALO_NAMESPACES: "{}" };
const DEFERRED = { deferredMs: DEFERRED_MS };
/** Enough keys to reach both shards. */
const SPREAD = [..."abcdefgh"];

/** Makes every kind of write that creates a value, without a lifetime. Returns the number of values. */
async function writeAll(links: Halo): Promise<number> {
  await links.set("set", 1);
  await links.set("large", "x".repeat(1_100_000), text);
  await links.increment("counter");
  await links.append("log", "line");
  await links.getOrSet("loaded", () => 1);
  await links.batch([op.set("batch", 1), op.increment("batch-counter")]);
  await links.transaction(async (tx) => tx.set("alone", 1));
  await links.transaction(async (tx) => {
    for (const key of SPREAD) tx.set(key, 1);
  });
  const count = await links.count();
  expect(count).toBe(8 + SPREAD.length);
  return count;
}

/** Starts both shards, so that they keep the present rules through a deferred deployment. */
async function wakeShards({ halo }: Cluster): Promise<void> {
  await halo.setMany(SPREAD.map((key) => [key, 1]));
}

test.for([
  { change: "added", before: NO_RULE, after: RULE, isKept: false },
  { change: "removed", before: RULE, after: NO_RULE, isKept: true },
])("every write follows a rule that was $change before its shard restarts", ({ before, after, isKept }) =>
  withCluster({ ...SITE, ...before }, async (cluster) => {
    await wakeShards(cluster);
    cluster.deployment.deploy(after, DEFERRED);
    const links = cluster.halo.namespace("links");
    const written = await writeAll(links);
    await cluster.time.pass(DAY_MS);
    expect(await links.count()).toBe(isKept ? written : 0);
  }),
);

test("a write's own lifetime wins, and an increment keeps that of its counter", () =>
  withCluster(SITE, async ({ deployment, halo, time }) => {
    const links = halo.namespace("links");
    await links.increment("counter");
    deployment.deploy(RULE, DEFERRED);
    await links.increment("counter");
    await links.set("own", 1, { ttlMs: 2 * DAY_MS });
    await time.pass(DAY_MS);
    expect(await links.getMany(["counter", "own"])).toEqual([2, 1]);
  }));

test("a retry matches its first attempt although a deployment has changed the rule", () =>
  withCluster(SITE, async ({ deployment, halo }) => {
    const increment = () => halo.namespace("links").increment("counter", 1, { idempotencyKey: "once" });
    await increment();
    deployment.deploy(RULE);
    await increment();
    expect(await halo.namespace("links").get("counter")).toBe(1);
  }));

test("an import adds no lifetime", () =>
  withCluster(SITE, async ({ deployment, halo, operator, time }) => {
    const links = halo.namespace("links");
    const written = await writeAll(links);
    const file = await operator.export();
    deployment.deploy({ ...RULE, HALO_CLUSTER: "copy" });
    await operator.import(file, { includesEvictable: true });
    await time.pass(DAY_MS);
    expect(await links.count()).toBe(written);
  }));

test("the shard's rule applies to an edge of an earlier release, which decides no lifetimes", () =>
  withCluster({ ...SITE, ...RULE }, async (cluster) => {
    const { deployment, halo, time } = cluster;
    await wakeShards(cluster);
    deployment.deploy(NO_RULE, DEFERRED);
    deployment.onCall = ({ method, args }) => {
      if (method === "ask")
        Object.assign(args, { 1: pack({ ...unpack<object>(args[1] as Packed), hints: undefined }) });
    };
    await writeAll(halo.namespace("links"));
    await time.pass(DAY_MS);
    expect(await halo.namespace("links").count()).toBe(0);
  }));

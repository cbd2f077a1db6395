// What fitted before a resize fits during and after it. Only a cache gives way, and only to the storage budget.

import { expect, test } from "vitest";
import { THRESHOLDS } from "../../routing/autopilot/thresholds.ts";
import { type Cluster, withCluster } from "../support/platform/fixture.ts";
import { releaseWith } from "../support/platform/isolate.ts";

const BUDGET_BYTES = 2 ** 20;
/** The default of an anonymous namespace. */
const QUOTA_BYTES = BUDGET_BYTES / 32;
const SMALL_BUDGET = releaseWith(["STORAGE_BYTES_MIN = 64 * 1024 * 1024", "STORAGE_BYTES_MIN = 1024"]);
const VARIABLES = {
  HALO_SHARDS: "1-8",
  HALO_REPLICAS: "1",
  HALO_STANDBY: "off",
  HALO_STORAGE_BYTES_MAX: String(BUDGET_BYTES),
  HALO_NAMESPACES: JSON.stringify({
    pages: { quotaBytesPerShard: QUOTA_BYTES },
    orders: { quotaBytesPerShard: QUOTA_BYTES, evict: false },
  }),
};
const LIMITED = ["anon.carts", "orders", "pages"];

const resize = ({ operator }: Cluster, shards: number) => operator.change({ kind: "resize", shards });
const shardsOf = async ({ operator }: Cluster) => (await operator.published()).shards.length;

function withShards(shards: number, run: (cluster: Cluster) => Promise<void>) {
  return withCluster(VARIABLES, async (cluster) => {
    cluster.deployment.releaseOf = () => SMALL_BUDGET;
    if (shards > 1) await resize(cluster, shards);
    await run(cluster);
  });
}

/** By default, each value takes about 2% of a quota. */
async function fill({ halo }: Cluster, namespace: string, count: number, prefix = "", bytes = 520): Promise<void> {
  for (let at = 0; at < count; at++) await halo.namespace(namespace).set(`${prefix}${at}`, "v".repeat(bytes));
}

async function expectKeptAndWritable(cluster: Cluster, namespace: string, count: number): Promise<void> {
  await fill(cluster, namespace, 4, "new", 1);
  await cluster.time.pass(60_000);
  expect(await cluster.halo.namespace(namespace).count()).toBe(count + 4);
}

async function cronAfter({ deployment, operator, time }: Cluster, ms: number): Promise<void> {
  await time.pass(ms);
  await deployment.cron();
  await operator.untilSettled();
}

test("growth keeps every namespace, and the rows that it leaves behind do not prevent the way back", () =>
  withShards(1, async (cluster) => {
    for (const namespace of LIMITED) await fill(cluster, namespace, 35, namespace === "orders" ? "{tag}" : "");
    await resize(cluster, 4);
    await cronAfter(cluster, 2 * THRESHOLDS.memoryMs);
    expect(await shardsOf(cluster)).toBe(1);
    for (const namespace of LIMITED) await expectKeptAndWritable(cluster, namespace, 35);
  }));

test.for(LIMITED)("a resize by hand does not overfill %s", (namespace) =>
  withShards(2, async (cluster) => {
    await fill(cluster, namespace, 60);
    await resize(cluster, 1);
    expect(await shardsOf(cluster)).toBe(2);
    await expectKeptAndWritable(cluster, namespace, 60);
  }),
);

test.for(["1-8", "1"])("with HALO_SHARDS %s, the cluster keeps the shards that a quota needs", (HALO_SHARDS) =>
  withShards(2, async (cluster) => {
    await fill(cluster, "anon.carts", 60);
    cluster.deployment.deploy({ HALO_SHARDS });
    await cronAfter(cluster, 0);
    await cronAfter(cluster, 2 * THRESHOLDS.memoryMs);
    expect((await cluster.operator.admin.cluster()).decisions?.[0]).toMatchObject({
      action: "kept 2 shards",
      reason: expect.stringContaining('"anon.carts" would not fit'),
    });
    await expectKeptAndWritable(cluster, "anon.carts", 60);
  }),
);

test("a filled cache shrinks, accepts writes meanwhile, and displaces no other data", () =>
  withShards(4, async (cluster) => {
    const { deployment, halo, operator, time } = cluster;
    await fill(cluster, "anon.carts", 20);
    await fill(cluster, "cache", 200, "", 20_000);
    await time.pass(2 * THRESHOLDS.memoryMs);
    await deployment.cron();
    const impatient = deployment.client({ retry: { attemptsMax: 1 } });
    for (let at = 0; at < 100; at++) await impatient.set(`${at}`, 1).then(() => time.pass(30));
    await operator.untilSettled();
    expect(await shardsOf(cluster)).toBe(1);
    await expectKeptAndWritable(cluster, "anon.carts", 20);
    const left = await halo.namespace("cache").count();
    expect(left).toBeGreaterThan(40);
    expect(left).toBeLessThan(BUDGET_BYTES / 20_000);
  }));

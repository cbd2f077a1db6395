// `status` and `doctor` say when writes are being refused, and say "at most" while a figure may include dead data.

import { describe, expect, test } from "vitest";
import type { Halo } from "../../../client/index.ts";
import { REFUSAL_MS } from "../../../durable/shard/admission/refusing.ts";
import { runCli } from "../../support/platform/cli.ts";
import type { Variables } from "../../support/platform/deployment.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";
import { releaseWith } from "../../support/platform/isolate.ts";

const ONE = { HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_STANDBY: "off" };
const ALLOWS_SMALL_BUDGET = releaseWith(["STORAGE_BYTES_MIN = 64 * 1024 * 1024", "STORAGE_BYTES_MIN = 1024"]);
const quotaOf = (namespace: string, quotaBytesPerShard: number, evict?: boolean) => ({
  HALO_NAMESPACES: JSON.stringify({ [namespace]: { quotaBytesPerShard, evict } }),
});
const REFUSED = "writes are being refused";

function withShop(variables: Variables, work: (cluster: Cluster, shop: Halo) => Promise<void>): Promise<void> {
  return withCluster({ ...ONE, ...variables }, async (cluster) => {
    cluster.deployment.releaseOf = () => ALLOWS_SMALL_BUDGET;
    await work(cluster, cluster.halo.namespace("shop"));
  });
}

/** Writes ever smaller values, until the smallest is refused. */
async function fill(halo: Halo, options: { ttlMs?: number } = {}): Promise<void> {
  for (let at = 0, bytes = 10_000; bytes >= 10; at++)
    await halo.set(`order:${at}`, "x".repeat(bytes), options).catch(() => (bytes /= 10));
}

const status = async (cluster: Cluster, ...options: string[]) => (await runCli(cluster, ["status", ...options])).stdout;

describe.each([
  ["a quota", 'the quota of "shop"', quotaOf("shop", 200_000)],
  ["a quota on three replicas", 'the quota of "shop"', { ...quotaOf("shop", 200_000), HALO_REPLICAS: "3" }],
  ["the budget", "the storage", { HALO_STORAGE_BYTES_MAX: "400000" }],
])("when kept data fills %s", (_, name, variables) => {
  const problem = `${REFUSED}, because ${name} has no space for them`;

  test("both commands say so, also after hibernation, until a value is deleted", () =>
    withShop(variables, async (cluster, shop) => {
      await fill(shop);
      expect((await runCli(cluster, ["doctor"])).output).toContain(problem);
      for (const step of [() => {}, () => cluster.operator.untilHibernated()]) {
        await step();
        const printed = await status(cluster);
        expect(printed).toContain(problem);
        expect(printed).not.toMatch(/once it is full|at most/);
      }
      await expect(shop.set("another", "x".repeat(1_000))).rejects.toMatchObject({ status: 507 });
      await shop.delete("order:0");
      expect(await status(cluster)).toMatch(/^problem +data that cannot be evicted fills \d+ %/m);
      expect(await status(cluster)).not.toContain("refused");
    }));

  test("expired values do not count as a refusal", () =>
    withShop(variables, async (cluster, shop) => {
      await fill(shop, { ttlMs: 600_000 });
      await cluster.time.pass(700_000);
      expect(await status(cluster)).not.toContain(REFUSED);
      await shop.set("another", "x".repeat(1_000));
    }));
});

describe.each([
  ["a quota", quotaOf("shop", 100_000), "quotaBytesPerShard", quotaOf("shop", 200_000)],
  ["the budget", { HALO_STORAGE_BYTES_MAX: "100000" }, "HALO_STORAGE_BYTES_MAX", { HALO_STORAGE_BYTES_MAX: "200000" }],
])("the advice for %s", (_, variables, setting, raised) => {
  const WAIT = "wait, because the records of chosen idempotency keys stay for 24 hours";
  const count = (shop: Halo, at: number) => shop.increment("usage", 1, { idempotencyKey: `event-${at}` });

  async function expectAdviceToWait(cluster: Cluster): Promise<void> {
    for (const command of ["status", "doctor"]) {
      const printed = (await runCli(cluster, [command])).output.replace(/\s+/g, " ");
      expect(printed).toContain(WAIT);
      expect(printed).toContain(setting);
      expect(printed).not.toMatch(/delete (or purge )?values|"evict"/);
    }
  }

  test.each<[string, (cluster: Cluster) => unknown]>([
    ["wait", ({ time }) => time.pass(25 * 3_600_000)],
    ["raise the limit", ({ deployment }) => deployment.deploy(raised)],
  ])("that kept records fill is to %s, which works", (_, follow) =>
    withShop(variables, async (cluster, shop) => {
      let at = 0;
      while (((await cluster.operator.shards())[0]?.bytes ?? 0) < 80_000)
        await Promise.all(Array.from({ length: 20 }, () => count(shop, at++)));
      await expectAdviceToWait(cluster);
      while (await count(shop, at++).catch(() => false));
      await expectAdviceToWait(cluster);
      await cluster.operator.untilHibernated();
      await expectAdviceToWait(cluster);
      await follow(cluster);
      await count(shop, at);
      await shop.set("another", "x".repeat(1_000));
    }),
  );

  test("that values fill beside some kept records is to delete values", () =>
    withShop(variables, async (cluster, shop) => {
      for (let at = 0; at < 100; at++) await count(shop, at);
      await fill(shop);
      expect(await status(cluster)).toMatch(/delete (or purge )?values/);
      expect(await status(cluster)).not.toContain(WAIT);
    }));
});

test("the idempotency records of small writes count, although kept data stays below the quota", () =>
  withShop(quotaOf("shop", 20_000), async (cluster, shop) => {
    for (let at = 0; await shop.set(`${at}`, true).catch(() => false); at++);
    await cluster.operator.untilHibernated();
    expect(await status(cluster)).toContain(REFUSED);
  }));

test("a value that is too large for the free space is reported for a minute", () =>
  withShop(quotaOf("shop", 200_000), async (cluster, shop) => {
    await expect(shop.set("large", "x".repeat(300_000))).rejects.toMatchObject({ status: 507 });
    expect(await status(cluster)).toContain(REFUSED);
    for (let ms = 0; ms < REFUSAL_MS; ms += 5_000) await Promise.all([shop.set("small", 1), cluster.time.pass(5_000)]);
    expect(await status(cluster)).toMatch(/^health +healthy/);
  }));

test("a full anonymous namespace and a full cache are healthy", async () => {
  await withShop(quotaOf("anon.forms", 200_000, false), async (cluster) => {
    await fill(cluster.halo.namespace("anon.forms"));
    expect(await status(cluster)).toMatch(/^health +healthy/);
  });
  await withShop(quotaOf("shop", 200_000, true), async (cluster, shop) => {
    for (let at = 0; at < 40; at++) await shop.set(`page:${at}`, "x".repeat(10_000));
    expect(await status(cluster)).toMatch(/^health +healthy/);
  });
});

test("a database at Halo's own limit is reported", () =>
  withCluster(ONE, async (cluster) => {
    const release = releaseWith(["objectStorageBytes: 1e10", "objectStorageBytes: 8e6"]);
    cluster.deployment.releaseOf = () => release;
    for (let at = 0; await cluster.halo.set(`${at}`, "x".repeat(200_000)).catch(() => false); at++);
    expect(await status(cluster)).toContain(`${REFUSED}, because a replica's database is full`);
  }));

describe('the words "at most"', () => {
  const write = async (shop: Halo, options: { ttlMs?: number } = {}) => {
    for (let at = 0; at < 20; at++) await shop.set(`order:${at}`, "x".repeat(1_000), at < 10 ? options : {});
  };

  test("are absent after writes, deletes and hibernation, and before a value expires", () =>
    withShop({}, async (cluster, shop) => {
      await write(shop, { ttlMs: 3_600_000 });
      await shop.delete("order:19");
      expect(await status(cluster, "--verbose")).not.toContain("at most");
      await cluster.operator.untilHibernated();
      expect(await status(cluster)).toMatch(/^data +19 keys, [\d.]+ KiB$/m);
    }));

  test.each<[string, (cluster: Cluster, shop: Halo) => Promise<unknown>]>([
    ["expired", (cluster, shop) => write(shop, { ttlMs: 600_000 }).then(() => cluster.time.pass(700_000))],
    ["purged", (_, shop) => write(shop).then(() => shop.purge({ prefixes: ["order:1"] }))],
  ])("stand beside each figure that includes %s values, also after hibernation", (_, kill) =>
    withShop({ HALO_STORAGE_BYTES_MAX: "400000" }, async (cluster, shop) => {
      await kill(cluster, shop);
      for (const step of [() => {}, () => cluster.deployment.deploy()]) {
        step();
        const printed = await status(cluster);
        expect(printed).toMatch(/^data +at most \d+ keys, at most [\d.]+ KiB$/m);
        expect(printed).toMatch(/^shop +at most \d+ +at most [\d.]+ KiB/m);
        expect(printed).toMatch(/^storage is at most \d % full, and kept data fills at most \d %$/m);
      }
    }),
  );

  test("go once the shards have counted again after a resize", () =>
    withShop({ HALO_SHARDS: "1-2" }, async (cluster, shop) => {
      await write(shop);
      await cluster.operator.change({ kind: "resize", shards: 2 });
      for (let round = 0; round < 12; round++) {
        expect(await status(cluster)).toMatch(/^data +(at most \d+|20) keys/m);
        await cluster.time.pass(10_000);
      }
      expect(await status(cluster, "--verbose")).not.toContain("at most");
    }));
});

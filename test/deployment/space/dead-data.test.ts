// On a quiet site, dead data gives its space back, and live data stays. Objects hibernate between the calls.

import { describe, expect, test } from "vitest";
import { haloStorage } from "../../../client/adapters/better-auth.ts";
import { HaloStore } from "../../../client/adapters/hono-rate-limiter.ts";
import { bytes, type Halo, HaloFullError, HaloPreconditionFailedError } from "../../../client/index.ts";
import { haloKV } from "../../../client/kv/index.ts";
import { ORPHAN_GRACE_MS } from "../../../durable/shard/maintenance/orphans.ts";
import { sweep } from "../../support/effort.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";

const SMALL = { HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_STANDBY: "off" };
const HOUR_MS = 3_600_000;
const FEED = new Uint8Array(1_100_000).fill(7);
const SHORT = { ttlMs: HOUR_MS / 2 };

const entriesOf = (prefix: string, count: number, chars: number) =>
  Array.from({ length: count }, (_, at) => [`${prefix}-${at}`, "x".repeat(chars)] as const);

function withQuota(namespace: string, quotaBytesPerShard: number) {
  return { ...SMALL, HALO_NAMESPACES: JSON.stringify({ [namespace]: { evict: false, quotaBytesPerShard } }) };
}

async function hourly({ deployment, time }: Cluster, runs: number, job: (run: number) => Promise<unknown>) {
  for (let run = 0; run < runs; run++) {
    await job(run);
    await time.pass(HOUR_MS);
    expect([...deployment.objects.values()].filter((one) => one.isInMemory).map(({ name }) => name)).toEqual([]);
  }
}

/** The feed is intact, and no shard holds more than five times its size. */
async function expectBounded({ halo, operator }: Cluster): Promise<void> {
  for (const shard of await operator.shards()) expect(shard.bytes).toBeLessThan(5 * FEED.length);
  expect(Buffer.from((await halo.get("feed", bytes)) ?? []).equals(FEED)).toBe(true);
}

const JOBS: Readonly<Record<string, (halo: Halo, run: number) => Promise<unknown>>> = {
  "replaces a large value": (halo) => halo.set("feed", FEED, bytes),
  "repeats a put with its idempotency key": (halo, run) =>
    halo
      .set("feed", FEED, bytes, { idempotencyKey: `${run}` })
      .then(() => halo.set("feed", FEED, bytes, { idempotencyKey: `${run}` })),
  "has its puts refused, and touches the value": async (halo) => {
    await expect(halo.set("feed", FEED, bytes, { ifAbsent: true })).rejects.toThrow(HaloPreconditionFailedError);
    await halo.touch("feed", { ttlMs: 1.5 * HOUR_MS });
  },
  "deletes its last key": (halo, run) => halo.set(`${run}`, FEED, bytes).then(() => halo.delete(`${run - 1}`)),
  "purges its last key": (halo, run) =>
    halo.purge({ tags: ["job"] }).then(() => halo.set(`${run}`, FEED, bytes, { tags: ["job"] })),
  "lets large values expire": (halo, run) => halo.set(`${run}`, FEED, bytes, SHORT),
  "lets small values expire": (halo, run) => halo.setMany(entriesOf(`${run}`, 500, 2_000), SHORT),
};

describe("dead data stays bounded", () => {
  test.for(sweep(Object.entries(JOBS)))("if an hourly job %s", ([, job]) =>
    withCluster(SMALL, async (cluster) => {
      await cluster.halo.set("feed", FEED, bytes);
      await hourly(cluster, 8, (run) => job(cluster.halo, run));
      await expectBounded(cluster);
    }),
  );

  test("if the value moves to another shard of three replicas", () =>
    withCluster({ HALO_SHARDS: "2" }, async (cluster) => {
      const replace = () => cluster.halo.set("feed", FEED, bytes);
      await hourly(cluster, 2, replace);
      const to = (await cluster.operator.shards()).findIndex((shard) => shard.bytes === 0);
      await cluster.operator.change({ kind: "move_slots", key: "feed", to });
      await expectBounded(cluster);
      await hourly(cluster, 5, replace);
      await expectBounded(cluster);
    }));

  test("if the value is restored every hour", () =>
    withCluster(SMALL, async (cluster) => {
      const { halo, operator } = cluster;
      await hourly(cluster, 2, () => halo.set("feed", FEED, bytes));
      const file = await operator.export();
      await hourly(cluster, 5, async () => {
        await halo.delete("feed");
        expect(await operator.import(file)).toMatchObject({ entries: 1, stored: 1 });
      });
      await expectBounded(cluster);
    }));
});

describe("a woken shard", () => {
  test.for(sweep([HOUR_MS, 60_000]))("takes a large value every %i ms, under a quota for two", (pauseMs) =>
    withCluster(withQuota("kv", 2_500_000), async ({ halo, time }) => {
      for (let run = 0; run < 5; run++) {
        await expect(haloKV(halo).put("feed", FEED)).resolves.toBeUndefined();
        await time.pass(pauseMs);
      }
    }),
  );

  test.for(sweep([0, 20_000]))("takes the space of a value that was purged %i ms ago for a write", (pauseMs) =>
    withCluster(withQuota("", 1_500_000), async ({ halo, time }) => {
      await halo.set("old", FEED, bytes);
      await time.pass(HOUR_MS);
      await halo.purge({ all: true });
      await time.pass(pauseMs);
      await halo.set("new", FEED, bytes);
      await expect(halo.set("more", FEED, bytes)).rejects.toThrow(HaloFullError);
    }),
  );

  // With a pause between these two, the shard may hibernate and take all purges for recent ones
  // (durable/shard/maintenance/README.md).
  test.for(sweep([0, 30_000]))("takes a large value %i ms after each hourly purge, under a quota for two", (pauseMs) =>
    withCluster(withQuota("", 2_500_000), async (cluster) => {
      const { halo, time } = cluster;
      // Beside this value, the job does not make the shard grow enough for a pass.
      await halo.namespace("other").set("large", new Uint8Array(12_300_000), bytes);
      await hourly(cluster, 5, async (run) => {
        await halo.purge({ tags: ["job"] });
        await time.pass(pauseMs);
        await halo.set(`${run}`, FEED, bytes, { tags: ["job"] });
      });
    }),
  );

  test("takes a large value within the full grace time after a purge, although it hibernates between the attempts", () =>
    withCluster(withQuota("", 2_500_000), async (cluster) => {
      const { halo, time } = cluster;
      const pauseMs = 20_000;
      await halo.namespace("other").set("large", new Uint8Array(12_300_000), bytes);
      await hourly(cluster, 4, async (run) => {
        await halo.purge({ tags: ["job"] });
        let outcome: unknown;
        for (let waitedMs = 0; waitedMs <= ORPHAN_GRACE_MS; waitedMs += pauseMs) {
          await time.pass(pauseMs);
          outcome = await halo.set(`${run}`, FEED, bytes, { tags: ["job"] }).catch((error) => error);
          if (!(outcome instanceof HaloFullError)) break;
        }
        expect(outcome).not.toBeInstanceOf(Error);
      });
    }));

  test.for(sweep(["3", "1"]))("of %s replicas takes new sessions once the old ones have expired", (HALO_REPLICAS) =>
    withCluster({ ...withQuota("", 300_000), HALO_REPLICAS }, (cluster) =>
      hourly(cluster, 2, (run) => cluster.halo.setMany(entriesOf(`${run}`, 700, 250), SHORT)),
    ),
  );
});

describe("a woken shard that really is full", () => {
  /** Lowers the quota of the namespace below its size. Another value expires, so the shard cannot answer from its counters. */
  function whenFull(namespace: string, work: (cluster: Cluster) => Promise<void>, rows = 20): Promise<void> {
    return withCluster({ HALO_SHARDS: "1" }, async (cluster) => {
      await cluster.halo.namespace(namespace).setMany(entriesOf("live", rows, 20_000 / rows), { ttlMs: 9 * HOUR_MS });
      await cluster.halo.set("brief", 1, SHORT);
      cluster.deployment.deploy({ HALO_NAMESPACES: withQuota(namespace, 10_000).HALO_NAMESPACES });
      await cluster.time.pass(HOUR_MS);
      await work(cluster);
    });
  }

  test("answers one call with 507, and counts it for the critical alert", () =>
    whenFull("kv", async ({ halo, operator }) => {
      await expect(halo.namespace("kv").set("more", 1, { deadlineMs: 4_000 })).rejects.toThrow(HaloFullError);
      expect(await operator.send("GET", "/metrics")).toMatch(/^halo_replica_writes_refused_total\{.*\} 1$/m);
    }));

  test("answers the client's retry with 507, if the write cannot wait for the pass", () =>
    whenFull(
      "kv",
      async ({ deployment, halo }) => {
        const statuses: number[] = [];
        deployment.onResponse = ({ status }) => statuses.push(status);
        await expect(halo.namespace("kv").set("more", 1, { deadlineMs: 4_000 })).rejects.toThrow(HaloFullError);
        expect(statuses).toEqual([503, 507]);
      },
      10_000,
    ));

  test("answers a burst beyond the client's retry budget with 507", () =>
    whenFull("kv", async ({ halo }) => {
      const calls = entriesOf("more", 100, 1).map(([key, value]) => halo.namespace("kv").set(key, value));
      const statuses = await Promise.all(calls.map((call) => call.catch((error) => error.status)));
      expect(statuses.filter((status) => status !== 507)).toEqual([]);
    }));

  test("lets Better Auth revoke sessions", () =>
    whenFull("kv.better-auth", async ({ halo }) => {
      const storage = haloStorage(halo);
      await storage.set("revoked-sessions-before-ada", "1", 60);
      expect(await storage.get("revoked-sessions-before-ada")).toBeNull();
    }));

  test("lets the rate limiter overflow into a counter", () =>
    withCluster(
      { ...SMALL, HALO_NAMESPACES: '{"anon.limits": {"quotaBytesPerShard": 10000}}' },
      async ({ halo, time }) => {
        const store = new HaloStore(halo, { prefix: "api" });
        store.init({ limit: 5, windowMs: 24 * HOUR_MS });
        const counters = () => halo.namespace("anon.limits").count();
        for (let caller = 0; (await counters()) === 0; caller++) await store.increment(`${caller}`);
        await time.pass(HOUR_MS);
        expect((await store.increment("ada")).totalHits).toBe(1);
        expect(await counters()).toBe(2);
      },
    ));
});

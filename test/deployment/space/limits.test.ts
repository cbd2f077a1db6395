// A full database and a used-up quota are states: writes are refused with their reason, reads go on, nothing restarts
// (the fixture checks the log), and the cluster recovers by itself.

import { describe, expect, test } from "vitest";
import { op } from "../../../client/index.ts";
import { defined } from "../../../client/wire/given.ts";
import { READS_MIN } from "../../../durable/shard/reads/region-reads.ts";
import { needsWriteQuota, PLATFORM_ERRORS } from "../../../tools/platform/profiles.ts";
import { sweep } from "../../support/effort.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";
import { HIBERNATE_AFTER_MS, type ObjectHost } from "../../support/platform/object-host.ts";

const MIB = 1024 * 1024;
const DAY_MS = 86_400_000;
const ONE = { HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_PLAN: "free" };
const THREE = { ...ONE, HALO_REPLICAS: "3" };
const KEEPS = { HALO_NAMESPACES: '{"kept": {"evict": false}}' };
const NO_QUOTA = { name: "HaloFullError", slug: "plan-quota-exceeded", status: 507 };
const FULL = { name: "HaloFullError", slug: "storage-full", status: 507 };

/** Calls `check` before each statement of each object, also of those that do not exist yet. */
function beforeStatements(
  { deployment }: Cluster,
  check: (object: ObjectHost, query: string, bindings: readonly unknown[]) => void,
): void {
  const install = () => {
    for (const object of deployment.objects.values()) {
      object.disk.onStatement = (query, bindings) => check(object, query, bindings);
    }
  };
  install();
  deployment.onCall = install;
}

/** Returns a function that resets the quota. */
function useUpQuota(cluster: Cluster): () => void {
  beforeStatements(cluster, (_, query) => {
    if (needsWriteQuota(query)) throw new Error(PLATFORM_ERRORS.rowsWritten);
  });
  return () => beforeStatements(cluster, () => {});
}

/** Limits each database to a size that Halo does not know. Rows below `spareBytes` fit into a page that has room. */
function limitSize(cluster: Cluster, bytesMax: (object: ObjectHost) => number, spareBytes = 0): void {
  beforeStatements(cluster, (object, query, bindings) => {
    if (!query.startsWith("INSERT")) return;
    const bytes = bindings.reduce<number>((sum, one) => sum + ((one as Uint8Array | null)?.byteLength ?? 0), 0);
    if (bytes >= spareBytes && object.disk.observe().sql.databaseSize + bytes > bytesMax(object))
      throw new Error(PLATFORM_ERRORS.databaseFull);
  });
}

async function hibernate({ deployment, time }: Cluster): Promise<void> {
  const running = () => [...deployment.objects.values()].filter(({ isInMemory }) => isInMemory).map(({ name }) => name);
  // The standby's alarm comes first. The platform repeats it if it cannot delete it.
  await time.pass(12 * HIBERNATE_AFTER_MS);
  for (let round = 0; round < 60 && running().length > 0; round++) await time.pass(HIBERNATE_AFTER_MS);
  expect(running()).toEqual([]);
}

function voters({ deployment }: Cluster): ObjectHost[] {
  return [...deployment.objects.values()].filter((one) => one.className === "HaloReplica" && one.region === "weur");
}

const failureOf = (call: Promise<unknown>) =>
  call.then(
    () => undefined,
    (error: unknown) => error,
  );

test.each(sweep([ONE, THREE]))(
  "when the day's reads of rows are used up, a write is refused at once (%#)",
  (variables) =>
    withCluster(variables, async (cluster) => {
      const { deployment, halo, time } = cluster;
      for (const [at, restart] of [() => {}, () => deployment.deploy()].entries()) {
        expect(await halo.increment("n")).toBe(at + 1);
        await time.pass(5_000);
        restart();
        beforeStatements(cluster, (_, query) => {
          if (query.startsWith("SELECT")) throw new Error(PLATFORM_ERRORS.rowsRead);
        });
        const startedMs = time.nowMs;
        expect(await failureOf(halo.increment("n"))).toMatchObject(NO_QUOTA);
        expect(time.nowMs - startedMs).toBeLessThan(500);
        beforeStatements(cluster, () => {});
      }
      expect(await halo.increment("n")).toBe(3);
    }),
);

test.for(sweep(["rowsWritten", "databaseFull"] as const))("the Directory serves only what it has stored: %s", (limit) =>
  withCluster({ ...ONE, HALO_SHARDS: "1-2" }, async (cluster) => {
    const { halo, operator } = cluster;
    await halo.set("key", "value");
    for (const shards of [2, 1]) {
      const before = await operator.published();
      beforeStatements(cluster, ({ className }, query) => {
        if (className === "HaloDirectory" && query.startsWith("INSERT")) throw new Error(PLATFORM_ERRORS[limit]);
      });
      await expect(operator.publish({ kind: "resize", shards })).rejects.toThrow();
      expect((await operator.published()).epoch).toBe(before.epoch);
      beforeStatements(cluster, () => {});
      await operator.change({ kind: "resize", shards });
    }
    expect(await halo.get("key")).toBe("value");
  }),
);

describe("when the day's rows are used up", () => {
  const before: Readonly<Record<string, (cluster: Cluster) => unknown>> = {
    "still runs": () => {},
    "has hibernated": hibernate,
    "was restarted": ({ deployment }) => deployment.deploy(),
  };

  test.each(sweep(Object.keys(before)))(
    "a single voter that %s serves reads, and refuses writes until the reset",
    (name) =>
      withCluster(ONE, async (cluster) => {
        const { deployment, halo, time } = cluster;
        await halo.set("key", "value");
        await halo.set("brief", "value", { ttlMs: 150_000 });
        const reset = useUpQuota(cluster);
        await before[name]?.(cluster);
        for (let round = 0; round < 3; round++) {
          // So many reads wake the group, which would write an entry and its hard state.
          expect(new Set(await Promise.all(Array.from({ length: 60 }, () => halo.get("key"))))).toEqual(
            new Set(["value"]),
          );
          for (let read = 0; read < 50; read++) expect(await halo.get("key")).toBe("value");
          const error = await failureOf(halo.set("key", "refused"));
          expect(error).toMatchObject({ ...NO_QUOTA, message: expect.stringMatching(/rows written.*00:00 UTC/) });
          expect((error as { retryAfterMs: number }).retryAfterMs / 1e4).toBeCloseTo(
            (DAY_MS - (Date.now() % DAY_MS)) / 1e4,
            0,
          );
          expect(await failureOf(halo.delete("key"))).toMatchObject(NO_QUOTA);
          expect(await failureOf(halo.purge({ all: true }))).toMatchObject(NO_QUOTA);
          await hibernate(cluster);
          if (round > 0) expect(await halo.get("brief")).toBeUndefined();
          expect(await deployment.client({ consistency: "eventual" }).get("key")).toBe("value");
        }
        await failureOf(halo.set("key", "refused"));
        reset();
        await halo.set("other", "written");
        await time.pass(5_000);
        deployment.deploy();
        expect([await halo.get("key"), await halo.get("other")]).toEqual(["value", "written"]);
      }),
  );

  test.each(sweep(Object.keys(before)))("a group of three that %s acknowledges nothing, and recovers", (name) =>
    withCluster(THREE, async (cluster) => {
      const { deployment, halo, time } = cluster;
      await halo.set("key", "value");
      const reset = useUpQuota(cluster);
      await before[name]?.(cluster);
      // A leader sends an entry before it stores it, so it cannot know what becomes of this one.
      expect(await failureOf(halo.set("first", "open"))).toMatchObject({ message: expect.stringContaining("quota") });
      await hibernate(cluster);
      // A replica that could not store its quiescence first waits out a lease. The edge then asks a second one, and
      // cannot rule out that the first applies the write.
      const refusal = name === "was restarted" ? { message: expect.stringContaining("00:00 UTC") } : NO_QUOTA;
      expect(await failureOf(halo.set("key", "refused"))).toMatchObject(refusal);
      reset();
      await time.pass(1_000);
      await halo.set("other", "written");
      deployment.deploy();
      expect([await halo.get("key"), await halo.get("other")]).toEqual(["value", "written"]);
    }),
  );

  test("a transaction over several shards is refused at once, although its coordinator has not tried to write", () =>
    withCluster({ ...ONE, HALO_SHARDS: "2" }, async (cluster) => {
      const transaction = { onSuccess: [..."abcdefgh"].map((key) => op.increment(key)) };
      await cluster.halo.transaction(transaction);
      await hibernate(cluster);
      const reset = useUpQuota(cluster);
      const refusal = { ...NO_QUOTA, retryAfterMs: expect.any(Number) };
      expect(await failureOf(cluster.halo.transaction(transaction))).toMatchObject(refusal);
      reset();
      expect((await cluster.halo.transaction(transaction)).results).toEqual(new Array(8).fill(2));
    }));

  test("a distant region reads from the voter, because its read replica cannot start", () =>
    withCluster(ONE, async (cluster) => {
      await cluster.halo.set("key", "value");
      useUpQuota(cluster);
      const far = cluster.deployment.replicaReader("apac");
      for (let count = 0; count < 2 * READS_MIN; count++) expect(await far.get("key")).toBe("value");
    }));

  test("a cluster that was never used names the quota, and starts after the reset", () =>
    withCluster(ONE, async (cluster) => {
      const reset = useUpQuota(cluster);
      expect(await failureOf(cluster.halo.set("key", "refused"))).toMatchObject(NO_QUOTA);
      reset();
      await cluster.halo.set("key", "value");
      expect(await cluster.halo.get("key")).toBe("value");
    }));
});

describe("when a database is full", () => {
  const BYTES_MAX = 20 * MIB;
  const VALUE = "v".repeat(200_000);
  const SMALL = { HALO_STORAGE_BYTES_MAX: `${64 * MIB}`, HALO_STANDBY: "off" };

  /** Writes until a write is refused. Returns the number of values that were written. */
  async function fill({ deployment }: Cluster, namespace?: string): Promise<number> {
    const halo = deployment.client(defined({ namespace }));
    for (let count = 0; count < 200; count++) {
      const error = await failureOf(halo.set(`key ${count}`, VALUE, { evictable: namespace === undefined }));
      if (error === undefined) continue;
      expect(error).toMatchObject({ ...FULL, message: expect.stringContaining("Durable Object is full") });
      return count;
    }
    throw new Error("no write was refused");
  }

  /** Repeats a write, as an application would, until the shard has freed space for it. */
  async function writeEventually({ deployment, time }: Cluster, namespace?: string, key = "new"): Promise<void> {
    let error: unknown;
    for (let attempt = 0; attempt < 60; attempt++) {
      error = await failureOf(deployment.client(defined({ namespace })).set(key, VALUE));
      if (error === undefined) return;
      expect(error).toMatchObject(FULL);
      await time.pass(1_000);
    }
    const sizes = [...deployment.objects.values()].map(
      ({ name, stored }) => `${name} ${stored.bytes} ${stored.tables}`,
    );
    throw new Error(`no space was freed: ${sizes.join("; ")}`, { cause: error });
  }

  test.each(
    sweep([
      ["a single voter", ONE, undefined, "deletes"],
      ["a single voter", ONE, undefined, "a purge"],
      ["all three voters", THREE, undefined, "deletes"],
      ["only the leader", THREE, 0, "deletes"],
      ["only a follower", THREE, 2, "deletes"],
    ]),
  )("%s: reads go on, also after a restart, and space returns (%#)", (_, size, only, means) =>
    withCluster({ ...size, ...SMALL, ...KEEPS }, async (cluster) => {
      const halo = cluster.deployment.client({ namespace: "kept" });
      await halo.set("first", "value");
      await cluster.time.pass(1_000);
      const limited = voters(cluster).toSorted((one, other) => one.name.localeCompare(other.name))[only ?? 0];
      limitSize(cluster, (object) => (only === undefined || object === limited ? BYTES_MAX : Number.POSITIVE_INFINITY));
      const count = await fill(cluster, "kept");
      expect(count * VALUE.length).toBeGreaterThan(BYTES_MAX / 4);
      await hibernate(cluster);
      cluster.deployment.deploy();
      expect(await halo.head(`key ${count}`)).toBeUndefined();
      for (let at = 0; at < count; at++) expect(await halo.head(`key ${at}`)).toBeDefined();
      if (means === "a purge") await halo.purge({ prefixes: ["key "] });
      else for (let at = 0; at < count; at++) await halo.delete(`key ${at}`);
      for (let at = 0; at < count / 2; at++) await writeEventually(cluster, "kept", `new ${at}`);
      expect(await halo.get("first")).toBe("value");
    }),
  );

  test.each(sweep([ONE, THREE]))("a cache of $HALO_REPLICAS evicts until writes fit again", (size) =>
    withCluster({ ...size, ...SMALL }, async (cluster) => {
      limitSize(cluster, () => BYTES_MAX);
      for (let round = 0; round < 2; round++) {
        await fill(cluster);
        await writeEventually(cluster);
      }
      expect(await cluster.halo.head("new")).toBeDefined();
    }),
  );

  test("writes go on once the limit has risen", () =>
    withCluster({ ...ONE, ...SMALL, ...KEEPS }, async (cluster) => {
      limitSize(cluster, () => BYTES_MAX);
      await fill(cluster, "kept");
      await hibernate(cluster);
      limitSize(cluster, () => 2 * BYTES_MAX);
      await writeEventually(cluster, "kept");
    }));

  describe("a follower that cannot free the space to catch up", () => {
    const KEYS = 25;

    /** Returns the third voter, after all have stored a checkpoint of KEYS values. */
    async function thirdOfFilled(cluster: Cluster): Promise<ObjectHost> {
      await overwrite(cluster, KEYS);
      await cluster.time.pass(20_000);
      return voters(cluster).reduce((last, one) => (one.name > last.name ? one : last));
    }

    async function overwrite(cluster: Cluster, count: number): Promise<void> {
      for (let at = 0; at < count; at++) await writeEventually(cluster, "kept", `key ${at % KEYS}`);
    }

    async function underReplicated({ operator }: Cluster): Promise<unknown> {
      return (await operator.admin.cluster()).underReplicated;
    }

    /** The shard takes writes, and the third voter is part of a majority. */
    async function expectRebuilt(cluster: Cluster, third: ObjectHost): Promise<void> {
      const { deployment, operator } = cluster;
      const halo = deployment.client({ namespace: "kept" });
      const { commitIndex } = await operator.status(voters(cluster).find((one) => one !== third)?.name ?? "");
      await operator.until("the follower has caught up", async () => {
        await failureOf(halo.delete("absent"));
        return (await operator.status(third.name)).appliedIndex > commitIndex;
      });
      expect(deployment.log.splice(0).filter((line) => line.includes("no space to catch up"))).toHaveLength(1);
      expect(await underReplicated(cluster)).toEqual([]);
      for (const other of voters(cluster)
        .filter((one) => one !== third)
        .slice(1))
        other.stop();
      await writeEventually(cluster, "kept");
      expect(await halo.count()).toBe(KEYS + 1);
    }

    test("deletes its data if a snapshot does not fit beside it, and counts as missing until then", () =>
      withCluster({ ...THREE, ...SMALL, ...KEEPS }, async (cluster) => {
        const third = await thirdOfFilled(cluster);
        cluster.deployment.onCall = ({ from, to }) => {
          if (from === third.name || (to === third.name && from !== "edge"))
            throw new Error(PLATFORM_ERRORS.connectionLost);
        };
        await overwrite(cluster, 2 * KEYS + 5);
        await cluster.time.pass(1_000);
        expect(await underReplicated(cluster)).toEqual([{ shard: 0, missing: [third.name] }]);
        limitSize(cluster, (object) => (object === third ? 12 * MIB : Number.POSITIVE_INFINITY));
        await expectRebuilt(cluster, third);
      }));

    test("deletes its data if the next entry does not fit", () =>
      withCluster({ ...THREE, ...SMALL, ...KEEPS }, async (cluster) => {
        const third = await thirdOfFilled(cluster);
        // The limit has fallen, and rises only when the replica has no data.
        let bytesMax = MIB;
        limitSize(
          cluster,
          (object) => {
            if (object === third && third.disk.observe().sql.databaseSize < MIB) bytesMax = Number.POSITIVE_INFINITY;
            return object === third ? bytesMax : Number.POSITIVE_INFINITY;
          },
          1_000,
        );
        await overwrite(cluster, 3);
        await expectRebuilt(cluster, third);
      }));
  });

  test("a follower that can store nothing is left behind, and catches up later", () =>
    withCluster({ ...THREE, ...SMALL }, async (cluster) => {
      const { halo } = cluster;
      await halo.set("key", 0);
      await cluster.time.pass(1_000);
      const [, second, third] = voters(cluster).toSorted((one, other) => one.name.localeCompare(other.name));
      limitSize(cluster, (object) => (object === third ? 0 : Number.POSITIVE_INFINITY));
      for (let count = 1; count <= 10; count++) await halo.set("key", count);
      second?.stop();
      expect(await failureOf(halo.set("open", 1))).toBeDefined();
      limitSize(cluster, () => Number.POSITIVE_INFINITY);
      await cluster.time.pass(2_000);
      expect(await halo.get("key")).toBe(10);
    }));
});

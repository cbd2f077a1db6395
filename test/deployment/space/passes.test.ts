// A full shard refuses writes quickly and cheaply, and its figures and warnings follow what was removed.

import { describe, expect, test } from "vitest";
import { bytes, type Halo, text } from "../../../client/index.ts";
import { DEFAULT_TREE_LIMITS } from "../../../durable/persistence/lsm/tree.ts";
import { runCli } from "../../support/platform/cli.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";
import { releaseWith } from "../../support/platform/isolate.ts";

const SMALL = { HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_STANDBY: "off" };
const QUOTA = { ...SMALL, HALO_NAMESPACES: '{"sessions": {"evict": false, "quotaBytesPerShard": 200000}}' };
const SMALL_BUDGETS = releaseWith(["STORAGE_BYTES_MIN = 64 * 1024 * 1024", "STORAGE_BYTES_MIN = 1024"]);
const MB = 1_000_000;
const DAY_MS = 86_400_000;
const CHECK_MS = 600_000;
const range = (length: number) => Array.from({ length }, (_, at) => at);

async function useUpQuota(sessions: Halo, ttlMs = DAY_MS): Promise<void> {
  for (let at = 0, size = 90_000; size >= 900; at++)
    await sessions.set(`old:${at}`, "s".repeat(size), { ttlMs }).catch(() => (size /= 10));
}

/** Restarts the replica, and returns a function that tells how many rows it has read since. */
function countRows({ deployment }: Cluster): () => number {
  let rows = 0;
  for (const object of deployment.objects.values()) {
    const open = object.disk.open.bind(object.disk);
    object.disk.open = (onSuperseded) => {
      const port = open(onSuperseded);
      const { exec } = port.sql;
      port.sql.exec = ((query: string, ...bindings: never[]) => {
        const cursor = exec(query, ...bindings);
        rows += cursor.rowsRead;
        return cursor;
      }) as typeof exec;
      return port;
    };
    object.crash();
  }
  return () => rows;
}

const healthOf = async (cluster: Cluster) => /^health +(\w+)/m.exec((await runCli(cluster, ["status"])).stdout)?.[1];

test.for([
  ["an awake shard", 4_000],
  ["a shard that hibernates in between", 20_000],
] as const)("steady refusals in %s are quick and cheap, although values keep expiring", ([, pauseMs]) =>
  withCluster(QUOTA, async (cluster) => {
    const { halo, time } = cluster;
    const sessions = halo.namespace("sessions");
    for (const part of range(4)) {
      const pages = range(500).map((at) => [`page:${part}:${at}`, "p".repeat(2_000)] as const);
      await halo.setMany(pages, text, { evictable: true });
    }
    await time.pass(300_000);
    const rows = countRows(cluster);
    const visit = async (name: string) => {
      const [before, replies] = [rows(), [] as string[]];
      for (const at of range(40)) {
        await halo.set(`${name}:${at}`, 1, { ttlMs: 1_000 });
        const startedMs = time.nowMs;
        const reply = await sessions.set(`${name}:${at}`, "s".repeat(1_000)).then(() => "stored", String);
        replies.push(time.nowMs - startedMs < 500 ? (reply.split(":")[0] ?? "") : "slow");
        await time.pass(pauseMs);
      }
      return { rows: rows() - before, replies };
    };
    const early = await visit("early");
    await useUpQuota(sessions);
    const late = await visit("late");
    expect([new Set(early.replies), new Set(late.replies)]).toEqual([new Set(["stored"]), new Set(["HaloFullError"])]);
    expect(late.rows).toBeLessThan(5 * early.rows);
  }),
);

test.for([
  ["a full cache", true],
  ["kept values", false],
] as const)("a job replaces large values beside %s, and no write fails for their old parts", ([, evictable]) =>
  withCluster({ ...SMALL, HALO_STORAGE_BYTES_MAX: `${2 ** 26}` }, async ({ halo, time }) => {
    for (const at of range(6)) await halo.set(`report:${at}`, new Uint8Array(4 * MB), bytes);
    for (const at of range(36)) await halo.set(`page:${at}`, new Uint8Array(MB), bytes, { evictable });
    await time.pass(60_000);
    for (const at of range(12)) {
      await halo.set(`report:${at % 6}`, new Uint8Array(4 * MB).fill(at), bytes);
      await halo.set(`session:${at}`, "Ada");
    }
    expect((await halo.get("report:5", bytes))?.[0]).toBe(11);
  }),
);

test("a full quota says so after a compaction has met the parts of a replaced value", () =>
  withCluster({ ...SMALL, HALO_NAMESPACES: '{"files":{"quotaBytesPerShard":12000000}}' }, async (cluster) => {
    const { deployment, halo, time } = cluster;
    const files = halo.namespace("files");
    let hasCompacted = false;
    deployment.onCall = ({ method }) => {
      hasCompacted ||= method === "compact";
    };
    await halo.set("old", 1).then(() => halo.delete("old"));
    while (!hasCompacted) {
      await time.pass(2 * DAY_MS);
      await files.set("report", new Uint8Array(3 * MB), bytes);
      await deployment.cron();
    }
    for (const _ of range(180)) await halo.increment("visits").then(() => time.pass(4_000));
    const fill = async () => {
      for (const at of range(20)) await files.set(`${at}`, "x".repeat(900_000), text);
    };
    await expect(fill()).rejects.toMatchObject({ name: "HaloFullError" });
  }));

describe.for(["1", "3"])("a recount with %s replicas", (HALO_REPLICAS) => {
  const settings = { ...QUOTA, HALO_REPLICAS };

  test("ends a warning within a minute of each purge, without another request", () =>
    withCluster(settings, async (cluster) => {
      const sessions = cluster.halo.namespace("sessions");
      for (const _ of range(3)) {
        await useUpQuota(sessions);
        await cluster.time.pass(30_000);
        expect(await healthOf(cluster)).toBe("degraded");
        await sessions.purge({ prefixes: ["old:"] });
        await cluster.time.pass(60_000);
        expect(await healthOf(cluster)).toBe("healthy");
      }
    }));

  test("ends a warning that rests on expired values within two health checks, and wakes no shard before", () =>
    withCluster(settings, async (cluster) => {
      const { deployment, halo, operator, time } = cluster;
      const check = () => time.pass(CHECK_MS).then(() => deployment.cron());
      const terms = async () => (await operator.status("halo:halo:s0:r0:g1")).term;
      await useUpQuota(halo.namespace("sessions"), 3.5 * CHECK_MS);
      await check();
      const before = await terms();
      await check().then(check);
      expect([await terms(), await healthOf(cluster)]).toEqual([before, "degraded"]);
      await check().then(check);
      await time.pass(60_000);
      expect(await healthOf(cluster)).toBe("healthy");
    }));

  test("counts each key once within a minute of a resize", () =>
    withCluster({ ...settings, HALO_SHARDS: "2-4" }, async (cluster) => {
      const { halo, operator, time } = cluster;
      await halo.setMany(range(1_000).map((at) => [`key:${at}`, at] as const));
      await operator.change({ kind: "resize", shards: 4 });
      await time.pass(60_000);
      expect((await operator.shards()).reduce((sum, { keys = 0 }) => sum + keys, 0)).toBe(1_000);
      expect((await runCli(cluster, ["status"])).stdout).not.toContain("at most");
    }));
});

test("an evictable write evicts what it needs, although the shard is below the mark at which eviction starts", () =>
  withCluster({ ...SMALL, HALO_STORAGE_BYTES_MAX: `${2 ** 26}` }, async ({ halo }) => {
    for (const at of range(66)) await halo.set(`order:${at}`, new Uint8Array(at === 0 ? 0.8 * MB : MB), bytes);
    await halo.set("small", new Uint8Array(0.5 * MB), bytes, { evictable: true });
    await halo.set("large", new Uint8Array(MB), bytes, { evictable: true });
    expect(await halo.get("small", bytes)).toBeUndefined();
  }));

test("a shard that one hash tag fills refuses quickly and cheaply, although it hibernates in between", () =>
  withCluster({ ...SMALL, HALO_SHARDS: "1-4", HALO_STORAGE_BYTES_MAX: `${4 * MB}` }, async (cluster) => {
    const { deployment, halo, time } = cluster;
    deployment.releaseOf = () => SMALL_BUDGETS;
    const write = (key: string) => halo.set(key, "x".repeat(40_000), text).then(() => "stored", String);
    for (let at = 0; (await write(`{shop}${at}`)) === "stored"; at++);
    await time.pass(20_000);
    const rows = countRows(cluster);
    for (const _ of range(20)) {
      expect(await write("{shop}new")).toMatch(/HaloFullError.*hash tags/);
      await time.pass(20_000);
    }
    const rowsOfPass = (4 * MB) / DEFAULT_TREE_LIMITS.pageBytes;
    expect(rows() / 20).toBeLessThan(0.75 * rowsOfPass);
    expect(await cluster.operator.shards()).toHaveLength(1);
  }));

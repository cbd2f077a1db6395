// The record of an idempotency key that the application has chosen stays for its day, if a repeat would count or act twice.
// All other records give way, so they never fill Halo.

import { describe, expect, test } from "vitest";
import { bytes, Halo, HaloFullError, op, text } from "../../../client/index.ts";
import { IDEMPOTENCY_RETENTION_MS } from "../../../common/keys/limits.ts";
import { namespacesSchema } from "../../../worker/admin/admin-schemas.ts";
import { scaled } from "../../support/effort.ts";
import { ORIGIN, TOKEN, type Variables } from "../../support/platform/deployment.ts";
import { type Cluster, Platform, withCluster } from "../../support/platform/fixture.ts";
import { releaseWith } from "../../support/platform/isolate.ts";
import { scoped, tokensVariable } from "../../unit/worker/access/tokens.ts";

const HOUR_MS = 3_600_000;
const BULK_THOUSANDS = scaled(200);
const QUOTA_BYTES = 100_000;
const ONE = { HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_STANDBY: "off" };
const ALLOWS_SMALL_BUDGET = releaseWith(["STORAGE_BYTES_MIN = 64 * 1024 * 1024", "STORAGE_BYTES_MIN = 1024"]);
const LIMIT = { limit: 5, windowMs: 60_000 };

const range = (length: number) => Array.from({ length }, (_, at) => at);
const withQuota = (quotaBytesPerShard = QUOTA_BYTES, rules = {}): Variables => ({
  ...ONE,
  HALO_NAMESPACES: JSON.stringify({ "": { quotaBytesPerShard, ...rules } }),
});

async function bytesOf({ operator }: Cluster): Promise<number> {
  return (await operator.shards()).reduce((sum, shard) => sum + shard.bytes, 0);
}

/** Sends a batch over HTTP, and returns the statuses of its operations. */
async function post({ deployment }: Cluster, operations: readonly object[], headers = {}): Promise<number[]> {
  const response = await deployment.fetch(`${ORIGIN}/v1/batch`, {
    method: "POST",
    headers: { Authorization: `Bearer ${TOKEN}`, "Content-Type": "application/json", ...headers },
    body: JSON.stringify({ operations }),
  });
  const { results } = (await response.json()) as { results?: { status: number }[] };
  return results?.map(({ status }) => status) ?? [response.status];
}

/** Counts events until one is refused. */
async function countUntilFull(halo: Halo, key = "usage"): Promise<{ counted: number; error: HaloFullError }> {
  for (const counted of range(5_000)) {
    try {
      await halo.increment(key, 1, { idempotencyKey: `event-${counted}` });
    } catch (error) {
      if (error instanceof HaloFullError) return { counted, error };
      throw error;
    }
  }
  throw new Error("no event was refused");
}

type Write = (halo: Halo, options: { idempotencyKey?: string }) => Promise<unknown>;
const KEPT: Readonly<Record<string, Write>> = {
  increment: (halo, options) => halo.increment("n", 1, options),
  append: (halo, options) => halo.append("log", "line", options),
  "conditional set": (halo, options) => halo.set("order", 1, { ifAbsent: true, ...options }),
  getAndDelete: (halo, options) => halo.getAndDelete("code", options),
  transaction: (halo, options) => halo.transaction({ onSuccess: [op.increment("a"), op.increment("b")] }, options),
  "rate limit": (halo, options) => halo.rateLimit("login", LIMIT, options),
};

test("no flood of other writes makes a chosen key count or act twice", () =>
  withCluster(withQuota(1_000_000), async (cluster) => {
    const { halo } = cluster;
    const sendAll = async () => {
      const results: unknown[] = [];
      for (const [name, write] of Object.entries(KEPT))
        results.push(await write(halo, { idempotencyKey: name.replace(" ", "-") }));
      return results
        .slice(0, -1)
        .concat(await halo.rateLimit("login", { ...LIMIT, cost: 0 }).then(({ remaining }) => remaining));
    };
    await halo.set("code", 1234);
    const first = await sendAll();
    for (const round of range(8)) {
      await halo.setMany(range(1_000).map((at) => [`seen:${at}`, round] as const));
      await post(
        cluster,
        range(1_000).map((at) => ({ op: "delete", key: "gone", idempotencyKey: `${round}.${at}` })),
      );
    }
    expect(await sendAll()).toEqual(first);
  }));

test("generated keys give way before the chosen key of a plain set", () =>
  withCluster(withQuota(1_000_000), async ({ halo }) => {
    await halo.set("plan", "free", { idempotencyKey: "signed-up" });
    await halo.set("plan", "paid");
    for (const round of range(8)) await halo.setMany(range(1_000).map((at) => [`seen:${at}`, round] as const));
    await halo.set("plan", "free", { idempotencyKey: "signed-up" });
    expect(await halo.get("plan")).toBe("paid");
  }));

describe("no kept record is left by", () => {
  const CHOSEN = { idempotencyKey: "chosen" };
  const increments = [{ op: "increment", key: "n", idempotencyKey: "chosen" }];
  test.for<[string, (cluster: Cluster) => Promise<unknown>]>([
    ["the client's generated keys", ({ halo }) => Promise.all(Object.values(KEPT).map((write) => write(halo, {})))],
    ["the client's batches and locks", ({ halo }) => halo.withLock("job", () => halo.batch([op.increment("n")]))],
    ["plain sets and deletes", ({ halo }) => halo.set("a", 1, CHOSEN).then(() => halo.delete("b", CHOSEN))],
    ["a purge", ({ halo }) => halo.purge({ keys: ["a"], tags: ["t"] }, CHOSEN)],
    [
      "an import",
      async ({ halo, operator }) => halo.set("a", 1).then(async () => operator.import(await operator.export())),
    ],
    ["an anonymous namespace", ({ halo }) => halo.namespace("anon").increment("n", 1, CHOSEN)],
    ["a request with Idempotency-Scope", (cluster) => post(cluster, increments, { "Idempotency-Scope": "retries" })],
  ])("%s", ([, work]) =>
    withCluster(ONE, async (cluster) => {
      await work(cluster);
      for (const halo of [cluster.halo, cluster.halo.namespace("anon")])
        await halo.purge({ all: true, locksAndLimits: true });
      await cluster.operator.until("the purged rows are collected", async () => {
        await cluster.halo.delete("other");
        return (await bytesOf(cluster)) === 0;
      });
    }),
  );
});

test("a misspelt Idempotency-Scope is refused", () =>
  withCluster(ONE, async (cluster) => {
    const headers = { Authorization: `Bearer ${TOKEN}`, "Idempotency-Key": "k", "Idempotency-Scope": "retry" };
    expect(await post(cluster, [{ op: "increment", key: "n" }], headers)).toEqual([400]);
    expect((await cluster.deployment.fetch(`${ORIGIN}/v1/kv/n`, { method: "PUT", headers, body: "1" })).status).toBe(
      400,
    );
    expect(await cluster.halo.get("n")).toBeUndefined();
  }));

test("kept records stop after the reserve, until the time that the refusal names", () =>
  withCluster(withQuota(), async (cluster) => {
    const { halo, time } = cluster;
    const firstMs = Date.now();
    for (const at of range(20)) await halo.increment("usage", 0, { idempotencyKey: `early-${at}` });
    await time.pass(5 * HOUR_MS);
    const { counted, error } = await countUntilFull(halo);
    expect(await bytesOf(cluster)).toBeGreaterThan(QUOTA_BYTES);
    expect(await bytesOf(cluster)).toBeLessThanOrEqual((QUOTA_BYTES * 17) / 16);
    expect(error.message).toContain("idempotency key");
    const returnsMs = Date.parse(/\d{4}-[\dT:.-]+Z/.exec(error.message)?.[0] ?? "");
    expect(returnsMs - firstMs - IDEMPOTENCY_RETENTION_MS).toBeLessThan(1.1 * HOUR_MS);
    await expect(halo.set("other", "x".repeat(1_000))).rejects.toThrow(/shard: wait, because .* idempotency keys/);
    // Repeats, generated keys, locks and rate limits go on.
    await halo.increment("usage", 1, { idempotencyKey: "event-0" });
    await halo.withLock("job", () => halo.rateLimit("login", LIMIT));
    await halo.increment("usage", 1);
    await time.pass(returnsMs - Date.now());
    await halo.increment("usage", 1, { idempotencyKey: "new" });
    await halo.increment("usage", 1, { idempotencyKey: "event-0" });
    expect(await halo.get("usage")).toBe(counted + 2);
  }));

test("a namespace that evicts all its values evicts no kept record", () =>
  withCluster(withQuota(QUOTA_BYTES, { evict: true }), async ({ halo, time }) => {
    const take = () => halo.getAndDelete("code", text, { idempotencyKey: "once" });
    await halo.set("code", "x".repeat(60_000), text);
    await take();
    await expect(halo.set("page", "x".repeat(50_000))).rejects.toThrow(HaloFullError);
    for (const at of range(30)) await halo.set(`page:${at}`, "x".repeat(10_000)).then(() => time.pass(500));
    expect(await take()).toHaveLength(60_000);
  }));

test("a namespace that is full of values and kept records can be emptied", () =>
  withCluster(withQuota(), async ({ halo }) => {
    for (const at of range(8)) await halo.set(`order:${at}`, "x".repeat(10_000));
    await countUntilFull(halo);
    expect(await halo.delete("order:0", { idempotencyKey: "delete" })).toBe(true);
    await halo.purge({ keys: ["order:1"] }, { idempotencyKey: "key" });
    await halo.purge({ all: true }, { idempotencyKey: "all" });
    expect(await halo.count()).toBe(0);
    await halo.set("order", "x".repeat(40_000));
  }));

test("kept records count towards the quota of a namespace that comes after 600 others", () =>
  withCluster(withQuota(), async (cluster) => {
    await Promise.all(
      range(600).map((at) => cluster.halo.namespace(`t${at}`).increment("n", 1, { idempotencyKey: "k" })),
    );
    expect((await countUntilFull(cluster.halo)).counted).toBeLessThan(QUOTA_BYTES / 150);
    const { namespaces } = await cluster.operator.admin.read("/admin/v1/namespaces", namespacesSchema);
    expect(namespaces.find(({ namespace }) => namespace === "")?.bytes).toBeGreaterThan(QUOTA_BYTES);
  }));

describe("an end user's keys stay within the end users' share", () => {
  const USER = scoped("ada", { scopes: ["read", "write"], prefixes: ["ada:"] });
  const userOf = ({ deployment }: Cluster) =>
    new Halo({ url: ORIGIN, token: USER.token, fetch: (url, init) => deployment.fetch(url, init) });

  test("also those of writes that add no row", () =>
    withCluster({ ...withQuota(), ...tokensVariable(USER) }, async (cluster) => {
      const user = userOf(cluster);
      expect((await countUntilFull(user, "ada:usage")).error.message).toMatch(/end users.*idempotency key/s);
      await expect(user.getAndDelete("ada:none", { idempotencyKey: "k" })).rejects.toThrow(HaloFullError);
      expect(await bytesOf(cluster)).toBeLessThanOrEqual(0.8 * QUOTA_BYTES);
      await user.increment("ada:usage");
      await cluster.halo.set("order", "x".repeat(5_000));
    }));

  test.for(["1", "2"])("also if transactions on %s shards return long content types", (shards) =>
    withCluster({ ...withQuota(), HALO_SHARDS: shards, ...tokensVariable(USER) }, async (cluster) => {
      const user = userOf(cluster);
      const headers = { Authorization: `Bearer ${USER.token}`, "Content-Type": `a/${"b".repeat(253)}` };
      await cluster.deployment.fetch(`${ORIGIN}/v1/kv/ada:typed`, { method: "PUT", headers, body: "x" });
      const read = (at: number) =>
        user.transaction(
          { onSuccess: [op.delete(`ada:${at}`), ...range(120).map(() => op.get("ada:typed", bytes))] },
          { idempotencyKey: `${at}` },
        );
      const results = await Promise.allSettled(range(10).map(read));
      expect(results.map(({ status }) => status)).toContain("fulfilled");
      for (const at of range(10)) await read(10 + at).catch(() => {});
      for (const shard of await cluster.operator.shards()) expect(shard.bytes).toBeLessThanOrEqual(0.8 * QUOTA_BYTES);
    }),
  );

  test.for(["1", "2"])("also if concurrent transactions on %s shards return large values", (shards) =>
    withCluster({ ...withQuota(), HALO_SHARDS: shards, ...tokensVariable(USER) }, async (cluster) => {
      const user = userOf(cluster);
      await user.set("ada:large", "x", text);
      await Promise.allSettled([
        user.set("ada:large", "x".repeat(20_000), text),
        ...range(30).map((at) =>
          user.transaction(
            { onSuccess: [op.delete(`ada:${at}`), op.get("ada:large", text)] },
            { idempotencyKey: `${at}` },
          ),
        ),
      ]);
      for (const shard of await cluster.operator.shards()) expect(shard.bytes).toBeLessThanOrEqual(0.8 * QUOTA_BYTES);
    }),
  );
});

test(
  "a bulk load of 200,000 values with a key on each write works on the free plan's defaults",
  { timeout: 600_000 },
  () =>
    withCluster({ HALO_PLAN: "free", HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_STANDBY: "off" }, async (cluster) => {
      for (const round of range(BULK_THOUSANDS)) {
        const sets = range(1_000).map((at) => ({
          op: "set",
          key: `${round}:${at}`,
          value: { text: "v" },
          idempotencyKey: `load-${round}-${at}`,
        }));
        expect(new Set(await post(cluster, sets))).toEqual(new Set([201]));
      }
      // The values alone have about 110 bytes each.
      expect(await bytesOf(cluster)).toBeLessThan(BULK_THOUSANDS * 1_000 * 150);
    }),
);

test("the cluster grows for kept records, which move with their slots and stop counting in the source", () =>
  withCluster({ ...ONE, HALO_SHARDS: "1-8", HALO_STORAGE_BYTES_MAX: "1000000" }, async (cluster) => {
    cluster.deployment.releaseOf = () => ALLOWS_SMALL_BUDGET;
    const events = (round: number) =>
      range(200).map((at) => ({ op: "increment", key: `user:${at}`, idempotencyKey: `event-${round}` }));
    for (const round of [...range(30), ...range(30)]) {
      await cluster.operator.until("the events are counted", async () =>
        (await post(cluster, events(round))).every((status) => status < 300),
      );
      await cluster.time.pass(10_000);
    }
    await cluster.operator.untilSettled();
    expect((await cluster.operator.shards()).length).toBeOneOf([2, 3, 4]);
    expect(new Set(await cluster.halo.getMany(range(200).map((at) => `user:${at}`)))).toEqual(new Set([30]));
  }));

test("a kept record survives a snapshot to a new replica, a restart and the recovery from a standby", async () => {
  const platform = new Platform();
  try {
    const cluster = platform.deploy({ HALO_SHARDS: "1", HALO_REPLICAS: "3", HALO_STANDBY: "enam" });
    const { deployment, halo, operator, time } = cluster;
    const take = () => halo.getAndDelete("code", bytes, { idempotencyKey: "once" });
    await halo.set("code", new Uint8Array(1_048_576), bytes);
    await take();
    for (const at of range(12)) await halo.set("other", new Uint8Array(1_000_000).fill(at), bytes);
    await operator.change({ kind: "replace_replica", shard: 0, replica: 1, region: "weur" });
    await operator.transferLeadership(0, 1);
    expect(await take()).toHaveLength(1_048_576);
    deployment.deploy();
    expect(await take()).toHaveLength(1_048_576);
    await time.pass(120_000);
    await operator.loseHomeAndRecover("enam");
    await operator.shards();
    expect(await take()).toHaveLength(1_048_576);
  } finally {
    platform.close();
  }
});

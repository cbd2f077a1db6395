// What users can expect of the client, whatever is behind it. The tests run this contract against the test Halo and
// local clusters, and `halo-cache selftest` runs it against a live deployment. So an application test that passes with
// the test Halo also holds for a real cluster.

import {
  bytes,
  type Halo,
  HaloCounterError,
  HaloError,
  HaloLockHeldError,
  HaloLockLostError,
  HaloPreconditionFailedError,
  HaloTransactionFailedError,
  json,
  op,
  type ScanOptions,
  text,
} from "../../client/index.ts";
import type { Suite } from "./suite.ts";
import { describeTransactions } from "./transaction-contract.ts";

/**
 * How long a call waits for a load. It exceeds the default fill lease, because the lease of a failed load stays in
 * force if its release is late.
 */
const LOAD_WAIT_MS = 20_000;

async function keysOf(halo: Halo, prefix = "", options: ScanOptions = {}): Promise<string[]> {
  const keys: string[] = [];
  for await (const { key } of halo.scan({ prefix, pageSize: 2, ...options })) keys.push(key);
  return keys;
}

/** Declares each test of the contract. */
export function describeContract(suite: Suite): void {
  describeOperations(suite);
  describeTransactions(suite);
}

/** Declares the tests that are not in transaction-contract.ts. */
export function describeOperations(suite: Suite): void {
  describeKeys(suite);
  describeValues(suite);
  describeLifetimes(suite);
  describeChanges(suite);
  describeMany(suite);
  describeCoordination(suite);
}

function describeKeys({ test, expect, connect, onRefusedKey }: Suite): void {
  test("keys with dots, slashes and control characters are all different keys", async () => {
    const { halo } = connect();
    const keys = [".", "..", ",..", "a/../b", "b", "/b/", "a\\..", "\u0000\u0001\n", "\ufeff "];
    const inUrls: string[] = [];
    for (const key of keys) {
      try {
        expect(await halo.get(key)).toBeUndefined();
        await halo.set(key, key);
        inUrls.push(key);
      } catch (error) {
        if (!(onRefusedKey && error instanceof HaloError && /^http-[34]/.test(error.slug))) throw error;
        onRefusedKey(key, error);
        // Stores the key through a batch, which sends its keys in the body and not in the URL.
        await halo.batch([op.set(key, key)]);
      }
    }
    expect(await halo.getMany(keys)).toEqual(keys);
    expect(await Promise.all(inUrls.map((key) => halo.get(key)))).toEqual(inUrls);
    expect(await keysOf(halo)).toEqual([...keys].sort());
  });
}

function describeValues({ test, expect, connect }: Suite): void {
  test("a value comes back with everything that was stored with it", async () => {
    const { halo } = connect();
    expect(await halo.get("k", text)).toBeUndefined();
    const { version, created } = await halo.set("k", { name: "Zoë" }, json(), { tags: ["a", "b"], metadata: "é 1" });
    expect(created).toBe(true);
    const info = { version, contentType: "application/json", isStale: false, metadata: "é 1", tags: ["a", "b"] };
    expect(await halo.getEntry("k", json())).toMatchObject({ ...info, value: { name: "Zoë" } });
    expect(await halo.head("k")).toMatchObject(info);
    const second = await halo.set("k", new Uint8Array([0, 255]), bytes);
    expect(second.created).toBe(false);
    expect(second.version).toBeGreaterThan(version);
    expect(await halo.getEntry("k", bytes)).toMatchObject({
      value: new Uint8Array([0, 255]),
      metadata: undefined,
      tags: [],
    });
    expect([await halo.delete("k"), await halo.delete("k"), await halo.get("k", text)]).toEqual([
      true,
      false,
      undefined,
    ]);
  });

  test("a large value is stored as a stream and read in parts", async () => {
    const { halo } = connect();
    const value = Uint8Array.from({ length: 2_500_000 }, (_, at) => at % 251);
    const bytesOf = async (stream: ReadableStream | undefined) =>
      new Uint8Array(await new Response(stream).arrayBuffer());
    await halo.setStream("large", new Blob([value], { type: "image/png" }), { ttlMs: 600_000 });
    const whole = await halo.getStreamEntry("large");
    expect([whole?.size, whole?.contentType]).toEqual([2_500_000, "image/png"]);
    // Compares the bytes by hand, because `toEqual` would take seconds for a value of this size.
    const found = await bytesOf(whole?.value);
    expect([found.length, found.findIndex((byte, at) => byte !== value[at])]).toEqual([2_500_000, -1]);
    const part = await halo.getStreamEntry("large", { range: { start: 1_500_000, end: 1_500_002 } });
    expect(part?.range).toEqual({ start: 1_500_000, end: 1_500_002, total: 2_500_000 });
    expect(await bytesOf(part?.value)).toEqual(value.slice(1_500_000, 1_500_003));
  });

  test("namespaces do not see each other's keys", async () => {
    const [one, other] = [connect().halo, connect().halo];
    await one.set("k", "one", text);
    expect(await other.get("k", text)).toBeUndefined();
    await other.purge({ all: true });
    expect(await one.get("k", text)).toBe("one");
  });
}

function describeLifetimes({ test, expect, connect }: Suite): void {
  test("a value ends with its lifetime, and touch gives it another", async () => {
    const { halo, pass } = connect();
    for (const key of ["kept", "touched"]) await halo.set(key, "v", text, { ttlMs: 600_000 });
    await halo.set("short", "v", text, { ttlMs: 1_000 });
    await halo.set("dated", "v", text, { expiresAt: new Date(0) });
    await halo.touch("touched", { ttlMs: 1_000 });
    expect(await halo.get("dated", text)).toBeUndefined();
    await pass(1_000);
    expect(await halo.get("short", text)).toBeUndefined();
    expect(await halo.touch("short", { ttlMs: 600_000 })).toBeUndefined();
    expect((await halo.getEntry("kept", text))?.lifetimeMs).toBe(600_000);
    expect(await keysOf(halo)).toEqual(["kept"]);
  });

  test("a stale value is served within its window, and kept for callers that accept it", async () => {
    const { halo, pass } = connect();
    await halo.set("window", "v", text, { ttlMs: 1_000, staleWhileRevalidateMs: 600_000 });
    await halo.set("error", "v", text, { ttlMs: 1_000, staleIfErrorMs: 600_000 });
    await pass(1_000);
    expect(await halo.getEntry("window", text)).toMatchObject({ value: "v", isStale: true });
    expect(await halo.get("error", text)).toBeUndefined();
    expect(await halo.getEntry("error", text, { maxStaleMs: "any" })).toMatchObject({ value: "v", isStale: true });
  });

  test("of many callers that miss a value, one loads it", async () => {
    const { halo } = connect();
    let loads = 0;
    const load = () => `load ${++loads}`;
    const options = { ttlMs: 600_000, staleWhileRevalidateMs: 600_000 };
    const filled = await Promise.all(Array.from({ length: 10 }, () => halo.getOrSetEntry("k", load, text, options)));
    expect(filled.map(({ value }) => value)).toEqual(Array(10).fill("load 1"));
    expect(filled.filter(({ source }) => source === "loaded")).toHaveLength(1);
    await halo.purge({ keys: ["k"], soft: true });
    const refreshes: Promise<void>[] = [];
    const waitUntil = (refresh: Promise<void>) => void refreshes.push(refresh);
    expect(await halo.getOrSetEntry("k", load, text, { ...options, waitUntil })).toMatchObject({
      value: "load 1",
      source: "stale",
    });
    await Promise.all(refreshes);
    expect(await halo.get("k", text)).toBe("load 2");
  });

  test("a value past its window is loaded before the call returns, and kept in case that fails", async () => {
    const { halo, pass } = connect();
    await halo.set("k", "old", text, { ttlMs: 1_000, staleIfErrorMs: 600_000 });
    await pass(1_000);
    const errors: unknown[] = [];
    // With the default wait of one second, a slow reply would make the second call return the stale value too.
    const options = {
      waitMs: LOAD_WAIT_MS,
      waitUntil: () => undefined,
      onRefreshError: (error: unknown) => void errors.push(error),
    };
    const failing = () => Promise.reject(new Error("no database"));
    expect(await halo.getOrSetEntry("k", failing, text, options)).toMatchObject({ value: "old", source: "stale" });
    expect(errors).toMatchObject([{ message: "no database" }]);
    expect(await halo.getOrSetEntry("k", () => "new", text, options)).toMatchObject({
      value: "new",
      source: "loaded",
    });
  });

  test("a loader that fails leaves the key to the next caller", async () => {
    const { halo } = connect();
    const failing = halo.getOrSetEntry("k", () => Promise.reject(new Error("no database")), text);
    await expect(failing).rejects.toThrow("no database");
    expect(await halo.getOrSetEntry("k", () => "v", text)).toMatchObject({ value: "v", source: "loaded" });
  });
}

function describeChanges({ test, expect, connect }: Suite): void {
  test("a condition that does not hold refuses the change, with the current version", async () => {
    const { halo } = connect();
    const { version } = await halo.set("k", "v", text, { ifAbsent: true });
    const changes = [
      () => halo.set("k", "w", text, { ifAbsent: true }),
      () => halo.set("k", "w", text, { ifVersion: version + 1 }),
      () => halo.delete("k", { ifValue: "w" }),
    ];
    for (const change of changes) {
      await expect(change()).rejects.toThrow(HaloPreconditionFailedError);
      await expect(change()).rejects.toMatchObject({ version });
    }
    expect(await halo.compareAndSet("k", undefined, "w", text)).toEqual({ stored: false, version });
    expect(await halo.compareAndSet("k", version, "w", text)).toMatchObject({ stored: true });
    expect([await halo.getAndSet("k", "x", text), await halo.getAndDelete("k", text)]).toEqual(["w", "x"]);
  });

  test("counters are exact and keep their bounds", async () => {
    const { halo } = connect();
    await halo.increment("n", 2 ** 52);
    expect(await halo.increment("n", -1)).toBe(2 ** 52 - 1);
    await expect(halo.increment("m", 3, { max: 2 })).rejects.toThrow(HaloCounterError);
    expect(await halo.increment("m", 3, { max: 2, onBound: "clamp" })).toBe(2);
    expect(await halo.incrementFloat("m", 0.5)).toBe(2.5);
    await halo.append("log", "a");
    await halo.append("log", "b");
    expect(await halo.get("log", text)).toBe("ab");
    await expect(halo.increment("log")).rejects.toThrow(HaloCounterError);
  });

  test("a change that is repeated with its key is made once", async () => {
    const { halo } = connect();
    const again = { idempotencyKey: "order-7" };
    const first = await halo.incrementEntry("n", 1, again);
    expect(await halo.incrementEntry("n", 1, again)).toEqual(first);
    await expect(halo.increment("n", 2, again)).rejects.toMatchObject({ slug: "idempotency-conflict" });
  });
}

function describeMany({ test, expect, connect }: Suite): void {
  test("a purge removes what it names and nothing else", async () => {
    const { halo } = connect();
    const fill = () => halo.batch(["a:1", "a:2", "b:1", "b:2", "c"].map((key) => op.set(key, key, text)));
    await fill();
    await halo.set("b:2", "tagged", text, { tags: ["t"] });
    await halo.purge({ keys: ["c"], prefixes: ["a:"], tags: ["t"] });
    expect(await keysOf(halo)).toEqual(["b:1"]);
    await halo.purge({ all: true, soft: true });
    expect(await halo.get("b:1", text)).toBeUndefined();
    expect(await halo.get("b:1", text, { maxStaleMs: "any" })).toBe("b:1");
    await fill();
    expect(await halo.count()).toBe(5);
  });

  test("a batch has a result for each operation", async () => {
    const { halo } = connect();
    const [stored, ...others] = await halo.batch([
      op.set("k", "v", text),
      op.increment("n"),
      op.get("k", text),
      op.get("none", text),
    ]);
    expect([stored.created, ...others]).toEqual([true, 1, "v", undefined]);
    const error = await halo.batch([op.increment("k"), op.increment("n")]).catch((found) => found);
    expect(error).toMatchObject({ name: "HaloBatchError", slug: "not-a-number" });
    expect([error.results[0].ok, error.results[1]]).toEqual([false, { ok: true, value: 2 }]);
  });

  test("a scan lists the keys of a prefix, with their values on demand", async () => {
    const { halo } = connect();
    const keys = ["p/1", "p/2", "p/3", "q"];
    await halo.batch(keys.map((key) => op.set(key, `value of ${key}`, text)));
    expect(await keysOf(halo, "p/")).toEqual(["p/1", "p/2", "p/3"]);
    expect([await halo.count({ prefix: "p/" }), await halo.count()]).toEqual([3, 4]);
    const { items, cursor } = await halo.scanPage({ prefix: "q", values: text });
    expect([items.map(({ value }) => value), cursor]).toEqual([["value of q"], undefined]);
  });

  test("a scan is sorted by UTF-8 bytes, from start to before end, in either direction", async () => {
    const { halo } = connect();
    const keys = ["a", "a/b", "ab", "b", "\uffff", "\u{10000}"];
    await halo.batch(keys.map((key) => op.set(key, "", text)));
    expect(await keysOf(halo)).toEqual(keys);
    const range = { start: "a/b", end: "\u{10000}" };
    expect(await keysOf(halo, "", { ...range, reverse: true })).toEqual(["\uffff", "b", "ab", "a/b"]);
    expect([await halo.count(range), await halo.count({ ...range, prefix: "a" })]).toEqual([4, 2]);
    expect(await keysOf(halo, "", { start: "b", end: "a" })).toEqual([]);
  });

  test("a transaction does all operations of one branch, or none", async () => {
    const { halo } = connect();
    const { version } = await halo.set("{o}state", "new", text);
    const pay = () =>
      halo.transaction({
        compare: [{ key: "{o}state", ifVersion: version }],
        onSuccess: [op.set("{o}state", "paid", text), op.increment("{o}payments")],
        onFailure: [op.get("{o}state", text)],
      });
    expect(await pay()).toMatchObject({ succeeded: true, results: [{}, 1] });
    expect(await pay()).toMatchObject({ succeeded: false, results: ["paid"] });
    const failing = halo.transaction({ onSuccess: [op.delete("{o}payments"), op.increment("{o}state")] });
    const error = await failing.catch((thrown) => thrown);
    expect(error).toBeInstanceOf(HaloTransactionFailedError);
    expect(error).toMatchObject({ at: 1, problem: "not-a-number" });
    expect(await halo.get("{o}payments", text)).toBe("1");
  });
}

function describeCoordination({ test, expect, connect }: Suite): void {
  test("a lock has one holder, until it is released or its lease ends", async () => {
    const { halo, pass } = connect();
    const lock = halo.lock("job");
    const first = await lock.acquire({ ttlMs: 600_000 });
    await expect(lock.acquire()).rejects.toThrow(HaloLockHeldError);
    expect((await lock.inspect())?.token).toBe(first.token);
    expect([await first.release(), await lock.inspect()]).toEqual([true, undefined]);
    const acquireFor = async (ttlMs: number) => ({ second: await lock.acquire({ ttlMs }), ttlMs });
    // If the reply takes longer than the lease, the client rightly reports the lock as lost.
    const { second, ttlMs } = await acquireFor(1_000).catch((error) =>
      error instanceof HaloLockLostError ? acquireFor(10_000) : Promise.reject(error),
    );
    await pass(ttlMs);
    const third = await lock.acquire({ ttlMs: 600_000 });
    expect(second.token).toBeGreaterThan(first.token);
    expect(third.token).toBeGreaterThan(second.token);
    await expect(second.renew()).rejects.toThrow(HaloLockLostError);
    expect(await second.release()).toBe(false);
  });

  test("a rate limit refuses what exceeds its budget, until the window has passed", async () => {
    const { halo, pass } = connect();
    const long = { limit: 2, windowMs: 600_000, cost: 2, algorithm: "sliding_window" } as const;
    const short = { ...long, windowMs: 1_000 };
    expect(await halo.rateLimit("long", long)).toMatchObject({ allowed: true, remaining: 0 });
    const refused = await halo.rateLimit("long", { ...long, cost: 1 });
    expect(refused).toMatchObject({ allowed: false, remaining: 0 });
    expect(refused.retryAfterMs).toBeGreaterThan(0);
    expect((await halo.rateLimit("short", short)).allowed).toBe(true);
    await pass(1_000);
    expect((await halo.rateLimit("short", short)).allowed).toBe(true);
  });

  test("a rate limit can be refunded and reset, and a repeated refund counts once", async () => {
    const { halo } = connect();
    for (const algorithm of ["sliding_window", "token_bucket"] as const) {
      const limit = { limit: 5, windowMs: 86_400_000, algorithm };
      const refund = () => halo.rateLimit("l", { ...limit, cost: 2, action: "refund" }, { idempotencyKey: algorithm });
      await halo.rateLimit("l", { ...limit, cost: 5 });
      await refund();
      await refund();
      expect(await halo.rateLimit("l", limit)).toMatchObject({ allowed: true, remaining: 1 });
      await halo.rateLimit("l", { ...limit, action: "reset" });
      expect(await halo.rateLimit("l", limit)).toMatchObject({ allowed: true, remaining: 4 });
    }
  });

  test("a new counter gets a lifetime in milliseconds, and every increment returns the expiry", async () => {
    const { halo } = connect();
    const first = await halo.incrementEntry("n", 1, { ttlMs: 600_123 });
    const [second, other] = await halo.batch([
      op.incrementEntry("n", 1, { ttlMs: 5 }),
      op.incrementEntry("m", 1, { ttlMs: 600_456 }),
    ]);
    expect(second).toMatchObject({ value: 2, expiresAt: first.expiresAt });
    const [created] = (await halo.scanPage({ prefix: "m" })).items;
    expect(other).toMatchObject({ expiresAt: (created?.modifiedAt ?? 0) + 600_456 });
    const single = await halo.incrementEntry("o", 1, { ttlMs: 600_789 });
    const [stored] = (await halo.scanPage({ prefix: "o" })).items;
    expect(single.expiresAt).toBe((stored?.modifiedAt ?? 0) + 600_789);
    await expect(halo.increment("p", 1, { ttlMs: 0 })).rejects.toMatchObject({ slug: "malformed-ttl" });
  });
}

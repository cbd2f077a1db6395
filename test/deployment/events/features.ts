// The state that each feature keeps, and how a client sees that it is still there. A new feature gets an entry here,
// which tests it against every event of events.test.ts.

import { expect } from "vitest";
import { bytes, type Halo, HaloLockHeldError, op, text } from "../../../client/index.ts";

interface Survival {
  /** The data has gone through an export file, which has values only: no versions, locks, limits or records. */
  readonly isImported: boolean;
  /** A leader has crashed, or has lost its slots. What it held only in memory may be lost. */
  readonly hasLeaderChanged: boolean;
  pass(ms: number): Promise<void>;
}

/** Writes state into an empty namespace. Returns the check of that state, which may change it. */
export type Feature = (halo: Halo) => Promise<(halo: Halo, survival: Survival) => Promise<void>>;

const HOUR_SECONDS = 3_600;
/** Longer than a whole suite takes in simulated time. */
const LONG_MS = 12 * HOUR_SECONDS * 1_000;
/** Enough keys to have some on every shard. */
const KEYS = [..."abcdefgh"];

const valuesOf = async (halo: Halo, keys: readonly string[]) => await halo.getMany(keys, text);

export const FEATURES: Readonly<Record<string, Feature>> = {
  async values(before) {
    const options = { tags: ["a", "b"], metadata: "é 😀", ttlMs: LONG_MS };
    const { version } = await before.set("k", "v", text, options);
    await before.set("empty", new Uint8Array(), bytes);
    await before.set("deleted", "v", text);
    const deleted = await before.set("deleted", "w", text);
    await before.delete("deleted");
    return async (halo, { isImported }) => {
      const { tags, metadata } = options;
      const found = await halo.getEntry("k", text);
      expect(found).toMatchObject({ value: "v", contentType: text.contentType, tags, metadata, isStale: false });
      expect(await halo.get("empty", bytes)).toEqual(new Uint8Array());
      expect(await halo.get("deleted", text)).toBeUndefined();
      if (isImported) return;
      expect(found).toMatchObject({ version, lifetimeMs: LONG_MS });
      expect((await halo.set("k", "w", text, { ifVersion: version })).version).toBeGreaterThan(version);
      expect((await halo.set("deleted", "x", text, { ifAbsent: true })).version).toBeGreaterThan(deleted.version);
    };
  },

  async "large values"(before) {
    const sizes = { block: 9_000, row: 300_000, parts: 1_100_000 };
    const filled = (length: number) => Buffer.alloc(length, `${length} bytes`);
    for (const [key, size] of Object.entries(sizes)) await before.setStream(key, new Blob([filled(size)]));
    return async (halo) => {
      for (const [key, size] of Object.entries(sizes)) {
        const found = await new Response(await halo.getStream(key)).arrayBuffer();
        expect(filled(size).equals(new Uint8Array(found)), key).toBe(true);
      }
    };
  },

  async "stale values"(before) {
    await before.set("window", "v", text, { ttlMs: 1_000, staleWhileRevalidateMs: LONG_MS });
    await before.set("error", "v", text, { ttlMs: 1_000, staleIfErrorMs: LONG_MS });
    await before.set("expired", "v", text, { ttlMs: 1_000 });
    return async (halo, { pass }) => {
      await pass(1_000);
      expect(await halo.getEntry("window", text)).toMatchObject({ value: "v", isStale: true });
      expect(await halo.get("error", text)).toBeUndefined();
      expect(await halo.getEntry("error", text, { maxStaleMs: "any" })).toMatchObject({
        value: "v",
        isStale: true,
      });
      expect(await halo.get("expired", text, { maxStaleMs: "any" })).toBeUndefined();
    };
  },

  async counters(before) {
    await before.increment("whole", 2 ** 52);
    await before.incrementFloat("float", 0.25);
    await before.append("log", "a");
    return async (halo) => {
      expect(await halo.increment("whole")).toBe(2 ** 52 + 1);
      expect(await halo.incrementFloat("float", 0.25)).toBe(0.5);
      await halo.append("log", "b");
      expect(await halo.get("log", text)).toBe("ab");
    };
  },

  async "idempotency records"(before) {
    const once = { idempotencyKey: "order-7" };
    const first = await before.incrementEntry("n", 1, once);
    await before.set("taken", "v", text);
    await before.getAndDelete("taken", text, once);
    return async (halo, { isImported }) => {
      if (isImported) return expect(await halo.increment("n", 1, once)).toBe(2);
      expect(await halo.incrementEntry("n", 1, once)).toEqual(first);
      expect(await halo.getAndDelete("taken", text, once)).toBe("v");
      await expect(halo.increment("n", 2, once)).rejects.toMatchObject({ slug: "idempotency-conflict" });
    };
  },

  async purges(before) {
    const named = (prefix: string) => KEYS.map((key) => `${prefix}${key}`);
    // An import keeps a softly purged value only within its stale window.
    const lifetime = { ttlMs: LONG_MS, staleIfErrorMs: LONG_MS };
    const store = (prefix: string, tags: string[]) =>
      before.batch(named(prefix).map((key) => op.set(key, "v", text, { ...lifetime, tags })));
    for (const tag of ["hard", "soft", "kept"]) await store(`${tag}:`, [tag]);
    await store("prefix:", []);
    await before.purge({ tags: ["hard"], prefixes: ["prefix:"] });
    await before.purge({ tags: ["soft"], soft: true });
    await before.purge({ tags: ["soft"], soft: true });
    await before.set("city", "v", text, { tags: ["São Paulo, 東京"] });
    await store("prefix:later:", ["hard"]);
    return async (halo) => {
      const [none, all] = [KEYS.map(() => undefined), KEYS.map(() => "v")];
      for (const prefix of ["hard:", "prefix:"]) expect(await valuesOf(halo, named(prefix)), prefix).toEqual(none);
      for (const prefix of ["kept:", "prefix:later:"]) expect(await valuesOf(halo, named(prefix)), prefix).toEqual(all);
      for (const key of named("soft:")) {
        expect(await halo.getEntry(key, text, { maxStaleMs: "any" })).toMatchObject({ value: "v", isStale: true });
      }
      expect((await halo.head("city"))?.tags).toEqual(["São Paulo, 東京"]);
      await halo.purge({ tags: ["são paulo, 東京"] });
      expect(await halo.get("city", text)).toBe("v");
      await halo.purge({ tags: ["kept"] });
      expect(await valuesOf(halo, named("kept:"))).toEqual(none);
    };
  },

  async "scan cursors"(before) {
    await before.setMany(
      KEYS.map((key) => [key, key]),
      text,
    );
    const first = await before.scanPage({ pageSize: 3 });
    return async (halo, { isImported }) => {
      expect(await halo.count()).toBe(KEYS.length);
      const keys = isImported ? [] : first.items.map(({ key }) => key);
      for await (const { key } of halo.scan({ pageSize: 3, cursor: isImported ? undefined : first.cursor }))
        keys.push(key);
      expect(keys.sort()).toEqual(KEYS);
    };
  },

  async "filled values"(before) {
    await before.getOrSet("k", () => "first", text, { tags: ["t"] });
    return async (halo) => {
      expect(await halo.getOrSetEntry("k", () => "second", text)).toMatchObject({ value: "first", source: "cache" });
      await halo.purge({ tags: ["t"] });
      expect(await halo.getOrSetEntry("k", () => "third", text)).toMatchObject({ value: "third", source: "loaded" });
      expect(await halo.get("k", text)).toBe("third");
    };
  },

  async transactions(before) {
    const transaction = { onSuccess: KEYS.map((key) => op.incrementEntry(key)) };
    const once = { idempotencyKey: "transfer-7" };
    const first = await before.transaction(transaction, once);
    return async (halo, { isImported }) => {
      if (!isImported) expect(await halo.transaction(transaction, once)).toEqual(first);
      await halo.transaction(transaction);
      expect(await valuesOf(halo, KEYS)).toEqual(KEYS.map(() => "2"));
    };
  },

  async locks(before) {
    const held = await before.lock("held").acquire({ ttlMs: LONG_MS });
    const released = await before.lock("released").acquire();
    await released.release();
    return async (halo, { isImported }) => {
      if (isImported) return expect(await halo.lock("held").inspect()).toBeUndefined();
      await expect(halo.lock("held").acquire()).rejects.toThrow(HaloLockHeldError);
      expect((await halo.lock("held").inspect())?.token).toBe(held.token);
      await held.renew();
      expect(await held.release()).toBe(true);
      expect((await halo.lock("held").acquire()).token).toBeGreaterThan(held.token);
      expect((await halo.lock("released").acquire()).token).toBeGreaterThan(released.token);
    };
  },

  async "rate limits"(before) {
    const limits = (["fixed_window", "sliding_window", "token_bucket"] as const).map((algorithm) => {
      return { limit: 10, windowMs: 2 * LONG_MS, algorithm };
    });
    for (const limit of limits) for (let taken = 0; taken < 6; taken++) await before.rateLimit(limit.algorithm, limit);
    return async (halo, { isImported, hasLeaderChanged }) => {
      for (const limit of limits) {
        let allowed = 0;
        for (let tries = 0; tries < 11; tries++)
          allowed += Number((await halo.rateLimit(limit.algorithm, limit)).allowed);
        if (hasLeaderChanged) expect(allowed, limit.algorithm).toBeLessThanOrEqual(4);
        else expect(allowed, limit.algorithm).toBe(isImported ? 10 : 4);
      }
    };
  },
};

/** Runs last, because it lets all lifetimes of the other features end. */
export const lifetimes: Feature = async (before) => {
  const endMs = Date.now() + LONG_MS;
  await before.set("fixed", "v", text, { expiresAt: new Date(endMs) });
  await before.set("sliding", "v", text, { slidingMs: LONG_MS });
  await before.set("touched", "v", text, { ttlMs: 60_000 });
  await before.touch("touched", { expiresAt: new Date(endMs) });
  return async (halo, { pass }) => {
    const keys = ["fixed", "touched", "sliding"];
    await pass(endMs - Date.now() - 60_000);
    for (const key of keys) expect(await halo.get(key, text), key).toBe("v");
    await pass(HOUR_SECONDS * 1_000);
    expect(await valuesOf(halo, keys)).toEqual([undefined, undefined, "v"]);
  };
};

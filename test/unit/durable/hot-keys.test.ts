import fc from "fast-check";
import { describe, expect, test } from "vitest";
import {
  COUNTED_KEYS_MAX,
  HALF_LIFE_MS,
  HOT_HOLD_MS,
  HOT_KEYS_MAX,
  HotKeys,
} from "../../../durable/shard/admission/hot-keys.ts";
import { scaled } from "../../support/effort.ts";

const LIMIT = 100;
const SECOND = 1_000;
const START = 5_000_000;

/**
 * Spreads reads evenly over `forMs`, `perSecond` of them, of the keys that `keyOf` names. Returns the time of the end.
 */
function readFor(
  hot: HotKeys,
  fromMs: number,
  forMs: number,
  perSecond: number,
  keyOf: (at: number) => string,
): number {
  const reads = Math.round((perSecond * forMs) / SECOND);
  for (let at = 0; at < reads; at++) hot.noteRead(keyOf(at), Math.floor(fromMs + (at * forMs) / reads));
  return fromMs + forMs;
}

const seeds = fc.integer();

function isListed(hot: HotKeys, rate: "readsPerSecond" | "writesPerSecond", key: string, nowMs: number): boolean {
  return hot.list(nowMs).some((one) => one.key === key && one[rate] > 0);
}

describe("a hot key", () => {
  test("at three times the limit is found within a second, whenever it starts and whatever else is read", () => {
    fc.assert(
      fc.property(seeds, fc.integer({ min: 0, max: 2 * HALF_LIFE_MS }), (seed, beginsAfterMs) => {
        const hot = new HotKeys(LIMIT, seed);
        const beginMs = readFor(hot, START, beginsAfterMs, 700, (at) => `cold${at % 500}`);
        // Three of ten reads are of the key.
        const nowMs = readFor(hot, beginMs, SECOND, 1_000, (at) => (at % 10 < 3 ? "hot" : `cold${at % 499}`));
        expect(isListed(hot, "readsPerSecond", "hot", nowMs)).toBe(true);
      }),
    );
  });

  test("stops being hot when it has been idle for the hold time", () => {
    const hot = new HotKeys(LIMIT, 1);
    const quietMs = readFor(hot, START, 3 * SECOND, 10 * LIMIT, () => "k");
    expect(isListed(hot, "readsPerSecond", "k", quietMs)).toBe(true);
    expect(isListed(hot, "readsPerSecond", "k", quietMs + HOT_HOLD_MS)).toBe(false);
    expect(hot.list(quietMs + HOT_HOLD_MS)).toEqual([]);
    // Its earlier accesses do not make it hot again.
    const later = readFor(hot, quietMs + HOT_HOLD_MS, 4 * SECOND, LIMIT / 10, () => "k");
    expect(isListed(hot, "readsPerSecond", "k", later)).toBe(false);
  });

  test("is not found among many cold keys, however many there are", () => {
    fc.assert(
      fc.property(seeds, fc.integer({ min: 2 * COUNTED_KEYS_MAX, max: 5_000 }), (seed, keys) => {
        const hot = new HotKeys(LIMIT, seed);
        // Each key gets at most a fifth of the limit.
        const perSecond = Math.min((keys * LIMIT) / 5, 20_000);
        const nowMs = readFor(hot, START, 2 * SECOND, perSecond, (at) => `k${(at * 7_919) % keys}`);
        expect(hot.list(nowMs)).toEqual([]);
      }),
      { numRuns: scaled(30, 15) },
    );
  });

  test("has roughly the right rate, for reads and for writes", () => {
    const hot = new HotKeys(LIMIT, 7);
    for (let at = 0; at < 4_000; at++) {
      hot.noteRead("k", START + at);
      if (at % 2 === 0) hot.noteWrite("k", START + at);
    }
    const [found, ...others] = hot.list(START + 4_000);
    expect(others).toEqual([]);
    expect(found?.readsPerSecond).toBeGreaterThan(800);
    expect(found?.readsPerSecond).toBeLessThan(1_200);
    expect(found?.writesPerSecond).toBeGreaterThan(350);
    expect(found?.writesPerSecond).toBeLessThan(650);
    expect(isListed(hot, "writesPerSecond", "k", START + 4_000)).toBe(true);
    expect(isListed(hot, "writesPerSecond", "other", START + 4_000)).toBe(false);
  });

  test("is one of a limited number", () => {
    const hot = new HotKeys(1, 3);
    for (let at = 0; at < 100_000; at++) hot.noteRead(`k${at % 60}`, START + Math.floor(at / 100));
    expect(hot.list(START + 1_000).length).toBe(HOT_KEYS_MAX);
  });

  test("is also found after the clock was set back", () => {
    const hot = new HotKeys(LIMIT, 3);
    readFor(hot, START, SECOND, 500, () => "k");
    const nowMs = readFor(hot, START - 60 * SECOND, 2 * SECOND, 500, () => "j");
    expect(isListed(hot, "readsPerSecond", "j", nowMs)).toBe(true);
  });

  test("never exists if the limit is infinite", () => {
    const hot = new HotKeys(Number.POSITIVE_INFINITY, 3);
    const nowMs = readFor(hot, START, SECOND, 50_000, () => "k");
    expect(hot.list(nowMs)).toEqual([]);
  });
});

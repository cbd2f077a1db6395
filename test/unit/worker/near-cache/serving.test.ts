import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { NEAR_CACHE_AGE_MS_MAX } from "../../../../settings/near-cache-age.ts";
import {
  mayServe,
  type NearCacheOrigin,
  type NearCacheRead,
  SHARED_SKEW_MS,
} from "../../../../worker/near-cache/serving.ts";

const NOW = 10_000;
const COPY: NearCacheOrigin = {
  shard: 2,
  index: 40,
  startedMs: NOW - 100,
  asOfMs: NOW - 130,
  changesAtMs: Number.POSITIVE_INFINITY,
  isShared: false,
};
const WISH: NearCacheRead = { level: "eventual", owner: 2, beganMs: NOW };
const EVENTUAL_MS = 500;

const serves = (copy: Partial<NearCacheOrigin>, wish: Partial<NearCacheRead>, nowMs = NOW) =>
  mayServe({ ...COPY, ...copy }, { ...WISH, ...wish }, nowMs, EVENTUAL_MS);

describe("a copy", () => {
  test("never answers a strong read, however fresh it is", () => {
    expect(serves({ startedMs: NOW, asOfMs: NOW }, { level: "strong" })).toBe(false);
  });

  test("answers bounded reads if it includes every write acknowledged before the bound", () => {
    expect(serves({}, { level: "bounded", boundMs: 130 })).toBe(true);
    expect(serves({}, { level: "bounded", boundMs: 129 })).toBe(false);
    // The start of the read counts, however long it has waited since.
    expect(serves({}, { level: "bounded", boundMs: 130 }, NOW + 200)).toBe(true);
    expect(serves({ asOfMs: Number.NEGATIVE_INFINITY }, { level: "bounded", boundMs: 86_400_000 })).toBe(false);
  });

  test("of another isolate answers bounded reads only if the bound exceeds the skew of the clocks", () => {
    const bound = (boundMs: number) => serves({ isShared: true }, { level: "bounded", boundMs });
    expect(bound(130 + SHARED_SKEW_MS)).toBe(true);
    expect(bound(130 + SHARED_SKEW_MS - 1)).toBe(false);
    expect(serves({ isShared: true, startedMs: NOW + SHARED_SKEW_MS }, {})).toBe(true);
    expect(serves({ isShared: true, startedMs: NOW + SHARED_SKEW_MS + 1 }, {})).toBe(false);
  });

  test("answers eventual reads while it is young", () => {
    expect(serves({ startedMs: NOW - EVENTUAL_MS }, {})).toBe(true);
    expect(serves({ startedMs: NOW - EVENTUAL_MS - 1 }, {})).toBe(false);
  });

  test("race: is not served from a slot's former owner, which lacks this isolate's writes at the new one", () => {
    for (const read of [{ level: "eventual" }, { level: "bounded", boundMs: 1_000 }] as const) {
      expect([2, 1].map((owner) => serves({ isShared: true }, { ...read, owner }))).toEqual([true, false]);
    }
  });

  test("is never served when it is too old, when its entry has expired, or when the clock was set back", () => {
    const levels = fc.constantFrom<Partial<NearCacheRead>>(
      { level: "eventual" },
      { level: "bounded", boundMs: 86_400_000 },
    );
    fc.assert(
      fc.property(levels, fc.integer({ min: 1, max: 100_000 }), (wish, ms) => {
        expect(serves({ startedMs: NOW - NEAR_CACHE_AGE_MS_MAX - ms }, wish)).toBe(false);
        expect(serves({ startedMs: NOW + ms }, wish)).toBe(false);
        expect(serves({ changesAtMs: NOW - ms + 1 }, wish)).toBe(false);
      }),
    );
  });
});

// All of Halo's memory in an isolate stays within one bound, and the largest requests still fit.

import { readFileSync } from "node:fs";
import fc from "fast-check";
import { expect, test } from "vitest";
import { CachePool } from "../../common/cache-pool.ts";
import { MemoryBudget, SHARE_BYTES_MAX } from "../../common/memory-budget.ts";
import * as limits from "../../common/memory-limits.ts";
import { ISOLATE_LIMITS, IsolateMemory } from "../../durable/shard/host/isolate-memory.ts";
import { profileNamed } from "../../tools/platform/profiles.ts";

const MIB = 1024 * 1024;
const { ISOLATE_BYTES_MAX, REQUESTS_BYTES_MAX, RETAINED_BYTES_MAX, WAITING_BYTES_MAX, ...PARTS } = limits;
const of = (caller: string) => ({ caller, durationMs: 1_000 });

function isolate() {
  const clock = { nowMs: 0 };
  const group: MemoryBudget[] = [];
  const { retained, waiting } = new IsolateMemory(() => clock.nowMs, ISOLATE_LIMITS, group);
  return { clock, group, retained, waiting, requests: new MemoryBudget(() => clock.nowMs, undefined, group) };
}

test("the parts add up to half of an isolate, as documented", () => {
  expect(ISOLATE_BYTES_MAX).toBe(profileNamed("paid").isolateMemoryBytes / 2);
  const parts = Object.values(PARTS);
  const tables = parts.reduce((left, bytes) => left - bytes, ISOLATE_BYTES_MAX);
  const page = readFileSync(new URL("../../ARCHITECTURE.md", import.meta.url), "utf8");
  const documented = [...page.matchAll(/^\|.*?\|([\d.]+) MiB\|/gm)].map(([, mib]) => Number(mib) * MIB);
  expect(documented.sort()).toEqual([...parts, tables].sort());
});

test("requests and replicas together stay within the working memory", () => {
  const step = fc.tuple(fc.nat(2), fc.nat(20), fc.nat(4 * MIB), fc.boolean());
  fc.assert(
    fc.property(fc.array(step, { minLength: 100 }), (steps) => {
      const { group } = isolate();
      for (const [at, caller, bytes, hasPriority] of steps) group[at]?.tryResize(of(`${caller}`), bytes, hasPriority);
      expect(group.reduce((sum, { bytes }) => sum + bytes, 0)).toBeLessThan(PARTS.WORKING_BYTES_MAX);
    }),
  );
});

test("a caller gets its whole share whatever the replicas retain, and leaves memory for the next", () => {
  const { requests, retained } = isolate();
  retained.hold(of("replicas"), 2 * RETAINED_BYTES_MAX);
  expect([requests.tryResize(of("a"), SHARE_BYTES_MAX), requests.tryResize(of("b"), MIB)]).toEqual([true, true]);
});

test("a replica must free memory that requests need", () => {
  const { requests, retained } = isolate();
  const replica = of("replica");
  expect(retained.hold(replica, 11 * MIB)).toBe(true);
  for (let at = 0; at < REQUESTS_BYTES_MAX; at += MIB / 4) requests.tryResize(of(`${at}`), MIB / 4);
  expect(retained.hold(replica, 11 * MIB)).toBe(false);
});

test("race: the last replica ends without any cleanup, and requests get its memory", () => {
  const { clock, requests, retained, waiting } = isolate();
  retained.hold(of("replica"), RETAINED_BYTES_MAX);
  waiting.hold(of("replica"), WAITING_BYTES_MAX);
  expect(requests.tryResize(of("a"), SHARE_BYTES_MAX)).toBe(false);
  clock.nowMs = 1_000;
  expect(requests.tryResize(of("a"), SHARE_BYTES_MAX)).toBe(true);
});

test("any number of caches share the limit of their pool, and none sees another's entries", () => {
  const pool = new CachePool(20);
  const parts = [0, 1, 2, 3].map(() => pool.part<number>(() => 10));
  for (const [at, part] of parts.entries()) part.set("k", at);
  expect(parts.map((part) => part.get("k"))).toEqual([undefined, undefined, 2, 3]);
});

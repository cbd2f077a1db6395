// The edge repeats the refusal of a rate limit without calling a shard.

import fc from "fast-check";
import { beforeEach, expect, test } from "vitest";
import { CachePool } from "../../../common/cache-pool.ts";
import type { LimitMutation } from "../../../durable/store/command.ts";
import { withLimitRefusals } from "../../../worker/client-stack/limit-refusals.ts";
import type { ShardClient } from "../../../worker/shards/operations.ts";
import { coverageBound, scaled } from "../../support/effort.ts";
import { settle } from "../../support/manual-clock.ts";
import { limit, OneShard } from "../store/one-shard.ts";

/** The shard's clock is ahead of the edge's by this much. */
const SKEW_MS = 5_000_000;
const FROM = { shard: 0, replica: 0, role: "leader", term: 1, index: 1 } as const;

let nowMs: number;
let calls: number;
/** Replies wait for this promise. */
let gate: Promise<void> | undefined;
let shards: ShardClient;
let edge: ShardClient;

beforeEach(begin);

function begin(): void {
  [nowMs, calls, gate] = [0, 0, undefined];
  let shard = new OneShard();
  shards = {
    async write(mutation) {
      calls += 1;
      const clockMs = nowMs + SKEW_MS;
      const [outcome] = shard.apply(clockMs, mutation);
      await gate;
      return { status: "ok", outcome, from: FROM, clockMs };
    },
    async purge(..._) {
      shard = new OneShard();
      await gate;
      return [] as unknown;
    },
  } as ShardClient;
  edge = withLimitRefusals(shards, () => nowMs, new CachePool(100 * 2_048));
}

async function decide(more: Partial<LimitMutation> = {}, name = "l", through = edge) {
  const result = await through.write(limit(name, { limit: 2, cost: 2, ...more }));
  if (result.status !== "ok" || result.outcome.kind !== "limited") throw new Error("expected a decision");
  return { ...result.outcome, clockMs: result.clockMs };
}

async function take(...request: Parameters<typeof decide>) {
  const { isAllowed, resetMs, clockMs } = await decide(...request);
  return isAllowed ? "allowed" : resetMs - clockMs;
}

test("a flood costs one call until the retry time, which counts down", async () => {
  await take();
  for (nowMs = 0; nowMs < 1_000; nowMs++) expect(await take()).toBe(1_000 - nowMs);
  expect(calls).toBe(2);
  expect(await take()).toBe("allowed");
});

test("race: a request is slow to reach the shard, and its repeated refusal still has the true retry time", async () => {
  await take();
  const { write } = shards;
  shards.write = (...request) => {
    nowMs += 400;
    return write(...request);
  };
  expect([await take(), await take(), calls]).toEqual([600, 600, 2]);
});

test("a smaller cost, another name and another limit are still decided by the shard", async () => {
  await take({ cost: 1 });
  expect(await take()).toBe(1_000);
  expect([await take({ cost: 1 }), await take({}, "other"), await take({ limit: 3 })]).toEqual(
    Array(3).fill("allowed"),
  );
});

test("the retry of an allowed request gets its first answer", async () => {
  const once = { idempotency: { id: "a", fingerprint: "f" } };
  expect([await take(once), await take(), await take(once)]).toEqual(["allowed", 1_000, "allowed"]);
});

test("in any order of replies, the edge refuses by itself only what the shard would refuse, and not for longer", async () => {
  const steps = fc.record({
    action: fc.constantFrom("take", "take", "take", "take", "take", "refund", "purge", "deliver", "deliver"),
    name: fc.constantFrom("l", "l", "l", "other"),
    cost: fc.constantFrom(1, 2, 2),
    isLate: fc.constantFrom(false, false, true),
    thenMs: fc.constantFrom(0, 0, 0, 1, 499),
  });
  const algorithms = fc.constantFrom(...(["fixed_window", "sliding_window", "token_bucket"] as const));
  let repeated = 0;
  const property = fc.asyncProperty(
    algorithms,
    fc.array(steps, { maxLength: 40, size: "max" }),
    async (algorithm, life) => {
      begin();
      const late: (() => void)[] = [];
      /** The refunds and purges that the edge has not seen end. */
      let resetting = 0;
      for (const { action, name, cost, isLate, thenMs } of life) {
        gate = isLate && action !== "deliver" ? new Promise((resolve) => late.push(resolve)) : undefined;
        if (action === "deliver") (isLate ? late.pop() : late.shift())?.();
        else if (action === "take") {
          const callsBefore = calls;
          const answer = decide({ algorithm, cost }, name);
          if (calls === callsBefore && resetting === 0) {
            repeated++;
            gate = undefined;
            const [own, real] = [await answer, await decide({ algorithm, cost }, name, shards)];
            expect(real.isAllowed).toBe(false);
            expect(own.resetMs).toBeLessThanOrEqual(real.resetMs);
            expect(own.clockMs).toBeLessThanOrEqual(real.clockMs);
          }
        } else {
          resetting++;
          const purge = () => edge.purge([{ kind: "locks", namespace: "" }], false);
          void (action === "purge" ? purge() : take({ algorithm, cost: 0, refund: cost }, name)).then(
            () => resetting--,
          );
        }
        await settle();
        nowMs += thenMs;
      }
    },
  );
  await fc.assert(property, { numRuns: scaled(500) });
  expect(repeated).toBeGreaterThan(coverageBound(100));
});

test("a refusal that a refund has overtaken does not replace a later one", async () => {
  await take();
  const { promise, resolve } = Promise.withResolvers<void>();
  gate = promise;
  const overtaken = take({ cost: 1 });
  gate = undefined;
  await take({ cost: 0, refund: 1 });
  expect(await take()).toBe(1_000);
  resolve();
  expect([await overtaken, await take({ cost: 1 })]).toEqual([1_000, "allowed"]);
});

test("a refund through another isolate takes effect at the retry time", async () => {
  await take();
  await take();
  await take({ cost: 0, refund: 2 }, "l", shards);
  expect(await take()).toBe(1_000);
  nowMs = 1_000;
  expect(await take()).toBe("allowed");
});

test("a clock that jumps back does not prolong a refusal", async () => {
  await take();
  await take();
  nowMs = -1;
  await take();
  expect(calls).toBe(3);
});

test("the oldest refusals are dropped when the pool is full", async () => {
  const names = Array.from({ length: 100 }, (_, at) => String(at).padStart(1_000, "0"));
  for (const name of [...names, ...names].sort()) await take({}, name);
  calls = 0;
  await take({}, names.at(-1));
  expect(calls).toBe(0);
  await take({}, names[0]);
  expect(calls).toBe(1);
});

import fc from "fast-check";
import { beforeEach, describe, expect, it } from "vitest";
import { limitKey } from "../../../../common/keys/keyspace.ts";
import { LIMIT_MAX, LIMIT_WINDOW_MS_MAX } from "../../../../common/keys/limits.ts";
import type { LimitMutation, Outcome } from "../../../../durable/store/command.ts";
import {
  ALLOWANCE_MS,
  BUCKETS_MAX,
  decideLimit,
  encodeTakes,
  measuresOf,
} from "../../../../durable/store/commands/limit.ts";
import { limit, OneShard } from "../one-shard.ts";

/** The start of a window of a second. */
const WINDOW_MS = 1_000;
const START_MS = 1_000_000;

const ALGORITHMS = ["fixed_window", "sliding_window", "token_bucket"] as const;

let shard: OneShard;

beforeEach(() => {
  shard = new OneShard();
});

function take(atMs: number, cost: number, algorithm: LimitMutation["algorithm"]): Outcome {
  const [outcome] = shard.apply(atMs, limit("l", { cost, algorithm, windowMs: WINDOW_MS }));
  return outcome as Outcome;
}

function limited(isAllowed: boolean, remaining: number, resetMs: number): Outcome {
  return { kind: "limited", isAllowed, remaining, resetMs };
}

describe("a fixed window", () => {
  it("allows its budget, and the whole budget again in the next window", () => {
    const take3 = (atMs: number) => take(atMs, 3, "fixed_window");
    const [end, next] = [START_MS + WINDOW_MS, START_MS + 2 * WINDOW_MS];
    expect(take3(START_MS)).toEqual(limited(true, 7, end));
    expect(take3(START_MS + 10)).toEqual(limited(true, 4, end));
    expect(take3(START_MS + 20)).toEqual(limited(true, 1, end));
    expect(take3(end - 1)).toEqual(limited(false, 1, end));
    expect(take(end - 1, 1, "fixed_window")).toEqual(limited(true, 0, end));
    expect(take3(end)).toEqual(limited(true, 7, next));
  });

  it("writes no row if it refuses", () => {
    take(START_MS, 10, "fixed_window");
    shard.checkpoint();
    const { state } = shard.store;
    expect(take(START_MS, 1, "fixed_window")).toMatchObject({ isAllowed: false });
    expect([shard.store.state, shard.store.dirtyKeys]).toEqual([state, 0]);
  });

  it("has a row that expires with its window, and counts towards its namespace", () => {
    take(START_MS + 10, 1, "fixed_window");
    expect(shard.read(limitKey(limit("l")), START_MS + WINDOW_MS - 1)).toBeDefined();
    expect(shard.read(limitKey(limit("l")), START_MS + WINDOW_MS)).toBeUndefined();
    expect(shard.store.state).toMatchObject({ keys: 0, usage: [{ namespace: "", keys: 0 }], expiring: 1 });
  });
});

describe("a sliding window", () => {
  it("counts takes of the last window less 50 ms, and returns when a refused cost will fit", () => {
    const at = (ms: number, cost: number) => take(START_MS + ms, cost, "sliding_window");
    expect(at(900, 6)).toEqual(limited(true, 4, START_MS + 1_850));
    expect(at(1_500, 4)).toEqual(limited(true, 0, START_MS + 2_450));
    expect(at(1_849, 1)).toEqual(limited(false, 0, START_MS + 1_850));
    expect(at(1_849, 7)).toEqual(limited(false, 0, START_MS + 2_450));
    expect(at(1_850, 6)).toEqual(limited(true, 0, START_MS + 2_800));
    expect(at(5_000, 0)).toEqual(limited(true, 10, START_MS + 5_000));
  });

  it("returns for a cost above the limit when the whole budget is available, because it never fits", () => {
    expect(take(START_MS, 11, "sliding_window")).toEqual(limited(false, 10, START_MS));
    take(START_MS, 1, "sliding_window");
    expect(take(START_MS, 11, "sliding_window")).toEqual(limited(false, 9, START_MS + WINDOW_MS - 50));
  });

  it("allows a caller that keeps to the limit, even if some requests reach the log 50 ms late", () => {
    const mutation = limit("l", { limit: 1, windowMs: 500, algorithm: "sliding_window" });
    const lateMs = [40, 0, 50, 3, 49, 0];
    const outcomes = lateMs.map((late, at) => shard.apply(START_MS + at * 500 + late, mutation)[0]);
    expect(outcomes.map((outcome) => outcome?.kind === "limited" && outcome.isAllowed)).toEqual(lateMs.map(() => true));
  });

  it.each([
    ["one in 500 ms, asked every 525 ms", 1, 500, 525],
    ["ten a second, asked every 105 ms", 10, 1_000, 105],
    ["ten a second, asked every 100 ms", 10, 1_000, 100],
    ["5,000 an hour, asked every 730 ms", 5_000, 3_600_000, 730],
  ])("allows every request of a caller that keeps to the limit: %s", (_name, most, windowMs, everyMs) => {
    const mutation = limit("l", { limit: most, windowMs, algorithm: "sliding_window" });
    const outcomes = Array.from(
      { length: 3 * most + 20 },
      (_, at) => shard.apply(START_MS + at * everyMs, mutation)[0],
    );
    expect(outcomes.filter((outcome) => outcome?.kind !== "limited" || !outcome.isAllowed)).toEqual([]);
  });

  /** Pauses and costs, in windows of all lengths and with limits on both sides of BUCKETS_MAX. */
  const calls = fc.record({
    windowMs: fc.oneof(fc.integer({ min: 1, max: 50 }), fc.integer({ min: 1, max: 10_000 })),
    most: fc.oneof(fc.integer({ min: 1, max: 9 }), fc.integer({ min: BUCKETS_MAX - 5, max: 4 * BUCKETS_MAX })),
    takes: fc.array(
      fc.tuple(fc.double({ min: 0, max: 0.6, noNaN: true }), fc.double({ min: 0, max: 1, noNaN: true })),
      {
        maxLength: 60,
      },
    ),
  });

  /** What was allowed and what was refused, each with what its window of `spanMs` had let through before. */
  function replay({ windowMs, most, takes }: typeof calls extends fc.Arbitrary<infer T> ? T : never, spanMs: number) {
    const fresh = new OneShard();
    const allowed: { readonly atMs: number; readonly cost: number }[] = [];
    let atMs = START_MS;
    return takes.map(([pause, share]) => {
      atMs += Math.floor(pause * windowMs);
      const cost = 1 + Math.floor((share * most) / 3);
      const before = allowed.reduce((sum, one) => (one.atMs > atMs - spanMs ? sum + one.cost : sum), 0);
      const [outcome] = fresh.apply(atMs, limit("l", { limit: most, windowMs, cost, algorithm: "sliding_window" }));
      const isAllowed = outcome?.kind === "limited" && outcome.isAllowed;
      if (isAllowed) allowed.push({ atMs, cost });
      return { isAllowed, withThis: before + cost };
    });
  }

  it("never allows more than the limit in any window less its slack", () => {
    fc.assert(
      fc.property(calls, (run) => {
        const { spanMs } = measuresOf({ limit: run.most, windowMs: run.windowMs, algorithm: "sliding_window" });
        expect(spanMs).toBeGreaterThanOrEqual(run.windowMs * 0.9);
        const over = replay(run, spanMs).filter(({ isAllowed, withThis }) => isAllowed && withThis > run.most);
        expect(over).toEqual([]);
      }),
    );
  });

  it("refuses no request within the limit", () => {
    fc.assert(
      fc.property(calls, (run) => {
        const refused = replay(run, run.windowMs).filter(
          ({ isAllowed, withThis }) => !isAllowed && withThis <= run.most,
        );
        expect(refused).toEqual([]);
      }),
    );
  });

  it("has a row of 2 kB at most, whatever the limit", () => {
    const mutation = limit("l", { limit: LIMIT_MAX, windowMs: 10_000, algorithm: "sliding_window" });
    for (let at = 0; at < 10_000; at += 3) shard.apply(START_MS + at, mutation);
    expect(shard.row(limitKey(mutation))?.value.byteLength).toBeLessThanOrEqual(8 * (BUCKETS_MAX + 2));
  });

  it.each(ALGORITHMS)("keeps its takes and its allowance at both ends of the longest window, with %s", (algorithm) => {
    const rule = { limit: 10, windowMs: LIMIT_WINDOW_MS_MAX, algorithm };
    const firstMs = Math.ceil(START_MS / LIMIT_WINDOW_MS_MAX) * LIMIT_WINDOW_MS_MAX;
    const lastMs = firstMs + LIMIT_WINDOW_MS_MAX - 2 * ALLOWANCE_MS;
    shard.apply(firstMs, limit("l", { ...rule, cost: 1 }));
    shard.apply(lastMs, limit("l", { ...rule, cost: 1, ahead: 3 }));
    // A token bucket has refilled the first take.
    const remaining = algorithm === "token_bucket" ? 6 : 5;
    expect(shard.apply(lastMs, limit("l", { ...rule, cost: 0 }))).toMatchObject([{ remaining }]);
  });

  it("returns the first millisecond at which a refused cost fits", () => {
    const windowMs = fc.oneof(fc.integer({ min: 1, max: 50 }), fc.integer({ min: 1, max: LIMIT_WINDOW_MS_MAX }));
    const budget = fc.oneof(fc.integer({ min: 1, max: 9 }), fc.integer({ min: 1, max: LIMIT_MAX }));
    const algorithm = fc.constantFrom(...ALGORITHMS);
    let refusals = 0;
    fc.assert(
      fc.property(windowMs, budget, algorithm, fc.array(fc.tuple(fc.nat(), fc.nat())), (window, most, how, takes) => {
        const fresh = new OneShard();
        let nowMs = START_MS;
        for (const [pause, size] of takes) {
          nowMs += pause % (window + 1);
          const mutation = limit("l", { limit: most, windowMs: window, cost: size % (most + 1), algorithm: how });
          const [outcome] = fresh.apply(nowMs, mutation);
          if (outcome?.kind !== "limited" || outcome.isAllowed) continue;
          refusals += 1;
          const at = (atMs: number) => decideLimit(mutation, fresh.read(limitKey(mutation), atMs), atMs).isAllowed;
          expect([at(outcome.resetMs - 1), at(outcome.resetMs)]).toEqual([false, true]);
        }
      }),
    );
    expect(refusals).toBeGreaterThan(0);
  });
});

describe("a token bucket", () => {
  const at = (ms: number, cost: number) => take(START_MS + ms, cost, "token_bucket");

  it("allows a burst of its size, and then refills evenly, up to its size", () => {
    expect(at(0, 10)).toEqual(limited(true, 0, START_MS + 1_000));
    expect(at(99, 1)).toEqual(limited(false, 0, START_MS + 100));
    expect(at(100, 1)).toEqual(limited(true, 0, START_MS + 1_100));
    expect(at(450, 4)).toEqual(limited(false, 3, START_MS + 500));
    expect(at(60_000, 11)).toEqual(limited(false, 10, START_MS + 60_000));
  });

  it("decides like a bucket of exact fractions, with any limit and window", () => {
    const windowMs = fc.oneof(fc.integer({ min: 1, max: 50 }), fc.integer({ min: 1, max: LIMIT_WINDOW_MS_MAX }));
    const size = fc.oneof(fc.integer({ min: 1, max: 9 }), fc.integer({ min: 1, max: LIMIT_MAX }));
    const share = fc.integer({ min: 0, max: 100 });
    fc.assert(
      fc.property(windowMs, size, fc.array(fc.tuple(share, share), { size: "medium" }), (window, most, takes) => {
        const fresh = new OneShard();
        // One token is `window` units.
        const full = BigInt(most) * BigInt(window);
        let [nowMs, units] = [START_MS, full];
        for (const [pause, part] of takes) {
          const [pauseMs, cost] = [Math.floor((pause * window) / 150), Math.ceil((part * most) / 100)];
          nowMs += pauseMs;
          units += BigInt(pauseMs) * BigInt(most);
          if (units > full) units = full;
          const isAllowed = units >= BigInt(cost) * BigInt(window);
          if (isAllowed) units -= BigInt(cost) * BigInt(window);
          const mutation = limit("l", { limit: most, windowMs: window, cost, algorithm: "token_bucket" });
          const remaining = Number(units / BigInt(window));
          expect(fresh.apply(nowMs, mutation)).toMatchObject([{ isAllowed, remaining }]);
        }
      }),
    );
  });

  it("still counts earlier takes while the allowance of a failed leader lies in the future", () => {
    shard.apply(START_MS, limit("l", { algorithm: "token_bucket", cost: 7, ahead: 3 }));
    expect(at(10, 1)).toMatchObject({ isAllowed: false });
    expect(at(ALLOWANCE_MS, 8)).toMatchObject({ isAllowed: false, remaining: 7 });
  });
});

describe.each(ALGORITHMS)("a refund, with %s,", (algorithm) => {
  const refund = (amount: number) => shard.apply(START_MS, limit("l", { algorithm, cost: 0, refund: amount }))[0];

  it("gives back its amount, and never more than was taken", () => {
    take(START_MS, 10, algorithm);
    expect(refund(3)).toMatchObject({ isAllowed: true, remaining: 3 });
    expect(take(START_MS, 4, algorithm)).toMatchObject({ isAllowed: false, remaining: 3 });
    expect(refund(99)).toEqual(limited(true, 10, START_MS));
    expect(take(START_MS, 10, algorithm)).toMatchObject({ isAllowed: true, remaining: 0 });
  });

  it("writes no row if there is none", () => {
    refund(1);
    expect(shard.store.dirtyKeys).toBe(0);
  });

  it("of everything includes the allowance of a failed leader", () => {
    shard.apply(START_MS, limit("l", { algorithm, ahead: 9 }));
    refund(Number.MAX_SAFE_INTEGER);
    expect(take(START_MS, 10, algorithm)).toMatchObject({ isAllowed: true });
  });
});

it("a refund removes the newest take, so that older ones leave the window on time", () => {
  take(START_MS, 1, "sliding_window");
  take(START_MS + 500, 1, "sliding_window");
  const refund = limit("l", { algorithm: "sliding_window", cost: 0, refund: 1 });
  expect(shard.apply(START_MS + 600, refund)).toEqual([limited(true, 9, START_MS + 950)]);
});

describe("limits of one name", () => {
  it("are counted separately if limit, window or algorithm differ", () => {
    const minute = limit("ip", { limit: 2, windowMs: 60_000 });
    const others = [
      limit("ip", { limit: 50, windowMs: 1_000 }),
      limit("ip", { limit: 50, windowMs: 60_000 }),
      limit("ip", { limit: 2, windowMs: 60_000, algorithm: "sliding_window" }),
    ];
    const seen = [1, 2, 3, 4].map(() => {
      const outcome = shard.do(minute);
      for (const other of others) shard.do(other);
      return outcome.kind === "limited" && outcome.isAllowed;
    });
    expect(seen).toEqual([true, true, false, false]);
  });
});

describe("decideLimit", () => {
  it("returns what the command will do, and changes nothing", () => {
    take(START_MS, 8, "fixed_window");
    const mutation = limit("l", { cost: 3, windowMs: WINDOW_MS });
    const decision = decideLimit(mutation, shard.read(limitKey(mutation)), START_MS);
    expect(decision).toMatchObject({ isAllowed: false, remaining: 2, resetMs: START_MS + WINDOW_MS });
    expect(shard.do(mutation)).toEqual(limited(false, 2, START_MS + WINDOW_MS));
  });
});

describe("an allowance", () => {
  const rate = { limit: 10, windowMs: WINDOW_MS, algorithm: "sliding_window" } as const;
  const spanMs = WINDOW_MS - 50;
  const ask = (atMs: number, more: Partial<LimitMutation>) => shard.apply(atMs, limit("l", { ...rate, ...more }))[0];

  const spentOf = (cost: number) => ({
    version: shard.row(limitKey(limit("l", rate)))?.version ?? 0,
    takes: encodeTakes([{ atMs: START_MS + 100, cost }]),
  });

  it.each([0, 8])("is settled by a request of cost %i, which takes nothing itself", (cost) => {
    ask(START_MS, { ahead: 9 });
    expect(ask(START_MS + 200, { spent: spentOf(2), cost })).toMatchObject({ isAllowed: cost === 0, remaining: 7 });
    expect(ask(START_MS + 300, { cost: 0 })).toMatchObject({ remaining: 7 });
    expect(ask(START_MS + 99 + spanMs, { cost: 0 })).toMatchObject({ remaining: 8 });
  });

  it("is not settled by what was taken from an earlier one", () => {
    ask(START_MS, { ahead: 3 });
    const late = spentOf(1);
    ask(START_MS + 200, { ahead: 4 });
    expect(ask(START_MS + 300, { spent: late, cost: 0 })).toMatchObject({ remaining: 1 });
  });

  it("does not show in the outcome, and at most as much is granted as the limit leaves", () => {
    expect(ask(START_MS, { ahead: 99 })).toEqual(limited(true, 9, START_MS + spanMs));
    const row = shard.row(limitKey(limit("l", rate)));
    const { isAllowed, left } = decideLimit(limit("l", rate), row, START_MS, []);
    expect([isAllowed, left]).toEqual([true, 9]);
  });

  it("counts as what its leader says it has taken, at the time of each request", () => {
    ask(START_MS, { ahead: 9 });
    const spent = spentOf(2);
    expect(ask(START_MS + 200, { spent, cost: 7 })).toMatchObject({ isAllowed: true, remaining: 0 });
    expect(ask(START_MS + spanMs, { cost: 2 })).toMatchObject({ isAllowed: false });
    expect(ask(START_MS + 100 + spanMs, { cost: 3 })).toMatchObject({ isAllowed: true });
  });

  it("counts as taken in whole, and as late as possible, if another leader does not know", () => {
    ask(START_MS, { ahead: 9 });
    expect(ask(START_MS + 10, {})).toMatchObject({ isAllowed: false, remaining: 0 });
    // Its leader may have taken from it until then. The row must stay as long as that counts.
    const untilMs = START_MS + ALLOWANCE_MS;
    expect(shard.read(limitKey(limit("l", rate)), untilMs + spanMs - 2)).toBeDefined();
    expect(ask(untilMs + spanMs - 2, { cost: 2 })).toMatchObject({ isAllowed: false });
    expect(ask(untilMs + spanMs - 1, { cost: 10 })).toMatchObject({ isAllowed: true });
  });

  it("ends with its fixed window", () => {
    const fixed = { ...rate, algorithm: "fixed_window" } as const;
    ask(START_MS + 900, { ...fixed, ahead: 9 });
    const leftAt = (atMs: number) => decideLimit(fixedOf(fixed), shard.row(limitKey(fixedOf(fixed))), atMs, []).left;
    expect([leftAt(START_MS + WINDOW_MS - 1), leftAt(START_MS + WINDOW_MS)]).toEqual([9, 0]);
    expect(ask(START_MS + WINDOW_MS, { ...fixed, cost: 10 })).toMatchObject({ isAllowed: true });
  });
});

function fixedOf(options: Partial<LimitMutation>): LimitMutation {
  return limit("l", options);
}

import fc from "fast-check";
import { describe, expect, test } from "vitest";
import {
  LatencyEstimator,
  RECENT_MS,
  STALE_MS,
  START_MS_MAX,
  TIMEOUT_MS_MAX,
} from "../../../common/time/latency-estimator.ts";

const LEAST_MS = 250;

/** An estimator after answers with these latencies, one every 100 ms. */
function answered(
  latenciesMs: readonly number[],
  guessMs = 0,
): { readonly estimator: LatencyEstimator; readonly nowMs: number } {
  const estimator = new LatencyEstimator(LEAST_MS, guessMs);
  for (const [at, latencyMs] of latenciesMs.entries()) estimator.onReply(latencyMs, at * 100);
  return { estimator, nowMs: (latenciesMs.length - 1) * 100 };
}

describe("the timeout", () => {
  test("is three times the guess at first, and then three times the first answer", () => {
    expect(new LatencyEstimator(LEAST_MS, 200).timeoutMs(0)).toBe(600);
    const { estimator, nowMs } = answered([300], 200);
    expect(estimator.timeoutMs(nowMs)).toBe(900);
  });

  test("allows for one cold start, but not for the creation of the object, once that sample is stale", () => {
    const estimator = new LatencyEstimator(LEAST_MS, 20);
    estimator.onReply(1_500, 0, true);
    expect(estimator.timeoutMs(STALE_MS)).toBe(TIMEOUT_MS_MAX);
    expect(estimator.timeoutMs(STALE_MS + 1)).toBe(3 * 20 + START_MS_MAX);
    expect(answered([1_500]).estimator.timeoutMs(STALE_MS + 1)).toBe(TIMEOUT_MS_MAX);
  });

  test("follows mean and deviation as RFC 6298, 2.3, does", () => {
    const { estimator, nowMs } = answered([400, 480]);
    // RTTVAR = 3/4 · 200 + 1/4 · |400 - 480|, SRTT = 7/8 · 400 + 1/8 · 480.
    expect(estimator.timeoutMs(nowMs)).toBe(410 + 4 * 170);
  });

  test("is never less than a usual pause, which is the wait for a near replica", () => {
    const { estimator, nowMs } = answered(new Array(20).fill(3));
    expect(estimator.timeoutMs(nowMs)).toBe(LEAST_MS);
    expect(estimator.timeoutMs(nowMs + 60_000)).toBe(LEAST_MS);
  });

  test("is longer than every answer of a replica with steady latency and jitter, even after a pause", () => {
    const far = fc.record({ tripMs: fc.integer({ min: 1, max: 600 }), seed: fc.array(fc.nat(30), { minLength: 40 }) });
    fc.assert(
      fc.property(far, ({ tripMs, seed }) => {
        const estimator = new LatencyEstimator(LEAST_MS, tripMs * 0.75);
        for (const [at, jitterMs] of seed.entries()) {
          const nowMs = at * 100 + (at > 20 ? 60_000 : 0);
          expect(estimator.timeoutMs(nowMs)).toBeGreaterThan(tripMs);
          estimator.onReply(tripMs + jitterMs, nowMs);
        }
      }),
    );
  });

  test("grows for a group that may be quiescent, whose next answer takes more round trips", () => {
    const { estimator, nowMs } = answered(new Array(40).fill(300));
    expect(estimator.timeoutMs(nowMs)).toBeLessThan(320);
    expect(estimator.timeoutMs(nowMs + RECENT_MS)).toBeGreaterThanOrEqual(900);
  });

  test("doubles with each silence up to a bound, once for calls that wait together, until there is an answer", () => {
    const estimator = new LatencyEstimator(LEAST_MS, 0);
    for (let call = 0; call < 100; call++) estimator.onTimeout(call, LEAST_MS + call);
    expect(estimator.timeoutMs(350)).toBe(2 * LEAST_MS);
    for (let round = 1; round < 20; round++) estimator.onTimeout(round * 5_000, round * 5_000 + 2_000);
    expect(estimator.timeoutMs(100_000)).toBe(TIMEOUT_MS_MAX);
    estimator.onReply(2, 100_000);
    expect(estimator.timeoutMs(100_000)).toBe(LEAST_MS);
  });
});

test("a reply that is no sample ends the backoff, and leaves the estimate alone", () => {
  const { estimator } = answered([20]);
  estimator.onTimeout(0, LEAST_MS);
  estimator.onReply(undefined, 1_000);
  expect([estimator.meanMs, estimator.timeoutMs(1_000)]).toEqual([20, LEAST_MS]);
});

test("a stale mean is replaced by the next sample", () => {
  const { estimator } = answered([1_000]);
  expect([estimator.isStale(STALE_MS), estimator.isStale(STALE_MS + 1)]).toEqual([false, true]);
  estimator.onReply(10, STALE_MS + 1);
  expect(estimator.meanMs).toBe(10);
});

describe("the tail latency", () => {
  test("is unknown without a recent sample", () => {
    expect(new LatencyEstimator(LEAST_MS, 20).tailMs(0)).toBeUndefined();
    expect(answered([20]).estimator.tailMs(STALE_MS + 1)).toBeUndefined();
  });

  test("stays above a steady latency", () => {
    const { estimator, nowMs } = answered(new Array(40).fill(20));
    expect(estimator.tailMs(nowMs)).toBe(25);
  });

  test.each([
    ["uniform", (u: number) => 10 + 8 * u],
    ["exponential above a floor", (u: number) => 10 - 5 * Math.log(u)],
    ["exponential", (u: number) => -12 * Math.log(u)],
  ])("is exceeded by less than 7 percent of %s latencies", (_, latencyOf) => {
    const estimator = new LatencyEstimator(LEAST_MS, 0);
    const samples = 10_000;
    let exceeded = 0;
    for (let nowMs = 0, seed = 1; nowMs < samples; nowMs++) {
      seed = (seed * 48_271) % 2_147_483_647;
      const latencyMs = latencyOf(seed / 2_147_483_647);
      if (latencyMs > (estimator.tailMs(nowMs) ?? 0)) exceeded += 1;
      estimator.onReply(latencyMs, nowMs);
    }
    expect(exceeded / samples).toBeLessThan(0.07);
  });
});

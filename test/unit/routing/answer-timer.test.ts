import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { AnswerTimer, RECENT_MS, TIMEOUT_MS_MAX } from "../../../routing/health/answer-timer.ts";

const LEAST_MS = 250;

/** A timer after answers with these latencies, one every 100 ms. */
function answered(
  latenciesMs: readonly number[],
  guessMs = 0,
): { readonly timer: AnswerTimer; readonly nowMs: number } {
  const timer = new AnswerTimer(LEAST_MS, guessMs);
  for (const [at, latencyMs] of latenciesMs.entries()) timer.onAnswer(latencyMs, at * 100);
  return { timer, nowMs: (latenciesMs.length - 1) * 100 };
}

describe("the wait for a replica", () => {
  test("is three times the guess at first, and then three times the first answer", () => {
    expect(new AnswerTimer(LEAST_MS, 200).timeoutMs(0)).toBe(600);
    const { timer, nowMs } = answered([300], 200);
    expect(timer.timeoutMs(nowMs)).toBe(900);
  });

  test("follows mean and deviation as RFC 6298, 2.3, does", () => {
    const { timer, nowMs } = answered([400, 480]);
    // RTTVAR = 3/4 · 200 + 1/4 · |400 - 480|, SRTT = 7/8 · 400 + 1/8 · 480.
    expect(timer.timeoutMs(nowMs)).toBe(410 + 4 * 170);
  });

  test("is never less than a usual pause, which is the wait for a near replica", () => {
    const { timer, nowMs } = answered(new Array(20).fill(3));
    expect(timer.timeoutMs(nowMs)).toBe(LEAST_MS);
    expect(timer.timeoutMs(nowMs + 60_000)).toBe(LEAST_MS);
  });

  test("is longer than every answer of a replica with steady latency and jitter, even after a pause", () => {
    const far = fc.record({ tripMs: fc.integer({ min: 1, max: 600 }), seed: fc.array(fc.nat(30), { minLength: 40 }) });
    fc.assert(
      fc.property(far, ({ tripMs, seed }) => {
        const timer = new AnswerTimer(LEAST_MS, tripMs * 0.75);
        for (const [at, jitterMs] of seed.entries()) {
          const nowMs = at * 100 + (at > 20 ? 60_000 : 0);
          expect(timer.timeoutMs(nowMs)).toBeGreaterThan(tripMs);
          timer.onAnswer(tripMs + jitterMs, nowMs);
        }
      }),
    );
  });

  test("grows for a group that may be asleep, whose next answer takes more round trips", () => {
    const { timer, nowMs } = answered(new Array(40).fill(300));
    expect(timer.timeoutMs(nowMs)).toBeLessThan(320);
    expect(timer.timeoutMs(nowMs + RECENT_MS)).toBeGreaterThanOrEqual(900);
  });

  test("doubles with each silence up to a bound, once for calls that wait together, until there is an answer", () => {
    const timer = new AnswerTimer(LEAST_MS, 0);
    for (let call = 0; call < 100; call++) timer.onSilence(call, LEAST_MS + call);
    expect(timer.timeoutMs(350)).toBe(2 * LEAST_MS);
    for (let round = 1; round < 20; round++) timer.onSilence(round * 5_000, round * 5_000 + 2_000);
    expect(timer.timeoutMs(100_000)).toBe(TIMEOUT_MS_MAX);
    timer.onAnswer(2, 100_000);
    expect(timer.timeoutMs(100_000)).toBe(LEAST_MS);
  });
});

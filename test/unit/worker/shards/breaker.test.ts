import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { LatencyEstimator, STALE_MS } from "../../../../common/time/latency-estimator.ts";
import {
  Breaker,
  COOLDOWN_MS_MAX,
  COOLDOWN_MS_MIN,
  PROBE_INTERVAL_MS,
  PROBES_TO_CLOSE,
  SILENCE_MS_MAX,
} from "../../../../worker/shards/group/breaker.ts";

/** Longer than any pause. */
const SILENT_MS = 1_000;

/** `meanMs`: the latency of one reply at time 0. Absent: there was none. */
function createBreaker(meanMs?: number): Breaker {
  const latency = new LatencyEstimator(250, 0);
  latency.onReply(meanMs, 0);
  return new Breaker(latency);
}

function refusedAt(nowMs: number): Breaker {
  const breaker = createBreaker();
  breaker.onFailure("refused", nowMs, nowMs);
  return breaker;
}

/** Fails the probe that is due, after `SILENT_MS`. Returns when the next one is due. */
function failProbe(breaker: Breaker, nowMs: number): number {
  expect(breaker.isAllowed(nowMs)).toBe(true);
  breaker.onCall(nowMs);
  breaker.onFailure("silent", nowMs, nowMs + SILENT_MS);
  let nextMs = nowMs + SILENT_MS;
  while (!breaker.isAllowed(nextMs)) nextMs += 1;
  return nextMs;
}

describe("closed", () => {
  test("stays closed while silence is broken by answers", () => {
    const breaker = createBreaker();
    for (let round = 0; round < 10; round++) {
      breaker.onFailure("silent", round * 1_000, round * 1_000 + 250);
      expect(breaker.state(round * 1_000 + 250)).toBe("closed");
      breaker.onReply();
    }
    expect(breaker.isAllowed(10_000)).toBe(true);
  });

  test.for([0, 150])("opens after a fixed silence beyond a mean latency of %d ms", (meanMs) => {
    const breaker = createBreaker(meanMs);
    const untilMs = SILENCE_MS_MAX + meanMs;
    breaker.onFailure("silent", 0, untilMs - 1);
    expect(breaker.isAllowed(untilMs - 1)).toBe(true);
    breaker.onFailure("silent", 0, untilMs);
    expect(breaker.isAllowed(untilMs)).toBe(false);
  });

  test("counts concurrent calls once, and no time without calls", () => {
    const breaker = createBreaker();
    for (let call = 0; call < 100; call++) breaker.onFailure("silent", call, 200);
    breaker.onFailure("silent", 600_000, 600_050);
    expect(breaker.load(600_050).latencyMs).toBe(250);
  });

  test("opens at the first refusal", () => {
    expect(refusedAt(0).state(0)).toBe("open");
  });

  test("closes at once if another source has heard from the replica, and then first opens briefly again", () => {
    const breaker = refusedAt(0);
    failProbe(breaker, COOLDOWN_MS_MIN);
    breaker.reset();
    expect(breaker.state(COOLDOWN_MS_MIN + SILENT_MS)).toBe("closed");
    breaker.onFailure("refused", 9_999, 10_000);
    expect(breaker.isAllowed(10_000 + COOLDOWN_MS_MIN)).toBe(true);
  });
});

describe("open", () => {
  test("allows nothing until its time is over, then it is half-open", () => {
    const breaker = refusedAt(1_000);
    expect(breaker.isAllowed(1_000 + COOLDOWN_MS_MIN - 1)).toBe(false);
    expect(breaker.state(1_000 + COOLDOWN_MS_MIN - 1)).toBe("open");
    expect(breaker.isAllowed(1_000 + COOLDOWN_MS_MIN)).toBe(true);
    expect(breaker.state(1_000 + COOLDOWN_MS_MIN)).toBe("half-open");
  });

  test("is not held open by the failures of requests that were in flight when it opened", () => {
    const breaker = refusedAt(0);
    for (let late = 1; late < 100; late++) breaker.onFailure("refused", 0, late);
    expect(breaker.isAllowed(COOLDOWN_MS_MIN)).toBe(true);
  });

  test("is not held open by the silence of requests that were waiting when it opened", () => {
    const breaker = createBreaker();
    breaker.onFailure("silent", 0, SILENT_MS);
    for (let late = 1; late < 100; late++) breaker.onFailure("silent", late, SILENT_MS + late);
    expect(breaker.isAllowed(SILENT_MS + COOLDOWN_MS_MIN)).toBe(true);
  });

  test("counts the answer to a request that had no other replica left", () => {
    const breaker = refusedAt(0);
    for (let answer = 0; answer < PROBES_TO_CLOSE; answer++) breaker.onReply();
    expect(breaker.state(1)).toBe("closed");
  });
});

describe("half-open", () => {
  test("allows one request per interval", () => {
    const breaker = refusedAt(0);
    let probes = 0;
    for (let nowMs = COOLDOWN_MS_MIN; nowMs < COOLDOWN_MS_MIN + 10 * PROBE_INTERVAL_MS; nowMs++) {
      if (!breaker.isAllowed(nowMs)) continue;
      breaker.onCall(nowMs);
      probes += 1;
    }
    expect(probes).toBe(10);
  });

  test("isAllowed does not use up the probe", () => {
    const breaker = refusedAt(0);
    expect(breaker.isAllowed(COOLDOWN_MS_MIN)).toBe(true);
    expect(breaker.isAllowed(COOLDOWN_MS_MIN)).toBe(true);
  });

  test("closes after two answered probes, and its next opening is a short one again", () => {
    const breaker = refusedAt(0);
    let nowMs = failProbe(breaker, COOLDOWN_MS_MIN);
    for (let probe = 0; probe < PROBES_TO_CLOSE; probe++) {
      expect(breaker.state(nowMs)).toBe("half-open");
      breaker.onCall(nowMs);
      breaker.onReply();
      nowMs += PROBE_INTERVAL_MS;
    }
    expect(breaker.state(nowMs)).toBe("closed");
    breaker.onFailure("refused", nowMs, nowMs);
    expect(breaker.isAllowed(nowMs + COOLDOWN_MS_MIN)).toBe(true);
  });

  test("each failed probe doubles the time, up to the limit", () => {
    const breaker = refusedAt(0);
    let nowMs = COOLDOWN_MS_MIN;
    const waits: number[] = [];
    for (let probe = 0; probe < 7; probe++) {
      const nextMs = failProbe(breaker, nowMs);
      waits.push(nextMs - nowMs - SILENT_MS);
      nowMs = nextMs;
    }
    expect(waits).toEqual([400, 800, 1_600, 3_200, COOLDOWN_MS_MAX, COOLDOWN_MS_MAX, COOLDOWN_MS_MAX]);
  });

  test("a probe that failed between two that succeeded opens it again", () => {
    const breaker = refusedAt(0);
    breaker.onCall(COOLDOWN_MS_MIN);
    breaker.onReply();
    breaker.onCall(COOLDOWN_MS_MIN + PROBE_INTERVAL_MS);
    const sinceMs = COOLDOWN_MS_MIN + PROBE_INTERVAL_MS;
    breaker.onFailure("silent", sinceMs, sinceMs + SILENT_MS);
    expect(breaker.state(sinceMs + SILENT_MS)).toBe("open");
  });
});

test("after any history, a replica is asked again within the longest opening", () => {
  const event = fc.record({
    kind: fc.constantFrom("attempt", "success", "refused", "silent"),
    afterMs: fc.integer({ min: 0, max: 1_000 }),
  });
  fc.assert(
    fc.property(fc.array(event, { maxLength: 60 }), (events) => {
      const breaker = createBreaker();
      let nowMs = 0;
      for (const { kind, afterMs } of events) {
        nowMs += afterMs;
        if (kind === "attempt") breaker.onCall(nowMs);
        else if (kind === "success") breaker.onReply();
        else breaker.onFailure(kind === "refused" ? "refused" : "silent", nowMs - afterMs, nowMs);
        expect(breaker.isAllowed(nowMs + COOLDOWN_MS_MAX)).toBe(true);
      }
    }),
  );
});

describe("the load", () => {
  test("has the mean latency until that is stale, and the calls in flight", () => {
    const breaker = createBreaker(10);
    const release = breaker.onCall(0);
    expect(breaker.load(0)).toEqual({ latencyMs: 10, inFlight: 1 });
    release();
    expect(breaker.load(STALE_MS + 1)).toEqual({ latencyMs: undefined, inFlight: 0 });
  });

  test("counts silence as latency until a reply", () => {
    const breaker = createBreaker(10);
    breaker.onFailure("silent", 0, 50);
    expect(breaker.load(50).latencyMs).toBe(50);
    expect(breaker.load(50 + STALE_MS + 1).latencyMs).toBeUndefined();
    breaker.onReply();
    expect(breaker.load(60).latencyMs).toBe(10);
  });
});

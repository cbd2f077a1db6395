import fc from "fast-check";
import { describe, expect, test } from "vitest";
import {
  CONFIRM_MS,
  CONFIRM_PINGS,
  FLAP_WINDOW_MS,
  type HealthState,
  HOLD_MS_MAX,
  HOLD_MS_MIN,
  ReplicaHealth,
} from "../../../routing/health/replica-health.ts";

/** Observes the replica once a second, beginning at `fromMs`. `isAnswering`: the result of breaker and pings. */
function watch(health: ReplicaHealth, fromMs: number, untilMs: number, isAnswering: (atMs: number) => boolean) {
  const states: HealthState[] = [];
  for (let atMs = fromMs; atMs < untilMs; atMs += 1_000) {
    const answers = isAnswering(atMs);
    health.onPing(answers);
    health.observe(answers, atMs);
    states.push(health.state);
  }
  return states;
}

const never = () => false;
const always = () => true;

describe("a replica that stops answering", () => {
  test("is suspect at once, and dead after a longer silence that pings have confirmed", () => {
    const health = new ReplicaHealth();
    expect(watch(health, 0, 5_000, never)).toEqual(["suspect", "suspect", "suspect", "dead", "dead"]);
    expect(health.suspectedSinceMs).toBe(0);
  });

  test("is not dead before pings have confirmed it, however long the silence", () => {
    const health = new ReplicaHealth();
    health.observe(false, 0);
    health.observe(false, 3_600_000);
    expect(health.state).toBe("suspect");
    for (let ping = 0; ping < CONFIRM_PINGS; ping++) health.onPing(false);
    health.observe(false, 3_600_000);
    expect(health.state).toBe("dead");
  });

  test("is not dead when one of the pings was answered", () => {
    const health = new ReplicaHealth();
    health.observe(false, 0);
    health.onPing(false);
    health.onPing(true);
    health.onPing(false);
    health.observe(false, CONFIRM_MS);
    expect(health.state).toBe("suspect");
  });
});

describe("a replica that answers again", () => {
  test("stays suspect for the hold, and is then alive", () => {
    const health = new ReplicaHealth();
    watch(health, 0, 10_000, never);
    expect(watch(health, 10_000, 13_000, always)).toEqual(["suspect", "alive", "alive"]);
  });

  test("has its hold doubled by each relapse, up to a limit, and reset after a quiet time", () => {
    const health = new ReplicaHealth();
    let nowMs = 0;
    const holdMs = (): number => {
      health.observe(false, nowMs);
      nowMs += 1_000;
      const sinceMs = nowMs;
      for (; health.state !== "alive"; nowMs += 500) health.observe(true, nowMs);
      return nowMs - 500 - sinceMs;
    };
    const holds = Array.from({ length: 8 }, holdMs);
    expect(holds).toEqual([1_000, 2_000, 4_000, 8_000, 16_000, 32_000, HOLD_MS_MAX, HOLD_MS_MAX]);
    nowMs += FLAP_WINDOW_MS;
    expect(holdMs()).toBe(HOLD_MS_MIN);
  });

  test("has its hold doubled if it stops again during the hold", () => {
    const health = new ReplicaHealth();
    const states = ([false, true, false, true, true, true] as const).map((isAnswering, second) => {
      health.observe(isAnswering, second * 1_000 - (second === 2 ? 500 : 0));
      return health.state;
    });
    // It answers from the third second on, so the hold lasts two seconds instead of one.
    expect(states).toEqual(["suspect", "suspect", "suspect", "suspect", "suspect", "alive"]);
  });

  test("is reported alive at most once if it comes and goes every other second", () => {
    const health = new ReplicaHealth();
    const states = watch(health, 0, 600_000, (atMs) => (atMs / 1_000) % 2 === 1);
    expect(states.filter((state) => state === "alive").length).toBeLessThanOrEqual(1);
    expect(states).not.toContain("dead");
  });
});

test("never goes from dead to alive or from alive to dead in one step, and reports every change", () => {
  const step = fc.record({
    isAnswering: fc.boolean(),
    ping: fc.constantFrom(true, false, undefined),
    afterMs: fc.integer({ min: 0, max: 10_000 }),
  });
  fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const health = new ReplicaHealth();
      let nowMs = 0;
      for (const { isAnswering, ping, afterMs } of steps) {
        nowMs += afterMs;
        const before = health.state;
        if (ping !== undefined) health.onPing(ping);
        expect(health.observe(isAnswering, nowMs)).toBe(health.state !== before);
        expect(`${before} ${health.state}`).not.toMatch(/alive dead|dead alive/);
        if (isAnswering) expect(health.state).not.toBe("dead");
        else expect(health.state).not.toBe("alive");
      }
    }),
  );
});

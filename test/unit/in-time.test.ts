// A wait with a deadline has one outcome.

import { expect, test, vi } from "vitest";
import { inTime, pause } from "../../common/time/in-time.ts";
import { ManualClock } from "../support/manual-clock.ts";

test("race: a call that rejects after its deadline does not fail a second time", async () => {
  const clock = new ManualClock();
  const late = pause(20, clock).then(() => Promise.reject(new Error("late")));
  const otherwise = vi.fn(() => "timeout");
  expect(await clock.until(inTime(late, 10, clock, otherwise))).toBe("timeout");
  await expect(clock.until(late)).rejects.toThrow("late");
  expect(otherwise).toHaveBeenCalledOnce();
});

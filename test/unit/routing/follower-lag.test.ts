import { expect, test } from "vitest";
import { FollowerLag, LEARN_EVERY_MS } from "../../../routing/balancing/follower-lag.ts";

test("a follower is asked if it is usually fresh enough, at first by a guess", () => {
  const lag = new FollowerLag(0);
  expect([lag.isWithin(101, 100, 0), lag.isWithin(100, 100, 0)]).toEqual([true, false]);
  lag.onServed(40);
  expect([lag.isWithin(40, 100, 1), lag.isWithin(39, 100, 1)]).toEqual([true, false]);
  lag.onRefused(60, 2);
  expect([lag.isWithin(61, 100, 3), lag.isWithin(60, 100, 3)]).toEqual([true, false]);
});

test("an occasional read tests whether a follower has caught up", () => {
  const lag = new FollowerLag(0);
  lag.onRefused(60, 0);
  const asked = Array.from({ length: 100 }, (_, at) => lag.isWithin(50, 0, LEARN_EVERY_MS + at));
  expect(asked.filter(Boolean)).toHaveLength(1);
});

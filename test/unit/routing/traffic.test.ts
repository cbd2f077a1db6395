// Counts of calls by the region that they come from.

import { expect, test } from "vitest";
import { addedTraffic, agedTraffic, TRAFFIC_MS_MAX, type Traffic } from "../../../routing/regions/traffic.ts";

const count = (calls: number) => ({ calls, timed: calls, ms: 10 * calls });

test("counts of several replicas are added up by region and kind", () => {
  const parts: Traffic[] = [
    { sinceMs: 2_000, calls: { weur: { write: count(1), strong_read: count(2) } } },
    { sinceMs: 1_000, calls: { weur: { write: count(3) }, unknown: { weak_read: count(4) } } },
  ];
  expect(addedTraffic(parts)).toEqual({
    sinceMs: 1_000,
    calls: { weur: { write: count(4), strong_read: count(2) }, unknown: { weak_read: count(4) } },
  });
  expect(addedTraffic([])).toBeUndefined();
});

test("after two days, half of the counts stand for the second half of that time", () => {
  const traffic: Traffic = { sinceMs: 0, calls: { oc: { write: count(8) } } };
  expect(agedTraffic(traffic, TRAFFIC_MS_MAX - 1)).toBe(traffic);
  expect(agedTraffic(traffic, TRAFFIC_MS_MAX)).toEqual({
    sinceMs: TRAFFIC_MS_MAX / 2,
    calls: { oc: { write: count(4) } },
  });
});

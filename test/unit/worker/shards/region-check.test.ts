// Which requests carry the regions that an edge assumes, and which replies correct them.

import { expect, test, vi } from "vitest";
import { REGION_CHECK_INTERVAL_MS, RegionCheck } from "../../../../worker/shards/rpc/region-check.ts";

const assumed = { regions: ["weur"], leadsFromFirst: true } as const;

test("the first request carries the regions, then one in each interval, and none after epoch 0", () => {
  const check = new RegionCheck(assumed, () => undefined);
  expect(check.maybeBegin(0, 0)).toBe(assumed);
  expect(check.maybeBegin(0, REGION_CHECK_INTERVAL_MS - 1)).toBeUndefined();
  expect(check.maybeBegin(1, REGION_CHECK_INTERVAL_MS)).toBeUndefined();
  expect(check.maybeBegin(0, REGION_CHECK_INTERVAL_MS)).toBe(assumed);
});

test("only a reply with a correction is passed on", () => {
  const onCorrection = vi.fn();
  const check = new RegionCheck(assumed, onCorrection);
  const correction = { bootstrapped: { regions: ["apac"] } } as const;
  check.onReply({});
  check.onReply(correction);
  expect(onCorrection.mock.calls).toEqual([[correction]]);
});

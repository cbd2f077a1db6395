// What an edge says about itself, and how often.

import { expect, test } from "vitest";
import { EdgeReporter, kindOfCall, REPORT_CALLS_EVERY_MS } from "../../../../worker/shards/rpc/edge-reporter.ts";

const bootstrapped = { regions: ["weur"], leadsFromFirst: true } as const;

function reporter(region?: "oc") {
  return new EdgeReporter({ region, bootstrapped, onMisplaced: () => undefined });
}

test("the first call has a report with itself, and later reports have the calls since", () => {
  const reports = reporter("oc");
  reports.begin("write");
  expect(reports.maybeReport(0)).toEqual({ calls: { oc: { write: { calls: 1, timed: 0, ms: 0 } } }, bootstrapped });
  reports.end("write", 7);
  reports.begin("strong_read");
  expect(reports.maybeReport(REPORT_CALLS_EVERY_MS - 1)).toBeUndefined();
  reports.end("strong_read", 3);
  const calls = { write: { calls: 0, timed: 1, ms: 7 }, strong_read: { calls: 1, timed: 1, ms: 3 } };
  expect(reports.maybeReport(REPORT_CALLS_EVERY_MS)).toMatchObject({ calls: { oc: calls } });
});

test("an edge that does not know its region says so", () => {
  const reports = reporter();
  reports.begin("write");
  expect(reports.maybeReport(0)?.calls).toHaveProperty("unknown");
});

test("a batch with a change is a write, and parts of a value are not counted", () => {
  const get = { kind: "get" };
  expect(kindOfCall("batch", { level: "eventual", operations: [get] }, false)).toBe("weak_read");
  expect(kindOfCall("batch", { level: "eventual", operations: [get, { kind: "put" }] }, false)).toBe("write");
  expect(kindOfCall("read", { level: "strong" }, false)).toBe("strong_read");
  expect(kindOfCall("read", { level: "strong" }, true)).toBe("weak_read");
  expect(kindOfCall("fill", {}, false)).toBe("strong_read");
  expect(kindOfCall("part", {}, false)).toBeUndefined();
});

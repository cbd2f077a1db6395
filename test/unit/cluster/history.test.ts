// The history judges failover runs. So these tests show that it detects lost writes, stale reads and gaps.

import { expect, test } from "vitest";
import type { ClientOperation } from "../../../verification/checkers/client-operation.ts";
import { History } from "../../chaos/failover/history.ts";

/** The counters that are not 0 after the writes of 1 and 2, and this read a second later. */
function brokenBy(read: Partial<ClientOperation>): Record<string, number> {
  const history = new History(1);
  const done = { client: "writer", key: "key", level: "strong", outcome: "ok" } as const;
  for (const at of [1, 2])
    history.record({ ...done, op: "write", value: `${at}`, call_ns: 2 * at, return_ns: 2 * at + 1 });
  history.record({ ...done, client: "reader", op: "read", call_ns: 1e9, return_ns: 2e9, ...read });
  history.judge();
  return Object.fromEntries(Object.entries(history.broken).filter(([, count]) => count > 0));
}

test("correct reads count as nothing", () => {
  expect(brokenBy({ result: "2" })).toEqual({});
  expect(brokenBy({ result: "1", level: "eventual" })).toEqual({});
});

test("a strong read below what was acknowledged counts as stale, and the last one as a lost write", () => {
  expect(brokenBy({ result: "1" })).toEqual({ staleStrongReads: 1, acknowledgedLost: 1 });
});

test("a stale bounded read counts apart from the strong ones", () => {
  expect(brokenBy({ result: "1", level: "bounded", bound_ms: 100 })).toEqual({ staleLowerReads: 1 });
});

test("a value that was never written counts as invented", () => {
  expect(brokenBy({ result: "3", level: "eventual" })).toEqual({ inventedReads: 1 });
});

test("the longest gap reaches from the last success before the window to the first one in it", () => {
  const history = new History(1);
  for (const atMs of [100, 110, 300, 310, 320]) history.succeed(0, "write", atMs);
  expect(history.longestGap(0, "write", 150, 330)).toBe(190);
});

test("gaps before the window and after its end do not count", () => {
  const history = new History(1);
  for (const atMs of [0, 500, 510, 520, 530, 900]) history.succeed(0, "write", atMs);
  expect(history.longestGap(0, "write", 505, 535)).toBe(10);
});

test("a series that never succeeds again has a gap up to the end of the window", () => {
  const history = new History(2);
  history.succeed(1, "eventual", 40);
  expect(history.longestGap(1, "eventual", 50, 1_000)).toBe(960);
  expect(history.longestGap(0, "eventual", 50, 1_000)).toBe(950);
});

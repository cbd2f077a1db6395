// The judge on histories that are known to be good or bad, checker by checker.

import { describe, expect, test } from "vitest";
import { type ClientOperation, HistoryError } from "../../../verification/checkers/client-operation.ts";
import { judge } from "../../../verification/checkers/judge.ts";
import { read, remove, swap, write } from "./histories.ts";

type Named = readonly [string, readonly ClientOperation[]];

const other = { client: 2 };
const lower = (level: "bounded" | "eventual", bound_ms?: number) => ({ level, bound_ms });

function checkersThatObject(history: readonly ClientOperation[]): readonly string[] {
  return [...new Set(judge(history).violations.map(({ checker }) => checker))];
}

describe("a good history", () => {
  test.each<Named>([
    ["a write and the read that sees it", [write(0, 1, "a", { result: "created" }), read(2, 3, "a")]],
    ["an open write that nobody saw", [write(0, 1, "a"), write(2, undefined, "b"), read(5, 6, "a")]],
    [
      "an open write that took effect late",
      [write(0, 1, "a"), write(2, undefined, "b"), read(5, 6, "a"), read(7, 8, "b")],
    ],
    ["an open deletion that took effect", [write(0, 1, "a"), remove(2, undefined), read(5, 6, "a"), read(7, 8, null)]],
    ["an open swap that took effect", [write(0, 1, "a"), swap(2, undefined, "a", "b"), read(7, 8, "b")]],
    ["a swap of nothing for something", [swap(0, 1, null, "a", { result: "swapped" }), read(2, 3, "a")]],
    [
      "a swap that met something else",
      [write(0, 1, "a"), swap(2, 3, "z", "b", { outcome: "fail", result: "mismatch" }), read(4, 5, "a")],
    ],
    [
      "a refused write that did nothing",
      [write(0, 1, "a", { outcome: "fail", result: "unavailable" }), read(2, 3, null)],
    ],
    [
      "an eventual read of the past",
      [write(0, 1, "a"), write(2, 3, "b"), read(90, 91, "a", { ...other, ...lower("eventual") })],
    ],
    [
      "a bounded read within its bound",
      [write(0, 1, "a"), write(50, 60, "b"), read(150, 151, "a", { ...other, ...lower("bounded", 100) })],
    ],
  ])("has no violation: %s", (_, history) => {
    expect(judge(history)).toMatchObject({ isGood: true, violations: [], undecided: [] });
  });

  test("contains at least one operation", () => {
    expect(judge([]).isGood).toBe(false);
  });

  test("may have hundreds of writes on one key whose outcome and value no read has shown", () => {
    const history = Array.from({ length: 400 }, (_, n) => [
      write(n * 10, n * 10 + 5, `v${n}`, { result: n === 0 ? "created" : "replaced" }),
      write(n * 10 + 1, undefined, `open${n}`),
      read(n * 10 + 6, n * 10 + 9, `v${n}`),
    ]).flat();
    expect(judge(history).isGood).toBe(true);
  });

  test("may have as many reads of nothing as it has deletions with an unknown outcome, but not one more", () => {
    const history = (misses: number) => [
      ...Array.from({ length: 30 }, (_, n) => remove(n, undefined)),
      ...Array.from({ length: misses }, (_, n) => [
        write(100 + n * 10, 101 + n * 10, `v${n}`),
        read(102 + n * 10, 103 + n * 10, null),
      ]).flat(),
    ];
    expect(judge(history(30)).isGood).toBe(true);
    expect(checkersThatObject(history(31))).toContain("linearizability");
  });
});

describe("a bad history", () => {
  test.each<readonly [string, string, readonly ClientOperation[]]>([
    ["linearizability", "a stale strong read", [write(0, 1, "a"), write(2, 3, "b"), read(4, 5, "a"), read(6, 7, "b")]],
    [
      "linearizability",
      "two swaps of one value",
      [write(0, 1, "a"), swap(2, 9, "a", "b"), swap(2, 9, "a", "c", other)],
    ],
    [
      "linearizability",
      "a swap that failed although the value was there",
      [write(0, 1, "a"), swap(2, 3, "a", "b", { outcome: "fail", result: "mismatch" })],
    ],
    [
      "linearizability",
      "a swap that found nothing although something was there",
      [write(0, 1, "a"), swap(2, 3, "z", "b", { outcome: "fail", result: "absent" })],
    ],
    [
      "linearizability",
      "a write that says it created what was there",
      [write(0, 1, "a"), write(2, 3, "b", { result: "created" })],
    ],
    [
      "linearizability",
      "a deletion that found nothing where something was",
      [write(0, 1, "a"), remove(2, 3, { result: "absent" })],
    ],
    [
      "no acknowledged write lost",
      "the last read misses a write",
      [write(0, 1, "a"), write(2, 3, "b"), read(4, 5, "a")],
    ],
    ["no acknowledged write lost", "the last read finds nothing", [write(0, 1, "a"), read(4, 5, null)]],
    ["no acknowledged write lost", "a deletion is undone", [write(0, 1, "a"), remove(2, 3), read(4, 5, "a")]],
    ["values come from writes", "a value that nobody wrote", [read(0, 1, "a", lower("eventual"))]],
    [
      "values come from writes",
      "a value whose write was refused",
      [write(0, 1, "a", { outcome: "fail", result: "unavailable" }), read(2, 3, "a", lower("eventual"))],
    ],
    [
      "values come from writes",
      "a value that is seen before it is sent",
      [read(0, 1, "a", lower("eventual")), write(2, 3, "a")],
    ],
    [
      "values come from writes",
      "a value with two versions",
      [write(0, 1, "a", { version: 1 }), read(2, 3, "a", { ...lower("eventual"), version: 2 })],
    ],
    ["monotonic reads", "a client misses its own write", [write(0, 1, "a"), write(2, 3, "b"), read(4, 5, "a")]],
    [
      "monotonic reads",
      "a client sees what its own deletion removed",
      [write(0, 1, "a"), remove(2, 3), read(4, 5, "a")],
    ],
    [
      "monotonic reads",
      "a client goes back behind what it saw",
      [write(0, 1, "a", other), write(2, 3, "b", other), read(4, 5, "b", lower("eventual")), read(6, 7, "a")],
    ],
    [
      "monotonic reads",
      "a client goes back between two writes that overlapped",
      [
        write(0, 9, "a", { ...other, version: 1 }),
        write(0, 9, "b", { client: 3, version: 2 }),
        read(10, 11, "b", { version: 2 }),
        read(12, 13, "a", { version: 1 }),
      ],
    ],
    [
      "staleness bound",
      "a bounded read is staler than asked",
      [write(0, 1, "a"), write(2, 3, "b"), read(150, 151, "a", { ...other, ...lower("bounded", 100) })],
    ],
    [
      "log positions",
      "a write from before a strong read",
      [read(0, 1, null, { shard: 0, index: 7 }), write(2, 3, "a", { shard: 0, index: 6 })],
    ],
    [
      "log positions",
      "a strong read from before the write that it shows",
      [
        write(0, 1, "a", { key: "other", shard: 0, index: 6 }),
        write(2, 3, "b", { shard: 0, index: 7 }),
        read(4, 5, "b", { shard: 0, index: 6 }),
      ],
    ],
    ["the level that was asked for", "a strong read answered by a follower", [read(0, 1, null, { met: "eventual" })]],
  ])("breaks %s: %s", (checker, _, history) => {
    expect(checkersThatObject(history)).toContain(checker);
    expect(judge(history).isGood).toBe(false);
  });

  test("includes a read replica's stale value, but not its lag in other keys", () => {
    const atReadReplica = { shard: 0, replica: 100, index: 6 };
    const lagging = [write(0, 1, "a", { shard: 0, index: 6 }), write(2, 3, "b", { key: "other", shard: 0, index: 7 })];
    expect(checkersThatObject([...lagging, read(4, 5, "a", atReadReplica)])).toEqual([]);
    const stale = [write(0, 1, "a", { shard: 0, index: 6 }), write(2, 3, "b", { shard: 0, index: 7 })];
    expect(checkersThatObject([...stale, read(4, 5, "a", atReadReplica)])).toContain("linearizability");
  });

  test("does not include a quorum read from before entries that leave its key unchanged", () => {
    const at = (index: number) => ({ shard: 0, index });
    const earlier = [
      write(0, 1, "x", { key: "other", ...at(5) }),
      // The reply to a retry names a later index than the write's entry.
      write(2, 3, "a", at(7)),
      swap(4, 5, "z", "b", { outcome: "fail", result: "mismatch", ...at(8) }),
    ];
    expect(checkersThatObject([...earlier, read(6, 7, "a", at(6))])).toEqual([]);
  });

  test("is reported with the operations that prove it", () => {
    const [found] = judge([write(0, 1, "a"), write(2, 3, "b"), read(4, 5, "a")]).violations;
    expect(found?.evidence.join("\n")).toContain("write k b");
    expect(found?.evidence.join("\n")).toContain("read k: ok a");
  });

  test("is also one whose search took too many steps", () => {
    const history = [...Array.from({ length: 30 }, (_, n) => write(0, 100, `v${n}`)), read(200, 201, null)];
    expect(judge(history, 1_000)).toMatchObject({ isGood: false, undecided: ["k"] });
  });

  test("cannot be judged if a value is written twice", () => {
    expect(() => judge([write(0, 1, "a"), write(2, 3, "a")])).toThrow(HistoryError);
  });
});

test("a client owes nothing to its own write that has not returned yet", () => {
  const during = [write(0, 1, "a"), write(2, 9, "b", { version: 2 }), read(3, 4, "a", { version: 1 })];
  expect(checkersThatObject(during)).toEqual([]);
});

test("versions show that a bounded read is stale where the writes overlapped", () => {
  const writes = [write(0, 3, "a", { version: 1 }), write(1, 2, "b", { ...other, version: 2 })];
  const bounded = (boundMs: number) => read(100, 101, "a", { client: 3, ...lower("bounded", boundMs), version: 1 });
  expect(checkersThatObject([...writes, bounded(10)])).toEqual(["staleness bound"]);
  expect(checkersThatObject([...writes, bounded(200)])).toEqual([]);
});

test("a deletion explains a missing value only if it was called before the read returned", () => {
  const missing = [write(0, 1, "a"), read(100, 101, null, { ...other, ...lower("bounded", 10) })];
  expect(checkersThatObject([...missing, remove(102, 103)])).toEqual(["staleness bound"]);
  expect(checkersThatObject([...missing, remove(100, 103)])).toEqual([]);
});

test("a weaker read may show a running write that a later strong read does not show yet", () => {
  const seenBy = (reader: Partial<ClientOperation>) =>
    checkersThatObject([write(0, 1, "a"), write(2, 9, "b"), read(3, 4, "b", reader), read(5, 6, "a", { client: 3 })]);
  expect(seenBy({ ...other, ...lower("eventual") })).toEqual([]);
  expect(seenBy(other)).toEqual(["linearizability"]);
});

test("keys are judged apart", () => {
  const history = [write(0, 1, "a"), write(2, 3, "b"), read(4, 5, "a"), read(4, 5, null, { key: "other" })];
  expect(
    judge(history)
      .violations.map(({ message }) => message)
      .join(),
  ).not.toContain("other");
});

test("a key whose last write no strong read followed is named", () => {
  expect(judge([read(0, 1, null), write(2, 3, "a")]).notReadBack).toEqual(["k"]);
  expect(judge([write(2, 3, "a"), read(4, 5, "a")]).notReadBack).toEqual([]);
});

// Each way in which money can appear or vanish is found. What concurrency explains is accepted.

import { expect, test } from "vitest";
import { checkBank, type Statement, type Transfer } from "../../../verification/checkers/transactions/bank.ts";

/** Moves 3 of a's 10 to b, between 10 and 20 ms. */
const TRANSFER: Transfer = { client: 0, callMs: 10, returnMs: 20, outcome: "ok", from: "a", to: "b", amount: 3 };

function sees(callMs: number, balances: Readonly<Record<string, number>>, version?: number): Statement {
  const accounts = Object.entries(balances).map(([name, balance]) => [name, { balance, version: version ?? balance }]);
  return { client: 1, callMs, returnMs: callMs + 0.5, outcome: "ok", accounts: Object.fromEntries(accounts) };
}

function judged(statements: readonly Statement[], transfers = [TRANSFER]) {
  return checkBank({ accounts: ["a", "b"], openingBalance: 10, transfers, statements });
}

test.each<[string, string, Statement[], Partial<Transfer>?]>([
  ["half of a transfer in a transaction", "the sum is 17", [sees(15, { a: 7, b: 10 })]],
  [
    "half of a transfer in single reads",
    "the sum is 17",
    [sees(11, { a: 7 }), sees(12, { b: 10 }), sees(13, { a: 7 }), sees(14, { b: 10 })],
  ],
  ["a lost transfer", "a has 10", [sees(30, { a: 10, b: 10 })]],
  ["a stale single read", "b has 10", [sees(30, { b: 10 })]],
  ["a transfer that was applied twice", "a has 4", [sees(30, { a: 4, b: 16 })]],
  ["a transfer before its call", "a has 7", [sees(1, { a: 7, b: 13 })]],
  ["a failed transfer that was applied", "a has 7", [sees(30, { a: 7, b: 13 })], { outcome: "fail" }],
  ["an overdraft", "a has -1", [sees(30, { a: -1, b: 21 })], { amount: 11 }],
  ["a balance that is no number", "a has NaN", [sees(30, { a: Number.NaN })]],
])("finds %s", (_, message, statements, changed = {}) => {
  expect(judged(statements, [{ ...TRANSFER, ...changed }]).violations[0]?.message).toContain(message);
});

test("a transfer may fall between single reads, and only reads that held together are added up", () => {
  const reads = [{ a: 10 }, { a: 10 }, { b: 13 }, { a: 7 }, { b: 13 }, { a: 7 }, { a: 7, b: 13 }] as Record<
    string,
    number
  >[];
  expect(judged(reads.map((balances, at) => sees(11 + at, balances)))).toEqual({
    violations: [],
    sums: { ofTransactions: 1, ofSingleReads: 1 },
  });
});

test("a balance that has changed and come back did not hold in between", () => {
  const reads = [sees(11, { a: 10 }, 1), sees(12, { b: 13 }), sees(13, { b: 13 }), sees(14, { a: 10 }, 3)];
  expect(judged(reads, [TRANSFER, { ...TRANSFER, from: "b", to: "a" }]).violations).toEqual([]);
});

test("a transfer with an unknown outcome may take effect late", () => {
  const unknown = { ...TRANSFER, outcome: "unknown", returnMs: Number.POSITIVE_INFINITY } as const;
  expect(judged([sees(30, { a: 10, b: 10 }), sees(40, { a: 7, b: 13 })], [unknown]).violations).toEqual([]);
});

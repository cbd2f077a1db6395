// Each anomaly is found under its name, and the checker agrees with a search through all serial orders.

import fc from "fast-check";
import { expect, test } from "vitest";
import {
  checkStrictSerializability,
  type ListTransaction,
} from "../../../verification/checkers/transactions/strict-serializability.ts";
import { scaled } from "../../support/effort.ts";

/** `x=ab` reads the list a, b from x. `x+c` appends c. Without times, all transactions are concurrent. */
function tx(steps: string, more: Partial<ListTransaction> = {}): ListTransaction {
  const of = (sign: string) => steps.split(" ").filter((step) => step[1] === sign);
  const reads = Object.fromEntries(of("=").map((step) => [step[0], [...step.slice(2)]]));
  const appends = Object.fromEntries(of("+").map((step) => [step[0], step.slice(2)]));
  return { client: 0, callMs: 0, returnMs: 100, outcome: "ok", reads, appends, ...more };
}

const at = (callMs: number) => ({ callMs, returnMs: callMs + 0.5 });
const UNKNOWN = { outcome: "unknown", returnMs: Number.POSITIVE_INFINITY } as const;

function namesIn(history: readonly ListTransaction[], weak?: readonly ListTransaction[]): readonly unknown[] {
  return checkStrictSerializability(history, weak).map(({ message }) => message.split(":")[0]);
}

test.each<[string, string, ListTransaction[]]>([
  ["writes in opposite orders", "G0", [tx("x+a y+a"), tx("x+b y+b"), tx("x=ab y=ba")]],
  ["a read of an aborted write", "G1a", [tx("x+a", { outcome: "fail" }), tx("x=a")]],
  ["transactions that read each other", "G1c", [tx("x+a y=b"), tx("y+b x=a")]],
  ["read skew", "G-single", [tx("x+a y+a"), tx("x=a y=")]],
  ["a lost update", "G-single", [tx("x= x+a"), tx("x= x+b"), tx("x=ab")]],
  ["half of a transaction with an unknown outcome", "G-single", [tx("x+a y+a", UNKNOWN), tx("x=a y=")]],
  ["write skew", "G2", [tx("x= y+a"), tx("y= x+b")]],
  ["a long fork", "G2", [tx("x+a"), tx("y+b"), tx("x=a y="), tx("x= y=b")]],
  ["a lost write", "G-single-realtime", [tx("x+a", at(1)), tx("y=", at(2)), tx("x=", at(3))]],
  ["single reads that see half", "G-single-realtime", [tx("x+a y+a"), tx("x=a", at(1)), tx("y=", at(2))]],
  ["writes against real time", "G0-realtime", [tx("x+a", at(1)), tx("x+b", at(2)), tx("x=ba")]],
  ["a read before the write's call", "G1c-realtime", [tx("x=a", at(1)), tx("x+a", at(2))]],
  ["a retry that commits twice", "duplicate write", [tx("x+a"), tx("x=aa")]],
  ["a retry that reads its first attempt", "future read", [tx("x=a x+a")]],
  ["an element from nowhere", "garbage read", [tx("x=a")]],
  ["two histories of one key", "incompatible order", [tx("x+a"), tx("x+b"), tx("x=a"), tx("x=b")]],
])("finds %s as %s", (_, name, history) => {
  expect(namesIn(history)).toEqual([name]);
});

test("a transaction with an unknown outcome may take effect late, or never", () => {
  expect(namesIn([tx("x+a", UNKNOWN), tx("x+b", UNKNOWN), tx("x=", at(200)), tx("x=a", at(300))])).toEqual([]);
});

test("a weak read may be old, but shows neither half of a transaction nor an aborted one", () => {
  const history = [tx("x+a y+a z+a", at(1)), tx("x+b", { outcome: "fail" })];
  expect(namesIn(history, [tx("x= y=", at(2)), tx("x=a y=a")])).toEqual([]);
  expect(namesIn(history, [tx("x=a y=")])).toEqual(["fractured read"]);
  expect(namesIn(history, [tx("x=ab")])).toEqual(["G1a"]);
});

test("a long history does not overflow the stack", () => {
  expect(namesIn(Array.from({ length: 20_000 }, (_, ms) => tx("x=", at(ms))))).toEqual([]);
});

function hasSerialOrder(rest: readonly ListTransaction[], state: Readonly<Record<string, string>> = {}): boolean {
  if (rest.length === 0) return true;
  return rest.some((next) => {
    if (rest.some(({ returnMs }) => returnMs < next.callMs)) return false;
    if (Object.entries(next.reads).some(([key, list]) => list.join("") !== (state[key] ?? ""))) return false;
    const appended = Object.entries(next.appends).map(([key, element]) => [key, (state[key] ?? "") + element]);
    return hasSerialOrder(
      rest.filter((other) => other !== next),
      { ...state, ...Object.fromEntries(appended) },
    );
  });
}

test("finds an anomaly exactly if no serial order explains the history", () => {
  const keys = fc.subarray(["x", "y"]);
  const plan = fc.record({ reads: keys, appends: keys, lag: fc.nat(1), callMs: fc.nat(6), forMs: fc.nat(8) });
  const verdicts = new Set<boolean>();
  const agrees = fc.property(fc.array(plan, { minLength: 2, maxLength: 5 }), (plans) => {
    const history = plans.map(({ reads, appends, lag, callMs, forMs }, number) => {
      const before = plans.slice(0, Math.max(0, number - lag));
      const listOf = (key: string) => before.map((one, its) => (one.appends.includes(key) ? its : "")).join("");
      const steps = [...reads.map((key) => `${key}=${listOf(key)}`), ...appends.map((key) => `${key}+${number}`)];
      return tx(steps.join(" "), { callMs, returnMs: callMs + forMs });
    });
    const isGood = hasSerialOrder(history);
    verdicts.add(isGood);
    return isGood === (namesIn(history).length === 0);
  });
  fc.assert(agrees, { numRuns: scaled(2_000) });
  expect(verdicts.size).toBe(2);
});

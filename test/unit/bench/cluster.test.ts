// The pure parts of `npm run bench -- cluster`. The command itself needs programs that the tests do not have.

import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { figuresOf, leaderAt, longestPauseMs, type Observation, verdictsOf } from "../../../bench/cluster/figures.ts";
import { PAGE, withRecordedCluster } from "../../../bench/cluster/pages.ts";
import { assertInstalled } from "../../../bench/cluster/programs.ts";
import { byStore, placementProblem, type Store } from "../../../bench/cluster/stores.ts";
import type { ClientOperation } from "../../../verification/checkers/client-operation.ts";

const ns = (ms: number) => ms * 1e6;

/** A write that is acknowledged at `atMs`. Its value is that time. */
function write(atMs: number, rest: Partial<ClientOperation> = {}): ClientOperation {
  const times = { call_ns: ns(atMs - 10), return_ns: ns(atMs) };
  return { client: 0, op: "write", key: "k", value: String(atMs), level: "strong", outcome: "ok", ...times, ...rest };
}

function read(atMs: number, result: string | null): ClientOperation {
  return write(atMs, { op: "read", value: undefined, result });
}

/** A kill after one second, in a run of 21 seconds. */
function observed(...history: ClientOperation[]): Observation {
  return { history, killedNs: ns(1_000), endedNs: ns(21_000) };
}

/** Acknowledged writes, one in every 100 ms from `fromMs` to `toMs`. */
function writes(fromMs: number, toMs: number): ClientOperation[] {
  return Array.from({ length: (toMs - fromMs) / 100 + 1 }, (_, at) => write(fromMs + 100 * at));
}

it("measures a pause from the last write before the kill, and ignores earlier pauses", () => {
  expect(longestPauseMs(observed(write(20), write(950), ...writes(1_500, 21_000)))).toBe(550);
});

it("does not let a reply that was on its way, a read or a failed write end the pause", () => {
  const others = [write(1_010), read(5_000, "1010"), write(6_000, { outcome: "fail" })];
  expect(longestPauseMs(observed(write(950), ...others, ...writes(20_000, 21_000)))).toBe(18_990);
});

it("counts a pause that lasts until the end", () => {
  expect(longestPauseMs(observed(...writes(900, 2_000)))).toBe(19_000);
});

it("takes the leader from the last write that was acknowledged before the kill", () => {
  const history = [write(100, { replica: 0 }), write(900, { replica: 2 }), write(1_500, { replica: 1 })];
  expect(leaderAt(history, ns(1_000))).toBe(2);
});

it("accepts a kill only if the voters are placed as the title says, and it hits the leader", () => {
  const problem = (store: Store, processes: number[], leader = 0) => placementProblem(store, { processes, leader }, 0);
  expect([problem("apart", [0, 1, 2]), problem("together", [0, 0, 0], 2), problem("plain", [0])]).toEqual([
    undefined,
    undefined,
    undefined,
  ]);
  expect(problem("apart", [0, 1, 1])).toContain("are in processes 0,1,1");
  expect(problem("together", [0, 1, 2])).toContain("are in processes 0,1,2");
  expect(problem("apart", [0, 1, 2], 1)).toContain("process 1 takes the writes");
  expect(problem("plain", [2])).toContain("process 2 takes the writes");
});

const QUICK = observed(write(900), ...writes(2_000, 21_000), read(22_000, "21000"));
const SLOW = observed(write(900), write(21_000), read(22_000, "21000"));

/** The ids of the missed targets. `repeated`: kills of the plain object whose pauses do not count. */
function missed(apart: Observation, ...repeated: Observation[]): string[] {
  const figures = byStore((store) =>
    store === "apart" ? figuresOf([apart], [apart]) : figuresOf([SLOW], [SLOW, ...(store === "plain" ? repeated : [])]),
  );
  return verdictsOf(figures).flatMap(({ id, state }) => (state === "met" || state === "measured" ? [] : [id]));
}

it("requires Halo's pause to be much shorter than that of one object", () => {
  expect([missed(QUICK), missed(SLOW)]).toEqual([[], ["ratio"]]);
});

it("fails for a lost write, a stale read and a key that was not read back, also in a repeated kill", () => {
  expect(missed(QUICK, observed(write(900), read(22_000, null)))).toEqual(["lost", "problems"]);
  expect(missed(QUICK, observed(write(800), write(900), read(950, "800"), read(990, "900")))).toEqual(["problems"]);
  expect(missed(QUICK, observed(write(900)))).toEqual(["problems"]);
});

it("names every missing program, and says how to get it", () => {
  expect(() => assertInstalled(() => "1.0")).not.toThrow();
  expect(() => assertInstalled(() => undefined)).toThrow(/weed: .*conda-forge.*npm: /s);
  expect(() => assertInstalled((program) => (program === "npm" ? undefined : "4.18"))).toThrow(/PATH:\n {2}npm: /);
});

it("has the recorded figures in the documentation", () => {
  const text = readFileSync(PAGE, "utf8");
  expect(text).toBe(withRecordedCluster(text));
  // A run that has lost a write, or whose history is wrong, is a bug to fix, and no figure to publish.
  expect(text.match(/\| 0 \| yes \|$/gm)).toHaveLength(3);
});

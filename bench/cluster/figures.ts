// Pure. Turns the histories of the kills into pauses, counts and verdicts.

import { judgementProblems } from "../../test/chaos/report.ts";
import { checkAcknowledgedWrites } from "../../verification/checkers/acknowledged-writes.ts";
import type { ClientOperation } from "../../verification/checkers/client-operation.ts";
import { judge as judgeHistory } from "../../verification/checkers/judge.ts";
import { KeyTimeline } from "../../verification/checkers/key-timeline.ts";
import type { Violation } from "../../verification/checkers/violation.ts";
import { median, ratioSpread, spread, sum } from "../harness/statistics.ts";
import { figure, found, judge, target, type Verdict } from "../harness/targets.ts";
import { STORES, type Store, TITLES } from "./stores.ts";

/** What the clients of one store saw around one kill. The times are on the clock of the history. */
export interface Observation {
  readonly history: readonly ClientOperation[];
  readonly killedNs: number;
  /** When the clients were told to stop. */
  readonly endedNs: number;
}

export interface StoreFigures {
  /** The longest pause of writes after each kill that hit the intended objects. */
  readonly pauses_ms: readonly number[];
  /** The median time of a write before the kills. */
  readonly write_ms: number;
  readonly operations: number;
  readonly acknowledged_writes: number;
  /** The number of keys whose last read misses an acknowledged write. */
  readonly lost_writes: number;
  /** What is wrong with the histories. The list is empty if they are linearizable and every key was read back. */
  readonly problems: readonly string[];
  readonly violations: readonly Violation[];
}

export type Figures = Readonly<Record<Store, StoreFigures>>;

const NS_PER_MS = 1e6;

export function acknowledgedWrites(history: readonly ClientOperation[]): ClientOperation[] {
  return history.filter(({ op, outcome }) => op === "write" && outcome === "ok");
}

/**
 * Returns the longest time without an acknowledged write, between the last acknowledgement before the kill and the end.
 * Measuring only up to the first acknowledgement after the kill would be wrong: that reply may already have been on its
 * way, and a store may pause a second time.
 */
export function longestPauseMs({ history, killedNs, endedNs }: Observation): number {
  const times = acknowledgedWrites(history).map(({ return_ns = 0 }) => return_ns);
  const before = times.filter((ns) => ns <= killedNs);
  const after = times.filter((ns) => ns > killedNs && ns < endedNs).sort((one, other) => one - other);
  const starts = [before.length === 0 ? killedNs : Math.max(...before), ...after];
  return Math.round(Math.max(...starts.map((ns, at) => (after[at] ?? endedNs) - ns)) / NS_PER_MS);
}

/** Returns the replica that acknowledged the last write before `timeNs`. The plain object counts as replica 0. */
export function leaderAt(history: readonly ClientOperation[], timeNs: number): number {
  return acknowledgedWrites(history).findLast(({ return_ns = 0 }) => return_ns <= timeNs)?.replica ?? 0;
}

/**
 * Computes the figures of one store. The pauses come only from the kills in `timed`. All other figures come from `all`,
 * because a wrong history counts even if the pause of its kill does not.
 */
export function figuresOf(timed: readonly Observation[], all: readonly Observation[]): StoreFigures {
  const judgements = all.map(({ history }) => judgeHistory(history));
  const writeTimes = all.flatMap(({ history, killedNs }) =>
    acknowledgedWrites(history).flatMap(({ call_ns, return_ns = 0 }) =>
      return_ns <= killedNs ? (return_ns - call_ns) / NS_PER_MS : [],
    ),
  );
  return {
    pauses_ms: timed.map(longestPauseMs),
    write_ms: Math.round(median(writeTimes)),
    operations: sum(all.map(({ history }) => history.length)),
    acknowledged_writes: sum(all.map(({ history }) => acknowledgedWrites(history).length)),
    lost_writes: sum(all.map(({ history }) => lostWrites(history))),
    problems: judgements.flatMap((judgement) => [
      ...judgementProblems(judgement),
      ...(judgement.notReadBack.length === 0 ? [] : [`not read back: ${judgement.notReadBack.join(", ")}`]),
    ]),
    violations: judgements.flatMap(({ violations }) => violations),
  };
}

function lostWrites(history: readonly ClientOperation[]): number {
  const byKey = [...Map.groupBy(history, ({ key }) => key)];
  return byKey.flatMap(([key, ofKey]) => checkAcknowledgedWrites(new KeyTimeline(key, ofKey))).length;
}

const TARGETS = [
  ...STORES.map((store) => figure(store, `${TITLES[store]}: median pause of writes`, "ms")),
  target("ratio", "pause, replicas in three processes ÷ one object", { most: 0.25 }),
  target("lost", "lost acknowledged writes, all stores", { most: 0 }, ""),
  target("problems", "problems in the histories, all stores", { most: 0 }, ""),
];

export function verdictsOf(figures: Figures): Verdict[] {
  return judge(TARGETS, {
    ...Object.fromEntries(STORES.map((store) => [store, { value: spread(figures[store].pauses_ms) }])),
    ratio: { value: ratioSpread(figures.apart.pauses_ms, figures.plain.pauses_ms) },
    lost: found(sum(STORES.map((store) => figures[store].lost_writes))),
    problems: found(sum(STORES.map((store) => figures[store].problems.length))),
  });
}

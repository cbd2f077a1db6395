// What the clients of a failover or resharding run observed. It yields gaps (the longest time without a success),
// and a history for the checkers in verification/checkers/.

import type { ClientOperation } from "../../../verification/checkers/client-operation.ts";
import { judge } from "../../../verification/checkers/judge.ts";

export type Level = "strong" | "bounded" | "eventual";
export type Series = "write" | Level;

export const LOWER_LEVELS = ["bounded", "eventual"] as const satisfies readonly Level[];
const SERIES = ["write", "strong", ...LOWER_LEVELS] as const satisfies readonly Series[];

/** The most broken promises that are described. Further ones are only counted. */
const TOLD_MAX = 20;

/** The counter for the violations of each checker. Any other checker counts as `unexpected`. */
const COUNTER_OF: Readonly<Record<string, keyof BrokenPromises>> = {
  linearizability: "staleStrongReads",
  "monotonic reads": "staleStrongReads",
  "staleness bound": "staleLowerReads",
  "values come from writes": "inventedReads",
  "no acknowledged write lost": "acknowledgedLost",
};

/** The current time, as the history records it. */
export function nowNs(): number {
  return Math.round(performance.now() * 1e6);
}

export interface WriteWait {
  readonly sentMs: number;
  readonly ackedMs: number;
}

export interface BrokenPromises {
  /** Keys whose writes and strong reads are not linearizable. */
  staleStrongReads: number;
  /** Bounded reads that returned an older value than their level allows. */
  staleLowerReads: number;
  /** Reads that returned a value that was never written. */
  inventedReads: number;
  /** Bounded and eventual reads that failed while a majority was running. */
  lowerReadErrors: number;
  /** Acknowledged writes that the final check did not find. */
  acknowledgedLost: number;
  /** Writes that were acknowledged while no majority was running. */
  acknowledgedByMinority: number;
  /** Replies that no failure explains, such as status 4xx. */
  unexpected: number;
}

export class History {
  readonly broken: BrokenPromises = {
    staleStrongReads: 0,
    staleLowerReads: 0,
    inventedReads: 0,
    lowerReadErrors: 0,
    acknowledgedLost: 0,
    acknowledgedByMinority: 0,
    unexpected: 0,
  };
  /** Descriptions of the first broken promises. */
  readonly told: string[] = [];
  /** Refused and failed requests by series and reason, including expected ones. */
  readonly refusals = new Map<string, number>();
  /** For each acknowledged write: the times of its first attempt and of its acknowledgement. */
  readonly writeWaits: WriteWait[] = [];
  readonly #operations: ClientOperation[] = [];
  /** For each shard, the times of success of each series, ascending. */
  readonly #successes: ReadonlyMap<Series, number[]>[];

  constructor(shards: number) {
    this.#successes = Array.from({ length: shards }, () => new Map(SERIES.map((series) => [series, []])));
  }

  get shards(): number {
    return this.#successes.length;
  }

  succeed(shard: number, series: Series, atMs: number): void {
    this.#times(shard, series).push(atMs);
  }

  noteWait(sentMs: number, ackedMs: number): void {
    this.writeWaits.push({ sentMs, ackedMs });
  }

  refuse(series: Series, reason: string): void {
    const name = `${series}: ${reason}`;
    this.refusals.set(name, (this.refusals.get(name) ?? 0) + 1);
  }

  /** Counts a broken promise, and keeps the description if it is among the first TOLD_MAX. */
  report(promise: keyof BrokenPromises, description: string): void {
    this.broken[promise] += 1;
    if (this.told.length < TOLD_MAX) this.told.push(`${promise}: ${description}`);
  }

  record(operation: ClientOperation): void {
    this.#operations.push(operation);
  }

  /** Runs the checkers on the recorded operations, and counts their violations. Call it once, after the final reads. */
  judge(): void {
    const { violations, undecided } = judge(this.#operations);
    for (const { checker, message, evidence } of violations) {
      this.report(COUNTER_OF[checker] ?? "unexpected", [message, ...evidence].join("\n    "));
    }
    for (const key of undecided) this.report("unexpected", `the history of ${key} is too long to be judged`);
  }

  /** Returns how many operations of the series have succeeded in the shard. */
  count(shard: number, series: Series): number {
    return this.#times(shard, series).length;
  }

  /** Returns the time at which the series last succeeded in the shard, or -Infinity before the first success. */
  lastSuccess(shard: number, series: Series): number {
    return this.#times(shard, series).at(-1) ?? Number.NEGATIVE_INFINITY;
  }

  /**
   * Returns the longest time without a success that overlaps the window. It may begin before `fromMs`, with the last
   * success before the window. If nothing succeeded later, it ends at `toMs`.
   */
  longestGap(shard: number, series: Series, fromMs: number, toMs: number): number {
    const times = this.#times(shard, series);
    let longest = 0;
    let next = toMs;
    for (let at = times.length - 1; at >= 0; at -= 1) {
      const time = times[at] ?? 0;
      if (time >= toMs) continue;
      longest = Math.max(longest, next - time);
      next = time;
      if (time < fromMs) return longest;
    }
    return Math.max(longest, next - fromMs);
  }

  #times(shard: number, series: Series): number[] {
    const times = this.#successes[shard]?.get(series);
    if (times === undefined) throw new RangeError(`no shard ${shard} in a run of ${this.shards}`);
    return times;
  }
}

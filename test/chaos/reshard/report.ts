// Pure. The figures of a resharding run, as text and as the object that `--json` writes, and whether all promises held.

import type { History, WriteWait } from "../failover/history.ts";

export interface ShapeChange {
  readonly title: string;
  readonly movedSlots: number;
  /** The smallest number of slots that must move to give the changed shard its share. */
  readonly idealSlots: number;
  /** Keys of the data set and of the load in the moved slots. */
  readonly movedKeys: number;
  /** The average number of keys in `idealSlots` slots. */
  readonly idealKeys: number;
  readonly seconds: number;
}

/** The kill of a machine during the first change. Times are on the history's clock. */
export interface Interruption {
  readonly pendingSlots: number;
  readonly killedMs: number;
  /** The time at which every shard had accepted a write again. */
  readonly resumedMs: number;
}

export interface ReshardRun {
  readonly history: History;
  readonly changes: readonly ShapeChange[];
  readonly interruption: Interruption;
  readonly records: number;
  /** The number of records that `GET /v1/count` returned at the end. */
  readonly recordsCounted: number;
  readonly shardsAtEnd: number;
  readonly writes: number;
  readonly seconds: number;
}

export interface ReshardFigures {
  readonly moved_keys: number;
  readonly ideal_keys: number;
  /** Requests that were refused, and reads that returned an older value than their level allows. */
  readonly errors: number;
  /** Acknowledged writes, of the load or of the data set, that were missing at the end. */
  readonly acknowledged_lost: number;
  /** The longest wait of a write for its acknowledgement while slots moved and all machines were up. */
  readonly longest_write_pause_ms: number;
  /** The longest wait of a write while the killed machine's shards had no leader. */
  readonly longest_failover_wait_ms: number;
  readonly changes: readonly {
    readonly change: string;
    readonly moved_slots: number;
    readonly ideal_slots: number;
    readonly moved_keys: number;
    readonly ideal_keys: number;
    readonly seconds: number;
  }[];
  /** The number of slots that still had to move when the machine was killed. */
  readonly pending_at_kill: number;
  readonly shards: number;
  readonly records: number;
  readonly records_counted: number;
  readonly writes: number;
  readonly seconds: number;
}

/**
 * The greatest values that a busy machine can explain. A plan may move more slots than the ideal, because it also moves
 * slots of shards above the load bound.
 */
export const LIMITS = { movedToIdeal: 1.25, writePauseMs: 5_000 } as const;

export function reshardFigures(run: ReshardRun): ReshardFigures {
  const { history, interruption } = run;
  const { broken } = history;
  const { acknowledgedLost, ...unmet } = broken;
  const refusals = [...history.refusals.values()].reduce((sum, count) => sum + count, 0);
  // `refusals` already includes the failed reads below `strong` and the unexpected replies, so they are subtracted
  // here.
  const wrong = Object.values(unmet).reduce((sum, count) => sum + count, 0) - unmet.lowerReadErrors - unmet.unexpected;
  const isDuring = ({ sentMs, ackedMs }: WriteWait) =>
    sentMs < interruption.resumedMs && ackedMs > interruption.killedMs;
  const longest = (waits: readonly WriteWait[]) =>
    Math.round(waits.reduce((most, { sentMs, ackedMs }) => Math.max(most, ackedMs - sentMs), 0));
  const sum = (of: (change: ShapeChange) => number) => run.changes.reduce((total, change) => total + of(change), 0);
  return {
    moved_keys: sum(({ movedKeys }) => movedKeys),
    ideal_keys: Math.round(sum(({ idealKeys }) => idealKeys)),
    errors: refusals + wrong,
    acknowledged_lost: acknowledgedLost,
    longest_write_pause_ms: longest(history.writeWaits.filter((wait) => !isDuring(wait))),
    longest_failover_wait_ms: longest(history.writeWaits.filter(isDuring)),
    changes: run.changes.map((change) => ({
      change: change.title,
      moved_slots: change.movedSlots,
      ideal_slots: change.idealSlots,
      moved_keys: change.movedKeys,
      ideal_keys: Math.round(change.idealKeys),
      seconds: Math.round(change.seconds),
    })),
    pending_at_kill: interruption.pendingSlots,
    shards: run.shardsAtEnd,
    records: run.records,
    records_counted: run.recordsCounted,
    writes: run.writes,
    seconds: Math.round(run.seconds),
  };
}

/** Returns the promises that did not hold, or nothing if all did. */
export function reshardFaults(figures: ReshardFigures): readonly string[] {
  const faults: string[] = [];
  if (figures.errors !== 0) faults.push(`${figures.errors} reads or writes failed`);
  if (figures.acknowledged_lost !== 0) faults.push(`${figures.acknowledged_lost} acknowledged writes lost`);
  if (figures.pending_at_kill === 0) faults.push("the machine was killed when nothing was to move any more");
  if (figures.records_counted !== figures.records) {
    faults.push(`${figures.records_counted} records are counted, ${figures.records} were stored`);
  }
  // Compares numbers of slots, because the number of keys in a slot is random.
  for (const { change, moved_slots, ideal_slots } of figures.changes) {
    if (moved_slots > ideal_slots * LIMITS.movedToIdeal) {
      faults.push(`${change}: ${moved_slots} slots moved, ${ideal_slots} would do`);
    }
  }
  if (figures.longest_write_pause_ms > LIMITS.writePauseMs) {
    faults.push(`a write waited ${figures.longest_write_pause_ms} ms, the limit is ${LIMITS.writePauseMs} ms`);
  }
  return faults;
}

export function reshardSummary(figures: ReshardFigures): string {
  const row = (cells: readonly string[]) =>
    cells.map((cell, at) => (at === 0 ? cell.padEnd(18) : cell.padStart(12))).join("");
  const changes = figures.changes.map(({ change, moved_slots, moved_keys, ideal_keys, seconds }) =>
    row([change, String(moved_slots), String(moved_keys), String(ideal_keys), `${seconds} s`]),
  );
  return [
    row(["change", "slots moved", "keys moved", "ideal", "took"]),
    ...changes,
    "",
    `  keys moved                 ${figures.moved_keys}, ideal ${figures.ideal_keys}`,
    `  longest write pause        ${figures.longest_write_pause_ms} ms while slots moved`,
    `  killed in the middle       with ${figures.pending_at_kill} slots to move; the longest write waited ${figures.longest_failover_wait_ms} ms`,
    `  errors                     ${figures.errors}`,
    `  acknowledged writes lost   ${figures.acknowledged_lost} of ${figures.writes} and of ${figures.records} records, ${figures.records_counted} counted`,
  ].join("\n");
}

// Pure. Says when a log entry was written, also after it is compacted. It keeps a few samples, in memory only.

import { isIntact, type LogEntry } from "../../raft/log/entry.ts";
import { decodeBatch } from "../../store/batch-codec.ts";

const SAMPLES_MAX = 100;

export class WriteTimes {
  readonly #everyMs: number;
  /** In the order in which they were stored. */
  #samples: readonly { readonly index: number; readonly stampMs: number }[] = [];
  #sampledMs = Number.NEGATIVE_INFINITY;

  /** `everyMs`: the shortest time between two samples. */
  constructor(everyMs: number) {
    this.#everyMs = everyMs;
  }

  noteStored(entry: LogEntry, nowMs: number): void {
    const stampMs = nowMs - this.#sampledMs < this.#everyMs ? undefined : stampOf(entry);
    if (stampMs === undefined) return;
    this.#sampledMs = nowMs;
    this.#samples = [...this.#samples, { index: entry.index, stampMs }].slice(-SAMPLES_MAX);
  }

  /** The earliest time, on its leader's clock, at which the entry at `index` can have been written. 0: unknown. */
  earliestMs(index: number, entry: LogEntry | undefined): number {
    return (entry && stampOf(entry)) ?? this.#samples.findLast((sample) => sample.index <= index)?.stampMs ?? 0;
  }
}

function stampOf(entry: LogEntry): number | undefined {
  return entry.kind === "batch" && isIntact(entry) ? decodeBatch(entry.data).stampMs : undefined;
}

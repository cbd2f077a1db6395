// What a replica measures besides its counters: histograms and slow requests. Runs on every platform. The
// platform's clock stands still while code runs. So a reply from memory takes 0 ms here, and only waiting is measured.

import { Histogram, type HistogramReading } from "../../../common/telemetry/histogram.ts";
import { SlowLog } from "../../../common/telemetry/slow-log.ts";

/** Bounds for the time that a commit takes: from a write on a single machine up to an election. */
export const COMMIT_BOUNDS_MS: readonly number[] = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 2_000, 5_000];
/** Bounds for the number of mutations in a batch. */
export const BATCH_BOUNDS: readonly number[] = [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1_024];

export class ReplicaTelemetry {
  readonly startedMs: number;
  /** Milliseconds from the proposal of a batch until this replica has applied it. */
  readonly commitMs = new Histogram(COMMIT_BOUNDS_MS);
  readonly batchSize = new Histogram(BATCH_BOUNDS);
  readonly slowLog: SlowLog;
  #lastQuorumAckMs = Number.NEGATIVE_INFINITY;

  constructor(nowMs: number, slowMs = Number.POSITIVE_INFINITY) {
    this.startedMs = nowMs;
    this.slowLog = new SlowLog(slowMs);
  }

  get histograms(): Readonly<Record<string, HistogramReading>> {
    return { commit_ms: this.commitMs.reading, batch_size: this.batchSize.reading };
  }

  /**
   * Whether `quorumAckMs` is later than at the last call. A majority has then acknowledged a newer message, which
   * extends the leader's lease.
   */
  maybeRenewed(quorumAckMs: number): boolean {
    const isRenewed = quorumAckMs > this.#lastQuorumAckMs;
    if (isRenewed) this.#lastQuorumAckMs = quorumAckMs;
    return isRenewed;
  }
}

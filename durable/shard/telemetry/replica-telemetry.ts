// What a replica measures: counters, histograms and slow requests. Runs on every platform. The
// platform's clock stands still while code runs. So a reply from memory takes 0 ms here, and only waiting is measured.

import { isAnonymousNamespace } from "../../../common/keys/anonymous-namespace.ts";
import { chargedNamespaceOf } from "../../../common/keys/keyspace.ts";
import { Histogram, type HistogramReading } from "../../../common/telemetry/histogram.ts";
import { SlowLog } from "../../../common/telemetry/slow-log.ts";
import type { Outcome } from "../../store/model/outcomes.ts";
import type { BatchReply, PurgeReply, WriteReply } from "../../wire/protocol.ts";

/** Bounds for the time that a commit takes: from a write on a single machine up to an election. */
const COMMIT_BOUNDS_MS: readonly number[] = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 2_000, 5_000];
/** Bounds for the number of mutations in a batch. */
const BATCH_BOUNDS: readonly number[] = [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1_024];

const NO_COUNTS = {
  mutations: 0,
  /** Number of clients' writes that this replica has committed as the leader. */
  writes: 0,
  batches: 0,
  /** Number of calls of any kind. The platform bills each of them. */
  requests: 0,
  reads: 0,
  reads_hit: 0,
  reads_missed: 0,
  /** Number of reads that edges answered from their near caches, as far as edges have reported them. */
  reads_in_isolate: 0,
  reads_in_data_centre: 0,
  /** Number of reads and fills for which relays have called. Each key of a batch counts. */
  reads_relayed: 0,
  /** Number of calls that edges made for clients. The Workers got at least as many requests. */
  client_requests: 0,
  requests_shed: 0,
  /** Number of writes that were refused for lack of space, or at the daily quota. A repeated attempt counts again. */
  writes_refused: 0,
  purges: 0,
  lease_renewals: 0,
  snapshot_parts_sent: 0,
  elections: 0,
  checkpoints: 0,
  snapshots_sent: 0,
  snapshots_installed: 0,
  /** Number of received parts of snapshots whose checksum did not match. */
  parts_damaged: 0,
  /**
   * Number of members' states that this leader has compared with its own. `divergences`: number of states that
   * differed. `rebuilds`: number of members that were told to rebuild their state.
   */
  states_compared: 0,
  divergences: 0,
  rebuilds: 0,
  rows_reclaimed: 0,
  rows_evicted: 0,
  slots_given: 0,
  slots_taken: 0,
  migrations_aborted: 0,
};

type Counter = keyof typeof NO_COUNTS;

export class ReplicaTelemetry {
  readonly startedMs: number;
  /** Milliseconds from the proposal of a batch until this replica has applied it. */
  readonly commitMs = new Histogram(COMMIT_BOUNDS_MS);
  readonly batchSize = new Histogram(BATCH_BOUNDS);
  readonly slowLog: SlowLog;
  #lastQuorumAckMs = Number.NEGATIVE_INFINITY;
  readonly #counters = { ...NO_COUNTS };

  constructor(nowMs: number, slowMs = Number.POSITIVE_INFINITY) {
    this.startedMs = nowMs;
    this.slowLog = new SlowLog(slowMs);
  }

  count(counter: Counter, by = 1): void {
    this.#counters[counter] += by;
  }

  /**
   * Counts the writes that `reply` refuses. `key` is given for a single write. Two refusals do not count, because they
   * are no outage: a caller has used up its own share of purges or fill leases, which frees itself, or visitors have
   * flooded an anonymous namespace.
   */
  countRefused(reply: BatchReply | PurgeReply | WriteReply, key?: string): void {
    if (reply.status === "full") {
      const isOutage = reply.isTable ? key !== undefined : !isAnonymousNamespace(chargedNamespaceOf(key ?? ""));
      if (isOutage) this.count("writes_refused");
    }
    if ("outcome" in reply && refusesNamespace(reply.outcome)) this.count("writes_refused");
    if (!("items" in reply)) return;
    for (const item of reply.items) {
      if (item.kind === "full" || (item.kind === "outcome" && refusesNamespace(item.outcome)))
        this.count("writes_refused");
    }
  }

  get counters(): Readonly<Record<Counter, number>> {
    return this.#counters;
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

/** Whether the store has refused a new namespace because the shard or the caller has too many. */
function refusesNamespace(outcome: Outcome): boolean {
  const { kind } = outcome.kind === "transaction_failed" ? outcome.outcome : outcome;
  return kind === "table_full";
}

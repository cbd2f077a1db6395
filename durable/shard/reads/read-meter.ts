// Counts reads for eviction, hot keys, hit ratios and metrics. Platform-free.

import { type HitCounts, HitTable } from "../../wire/hit-counts.ts";
import type { PeerMessage } from "../../wire/peer-message.ts";
import type { Services } from "../mechanisms/services.ts";
import type { KeyUses } from "./key-uses.ts";

type ReadMeterDeps = Services<"store" | "eviction" | "hotKeys" | "hits" | "telemetry" | "isReadReplica"> & {
  readonly uses: KeyUses;
};

export class ReadMeter {
  readonly #deps: ReadMeterDeps;
  readonly #unsent = new HitTable();
  #unsentRelayed = 0;

  constructor(deps: ReadMeterDeps) {
    this.#deps = deps;
  }

  /**
   * Counts a lookup of the key, which makes it less likely to be evicted, and may make it hot. The lookup of a relay
   * stands for `relayedReads` reads.
   */
  noteLookup(key: string, isStored: boolean, nowMs: number, relayedReads?: number): void {
    const { eviction, hotKeys, store, uses } = this.#deps;
    eviction.noteRead(key, isStored, store.usage.keys);
    uses.forward(key, 1);
    for (let reads = relayedReads ?? 1; reads > 0; reads--) hotKeys.noteRead(key, nowMs);
    if (relayedReads !== undefined) this.noteRelayed(relayedReads);
  }

  /**
   * Counts reads that a relay has served. A read replica passes the count on, because the metrics cover only voters.
   */
  noteRelayed(reads: number): void {
    if (this.#deps.isReadReplica) this.#unsentRelayed += reads;
    else this.#deps.telemetry.count("reads_relayed", reads);
  }

  /**
   * Counts a strong read or fill as a hit or miss, unless `isHit` is undefined. Edges report the results of all other
   * reads (hit-counts.ts).
   */
  noteResult(key: string, isHit: boolean | undefined, nowMs: number): void {
    if (isHit === undefined) return;
    const { hits, telemetry } = this.#deps;
    hits.note(key, isHit, nowMs);
    telemetry.count(isHit ? "reads_hit" : "reads_missed");
  }

  /** Counts reads that edges have reported. A read replica passes them on, because the metrics cover only voters. */
  noteReported(reported: readonly HitCounts[], nowMs: number): void {
    const { hits, isReadReplica, telemetry } = this.#deps;
    if (isReadReplica) {
      this.#unsent.add(reported);
      return;
    }
    hits.add(reported, nowMs);
    for (const counts of reported) {
      telemetry.count("reads_hit", counts.hits);
      telemetry.count("reads_missed", counts.reads - counts.hits);
      telemetry.count("reads_in_isolate", counts.isolateReads);
      telemetry.count("reads_in_data_centre", counts.dataCentreReads);
    }
  }

  outgoing(message: PeerMessage): PeerMessage {
    const [hitCounts, relayedReads] = [this.#unsent.take(), this.#unsentRelayed];
    this.#unsentRelayed = 0;
    const counted = hitCounts === undefined ? message : { ...message, hitCounts };
    return relayedReads === 0 ? counted : { ...counted, relayedReads };
  }

  /** Counts a quorum read. The read barrier counts all other reads. */
  noteQuorumRead(): void {
    this.#deps.telemetry.count("reads");
  }
}

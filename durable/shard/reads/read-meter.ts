// Counts reads for eviction, hot keys, hit ratios and metrics. Platform-free.

import type { Services } from "../mechanisms/services.ts";
import type { KeyUses } from "./key-uses.ts";

type ReadMeterDeps = Services<"store" | "eviction" | "hotKeys" | "hits" | "telemetry"> & { readonly uses: KeyUses };

export class ReadMeter {
  readonly #deps: ReadMeterDeps;

  constructor(deps: ReadMeterDeps) {
    this.#deps = deps;
  }

  /** Counts a lookup of the key, which makes it less likely to be evicted, and may make it hot. */
  noteLookup(key: string, isStored: boolean, nowMs: number): void {
    const { eviction, hotKeys, store, uses } = this.#deps;
    eviction.noteRead(key, isStored, store.usage.keys);
    uses.forward(key, 1);
    hotKeys.noteRead(key, nowMs);
  }

  /** Counts a hit or a miss for the key's namespace. */
  noteResult(key: string, isHit: boolean, nowMs: number): void {
    this.#deps.hits.note(key, isHit, nowMs);
  }

  /** Like `noteResult`, and also counts it in the replica's metrics. */
  noteReply(key: string, isHit: boolean, nowMs: number): void {
    const { telemetry } = this.#deps;
    this.noteResult(key, isHit, nowMs);
    telemetry.count(isHit ? "reads_hit" : "reads_missed");
  }

  /** Counts a quorum read. The read barrier counts all other reads. */
  noteQuorumRead(): void {
    this.#deps.telemetry.count("reads");
  }
}

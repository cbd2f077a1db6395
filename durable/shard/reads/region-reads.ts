// Decides whether a distant region reads a shard often enough to get a read replica. Edges name their region in reads
// that a distant replica answers; each replica counts the reads that it gets. Platform-free.

import { regionsIn } from "../../../routing/regions/jurisdiction.ts";
import type { Region } from "../../../routing/regions/region.ts";
import { readReplicaPlacedIn } from "../../../routing/topology/read-replicas.ts";
import { memberId } from "../../../routing/topology/replica-name.ts";
import { DEFAULT_TREE_LIMITS } from "../../persistence/lsm/tree.ts";
import type { Options, Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";

/** Time over which reads are counted. */
export const EARNING_MS = 10 * 60_000;

/** Number of reads within EARNING_MS that earn a read replica for a small shard: one every twenty seconds. */
export const READS_MIN = 30;

/**
 * A region needs one read for this many bytes of the shard to earn a read replica. A new read replica copies the shard,
 * which costs a row for each page ($1 a million). So the copy costs about 0.001 cents for each read that has earned it,
 * 20 times the read itself.
 */
const BYTES_PER_READ = 10 * DEFAULT_TREE_LIMITS.pageBytes;

interface Count {
  reads: number;
  /** End of the time over which `reads` are counted. A region that has earned its read replica keeps it until then. */
  untilMs: number;
}

type RegionReadsDeps = Options<"settings"> & Ports<"ownership"> & Services<"driver" | "store">;

export class RegionReads {
  readonly #deps: RegionReadsDeps;
  readonly #counts = new Map<Region, Count>();

  constructor(deps: RegionReadsDeps) {
    this.#deps = deps;
  }

  /** Counts a read of a region. Returns whether its edges should ask the region's read replica from now on. */
  note(region: Region, nowMs: number): boolean {
    const { driver, options, ports, store } = this.#deps;
    const allowed = options.settings?.HALO_READ_REPLICAS ?? [];
    if (allowed !== "auto") return allowed.includes(region);
    if (!regionsIn(options.settings?.HALO_JURISDICTION).includes(region)) return false;
    // An edge that has just started does not know that its region has a read replica, so the leader tells it at once.
    if (driver.replication.shipper.isSubscribed(memberId(readReplicaPlacedIn(region, ports.ownership.epoch))))
      return true;
    let count = this.#counts.get(region);
    if (count === undefined || nowMs >= count.untilMs) {
      count = { reads: 0, untilMs: nowMs + EARNING_MS };
      this.#counts.set(region, count);
    }
    count.reads += 1;
    return count.reads >= Math.max(READS_MIN, store.usage.bytes / BYTES_PER_READ);
  }
}

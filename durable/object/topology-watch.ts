// How a replica learns of a newer topology. Edges and other replicas send their epoch with each call. The replica also
// asks the Directory on its own if it has no leader, or if another member does not know it. If the reply to a request
// does not depend on the newer topology, the Directory is asked in the background. At most one call to the Directory
// runs at a time. While the Directory does not answer, the replica keeps serving its old topology, until a peer sends
// it a newer one.
//
// The replica stores a new topology before using it, so that it never falls back to an older one after a restart.
// Otherwise a removed replica would serve its old data to edges with an equally old topology. Platform-free.

import { inTime } from "../../common/time/in-time.ts";
import type { ReplicaTimers } from "../../common/time/port.ts";
import { parseReplicaName } from "../../routing/topology/replica-name.ts";
import { mayTakeFromPeer } from "../../routing/topology/restoration.ts";
import type { Topology } from "../../routing/topology/topology.ts";
import { tryWrite } from "../persistence/port/storage-limit.ts";
import type { Ownership } from "../shard/host/ownership.ts";

/**
 * Minimum time between two calls of `suspect` that ask the Directory. A replica without a leader suspects its topology
 * with each request.
 */
export const SUSPECT_INTERVAL_MS = 10_000;

/** How long to wait for the Directory. The wait is short, because a request may depend on the answer. */
export const READ_DEADLINE_MS = 2_000;

/** Minimum time between two messages that give other replicas this replica's newer topology. */
export const TELL_INTERVAL_MS = 1_000;

export interface TopologyWatchOptions {
  readonly ownership: Ownership;
  /** Reads the document from the Directory. Rejects if the Directory does not answer. */
  readonly read: () => Promise<Topology>;
  readonly store: (topology: Topology) => void;
  /** Called after a newer topology has been installed. */
  readonly onInstalled: () => void;
  /** Called if a refresh fails that no caller waits for. */
  readonly onError: (error: unknown) => void;
  readonly timers: ReplicaTimers;
}

export class TopologyWatch {
  readonly #options: TopologyWatchOptions;
  #refreshing: Promise<void> | undefined;
  /** Whether the last read has ended at its deadline. */
  #isDirectorySilent = false;
  #lastSuspicionMs = Number.NEGATIVE_INFINITY;
  #lastToldMs = Number.NEGATIVE_INFINITY;

  constructor(options: TopologyWatchOptions) {
    this.#options = options;
  }

  get epoch(): number {
    return this.#options.ownership.epoch;
  }

  /**
   * Called with the epoch that a caller uses. Resolves once this replica has that epoch or a later one, or the
   * Directory could not provide it.
   */
  async heard(epoch: number): Promise<void> {
    if (epoch > this.epoch) await this.refresh();
    // Refreshes a second time, because the first `refresh` may have joined a call that was already under way. That call
    // may have returned a topology older than `epoch`.
    if (epoch > this.epoch) await this.refresh();
  }

  /**
   * Called with the epoch of an edge's request. Returns the epoch for which the request should wait. While the
   * Directory hangs, it returns the replica's current epoch, because each request would otherwise wait for a whole
   * deadline.
   */
  heardFromEdge(epoch: number): number {
    if (epoch <= this.epoch || !this.#isDirectorySilent) return epoch;
    this.#refreshInBackground();
    return this.epoch;
  }

  /**
   * Called with the epoch that another replica has sent. If that replica has the older topology, `tell` sends it the
   * current one. If this replica has the older one, it asks the Directory.
   */
  heardFromPeer(epoch: number, tell: () => void): void {
    if (epoch === this.epoch) return;
    if (epoch > this.epoch) {
      this.#refreshInBackground();
      return;
    }
    const nowMs = this.#options.timers.now();
    if (nowMs - this.#lastToldMs < TELL_INTERVAL_MS) return;
    this.#lastToldMs = nowMs;
    tell();
  }

  /**
   * Asks the Directory for a newer topology, at most every SUSPECT_INTERVAL_MS. Called when there are signs that this
   * replica's topology is outdated.
   */
  suspect(): void {
    const nowMs = this.#options.timers.now();
    if (nowMs - this.#lastSuspicionMs < SUSPECT_INTERVAL_MS) return;
    this.#lastSuspicionMs = nowMs;
    this.#refreshInBackground();
  }

  /**
   * Refreshes without waiting. If the storage fails, the replica keeps its old topology, and the health check reports
   * the failing writes.
   */
  #refreshInBackground(): void {
    this.refresh().catch(this.#options.onError);
  }

  /** Reads the topology from the Directory. Resolves even if the Directory does not answer. */
  refresh(): Promise<void> {
    this.#refreshing ??= this.#read().finally(() => {
      this.#refreshing = undefined;
    });
    return this.#refreshing;
  }

  async #read(): Promise<void> {
    const { read, timers } = this.#options;
    const found = await inTime(read(), READ_DEADLINE_MS, timers, (error) =>
      error === undefined ? "silent" : "failed",
    );
    this.#isDirectorySilent = found === "silent";
    if (typeof found === "object") this.take(found);
  }

  /** Like `take`, for a topology that another replica has sent. `name` is this replica's name. */
  takeFromPeer(topology: Topology, name: string): void {
    const replica = parseReplicaName(name);
    if (replica && mayTakeFromPeer(this.#options.ownership.view.topology, topology, replica)) this.take(topology);
  }

  /** Installs the topology if it is newer than the current one, and can be stored. */
  take(topology: Topology): void {
    const { ownership, store, onInstalled } = this.#options;
    if (!ownership.view.isReplacedBy(topology.epoch)) return;
    if (tryWrite(() => store(topology)) !== undefined) return;
    ownership.install(topology);
    onInstalled();
  }
}

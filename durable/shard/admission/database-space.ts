// Whether the shard's databases are full, whatever the storage budget counts. Platform-free.
//
//   full ──▶ refuse writes that add data ──▶ checkpoint, cut the log, merge ──▶ still full? evict a fifth, and repeat
//
// A follower reports a full database to its leader, which then acts as if its own were full (like etcd's NOSPACE
// alarm). Eviction reaches a follower through the log. So a follower without space for the log deletes its data, and
// starts over.
//
// A container's volume can fill before the budget does. So a replica begins the same work a little earlier, and refuses
// only evictable values meanwhile. Otherwise a flood of fills would make kept writes fail.

import { databaseBytesMaxOf } from "../../../common/keys/budget.ts";
import { ACCOUNT_REASON } from "../../../common/plan-limits.ts";
import { DamagedStorageError } from "../../persistence/port/damage.ts";
import { tryWrite } from "../../persistence/port/storage-limit.ts";
import { LIMIT_REASONS, limitReason } from "../../wire/limit-refusal.ts";
import type { PeerMessage } from "../../wire/peer-message.ts";
import type { ShardReplicaOptions, ShardReplicaPorts } from "../host/replica-options.ts";
import type { KeptData } from "./kept-data.ts";

/** Share of the data that one round of eviction keeps. */
const KEPT_SHARE = 4 / 5;
/** The least data for which a full database evicts. With less, the freed space would not be worth the lost values. */
const EVICTED_BYTES_MIN = 1024 * 1024;
/** The share of a container's volume that evictable values may fill. Their eviction needs the rest, for its merges. */
const VOLUME_CACHE_SHARE = 0.75;
/** How long a follower's report counts. So a follower that has stopped answering does not block writes. */
const REPORT_MS = 10_000;

interface DatabaseSpaceDeps {
  readonly options: Pick<ShardReplicaOptions, "storage">;
  readonly ports: Pick<ShardReplicaPorts, "isDiskFull" | "storage" | "timers" | "volumeShare">;
}

/** What a follower with a full database has told its leader. */
interface Report {
  readonly evictToBytes: number;
  readonly isAccountFull: boolean;
  readonly untilMs: number;
}

export class DatabaseSpace {
  readonly #ports: DatabaseSpaceDeps["ports"];
  readonly #bytesMax: number;
  readonly #kept: Pick<KeptData, "evictableBytes">;
  /** Index of the checkpoint with which the database was last found below its limit. */
  #notFullAtIndex: number | undefined;
  #evictToBytes = Number.POSITIVE_INFINITY;
  readonly #reports = new Map<string, Report>();

  constructor({ options, ports }: DatabaseSpaceDeps, kept: KeptData) {
    this.#ports = ports;
    this.#kept = kept;
    this.#bytesMax = options.storage?.databaseBytesMax ?? databaseBytesMaxOf("paid");
  }

  /** Whether this replica's own database is full. */
  isFullHere(): boolean {
    const { isDiskFull, storage, timers } = this.#ports;
    if (storage.reserve?.isReleased === true) {
      storage.reserve.restore(timers.now(), storage.logBytesAfter(storage.checkpointIndex));
    }
    const isFull = storage.reserve?.isReleased === true || isDiskFull?.() === true || this.isAtLimit();
    if (!isFull && !this.#mustShrinkCache) this.#evictToBytes = Number.POSITIVE_INFINITY;
    return isFull;
  }

  /** Whether the rest of the container's volume is for kept data. */
  get isFullForCache(): boolean {
    return (this.#ports.volumeShare?.() ?? 0) >= VOLUME_CACHE_SHARE;
  }

  /** Whether checkpoints and merges must free what they can, and eviction the rest. */
  needsCleanUp(): boolean {
    return this.isFullHere() || this.#mustShrinkCache;
  }

  get #mustShrinkCache(): boolean {
    return this.isFullForCache && this.#kept.evictableBytes >= EVICTED_BYTES_MIN;
  }

  /** Whether the database of this replica or of a follower is full. */
  isFull(): boolean {
    return this.isFullHere() || this.#reported().length > 0;
  }

  /** What a refused caller is told while `isFull()` is true. A larger volume does not raise the limit of a database. */
  get reason(): string {
    if (this.#reported().some(({ isAccountFull }) => isAccountFull)) return ACCOUNT_REASON;
    return this.isAtLimit() ? LIMIT_REASONS.full : limitReason("full", this.#ports);
  }

  /**
   * The size, as the budget counts it, to which eviction must reduce the values. Infinite if no database needs
   * eviction.
   */
  get evictToBytes(): number {
    return Math.min(this.#evictToBytes, ...this.#reported().map(({ evictToBytes }) => evictToBytes));
  }

  /** Called when checkpoints and merges have freed what they can, and the database is still full with `bytes` of values. */
  cleanedUp(bytes: number): void {
    // Evicts nothing while data is quarantined, because the storage deletes that data first when it needs space.
    if (this.#ports.storage.quarantined !== undefined) return;
    if (bytes >= EVICTED_BYTES_MIN && bytes <= this.#evictToBytes) this.#evictToBytes = bytes * KEPT_SHARE;
  }

  /** Whether this replica, which is read-only, has freed what it can and lacks the entry at `commitIndex`. */
  isStuckBefore(commitIndex: number): boolean {
    return Number.isFinite(this.#evictToBytes) && commitIndex > this.#ports.storage.lastIndex;
  }

  /**
   * Ends the instance, so that the next one deletes its data without a quarantine. Call it within a turn, and only if
   * this replica lacks a committed entry. A majority of other replicas then has that entry and all earlier ones, so
   * nothing is lost.
   */
  startOver(): void {
    const { storage } = this.#ports;
    if (storage.reserve?.isReleased !== true || storage.lastIndex === 0) return;
    if (tryWrite(() => storage.markDamaged(false)) !== undefined) return;
    throw new DamagedStorageError("the database has no space to catch up, so the replica deletes its data first");
  }

  outgoing(message: PeerMessage): PeerMessage {
    if (message.kind !== "append_reply" || !this.isFullHere()) return message;
    return { ...message, evictToBytes: this.#evictToBytes, isAccountFull: this.#ports.storage.reserve?.isAccountFull };
  }

  incoming({ kind, from, evictToBytes, isAccountFull = false }: PeerMessage): void {
    if (kind !== "append_reply") return;
    if (evictToBytes === undefined) this.#reports.delete(from);
    else this.#reports.set(from, { evictToBytes, isAccountFull, untilMs: this.#ports.timers.now() + REPORT_MS });
  }

  #reported(): readonly Report[] {
    if (this.#reports.size === 0) return [];
    const nowMs = this.#ports.timers.now();
    return [...this.#reports.values()].filter(({ untilMs }) => untilMs > nowMs);
  }

  /**
   * Whether the database has the size at which Halo stops by itself. Checks the size once per checkpoint while it is below
   * the limit. In between, it grows by a few megabytes.
   */
  isAtLimit(): boolean {
    const { storage } = this.#ports;
    if (this.#notFullAtIndex === storage.checkpointIndex) return false;
    if ((storage.storedBytes ?? 0) >= this.#bytesMax) return true;
    this.#notFullAtIndex = storage.checkpointIndex;
    return false;
  }
}

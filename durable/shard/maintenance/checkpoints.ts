// Checkpoints, log compaction and snapshots of one replica. Decides when the changes in memory are written, and how much
// log is kept. Sends the whole state to a member that is too far behind. Platform-free.

import { ExpectedError } from "../../../common/expected-error.ts";
import { invariant } from "../../../common/invariant.ts";
import { STORAGE_BYTES_MAX_DEFAULT } from "../../../common/keys/budget.ts";
import { isSystemKey } from "../../../common/keys/keyspace.ts";
import { DEFAULT_TREE_LIMITS } from "../../persistence/lsm/tree.ts";
import { type StorageLimit, tryWrite } from "../../persistence/port/storage-limit.ts";
import { isIntact, type LogEntry } from "../../raft/log/entry.ts";
import { wantsSnapshot } from "../../raft/raft-node.ts";
import { SNAPSHOT_CHUNK_BYTES_TARGET } from "../../store/codec/snapshot-codec.ts";
import { LIMIT_REASONS } from "../../wire/limit-refusal.ts";
import type { SnapshotPart, SnapshotPartReply } from "../../wire/peer-message.ts";
import {
  CHECKPOINT_PAUSE_MS,
  CHECKPOINT_STAGGER,
  DEFAULT_CHECKPOINT_LIMITS,
  dirtyBytesMax,
  FAST_CHECKPOINT_FACTOR,
  MERGE_PAUSE_MS,
  withinBudget,
} from "../host/checkpoint-limits.ts";
import { DIRTY_BYTES_MIN } from "../host/isolate-memory.ts";
import type { PendingWork } from "../host/pending-work.ts";
import type { Options, Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";
import type { StandbySync } from "../standby/standby-sync.ts";
import { CheckpointWriter } from "./checkpoint-writer.ts";
import { SnapshotSender, type SnapshotSenderDeps } from "./snapshot-sender.ts";
import { PARTS_IN_FLIGHT_MAX, SnapshotReceiver } from "./snapshot-stream.ts";

/**
 * How often a change is written while a replica grows to a million values: once by its checkpoint, and then by merges.
 * `npm run bench -- features --only million` counts the rows of such a load.
 */
export const WRITES_PER_CHANGE = 4;
/** Estimated size of a stored change, without its key and value. */
export const CHANGE_BYTES = 30;
/** A blob is written once and deleted once. */
const ROWS_PER_BLOB = 2;
/** Applying this many bytes takes about as long as applying one small entry. */
const REPLAY_BYTES_PER_ENTRY = 4 * 1024;
/**
 * The share of `quiescentEntriesMax` that applies to a replica that has just become quiescent or started. It is lower,
 * because each start is billed for the log rows that it reads.
 */
const NEWLY_QUIESCENT_SHARE = 1 / 3;
/** In a full database, a checkpoint is due as soon as it would free this many bytes of log and of deleted values. */
const FULL_GAIN_BYTES = 256 * 1024;
/** Pause after the storage has refused a checkpoint or a merge. It doubles until a checkpoint is saved. */
const RETRY_MS = { min: 250, max: 8_000 };

type CheckpointsDeps = Options<"checkpoints" | "replica" | "storage"> &
  Ports<"storage" | "timers"> &
  SnapshotSenderDeps &
  Services<"isReadReplica" | "core" | "driver" | "store" | "telemetry" | "admission">;

export class Checkpoints {
  readonly #deps: CheckpointsDeps;
  readonly #limits: ReturnType<typeof withinBudget>;
  readonly #sender: SnapshotSender;
  #receiver: SnapshotReceiver;
  readonly #standby: StandbySync;
  /** Called when a snapshot up to `index` has replaced log and store. */
  readonly #onInstalled: (index: number) => void;
  #isDue = false;
  /**
   * Whether the due checkpoint leaves the log uncompacted. It does so unless it is needed to free memory or space,
   * because read replicas may still need the entries.
   */
  #keepsLog = false;
  /**
   * Whether the log must be compacted when this turn ends. That is the case if a checkpoint was saved in the middle of
   * the turn, where the core's log must not change.
   */
  #isCompactionDue = false;
  /**
   * Size of the unwritten changes at the last time that the replica was within its share of memory. Each checkpoint
   * resets it to 0.
   */
  #fittingBytes = 0;
  #wasQuiescent = false;
  #isMerging = false;
  /** Writes the current checkpoint. Undefined if none is being written, or if a snapshot has replaced its state. */
  #writer: CheckpointWriter | undefined;
  /** Size of the log that the last checkpoint has kept for followers. It does not count towards the next checkpoint. */
  #logBytesKept = 0;
  #retry = { atMs: Number.NEGATIVE_INFINITY, pauseMs: RETRY_MS.min };
  /** Whether a merge has started since the database became full. */
  #hasMergedWhileFull = false;
  /** Whether the running merges are those of a periodic compaction. */
  #isRewriting = false;

  constructor(deps: CheckpointsDeps, standby: StandbySync, onInstalled: (index: number) => void) {
    this.#deps = deps;
    this.#standby = standby;
    const { checkpoints = DEFAULT_CHECKPOINT_LIMITS, storage } = deps.options;
    this.#limits = withinBudget(checkpoints, storage?.storageBytesMax ?? STORAGE_BYTES_MAX_DEFAULT);
    this.#sender = new SnapshotSender(deps, () => this.#mergeLater());
    this.#receiver = new SnapshotReceiver(deps.ports.storage);
    this.#onInstalled = onInstalled;
  }

  /** Estimated number of rows that writing and merging the unwritten changes will cost. */
  get rowsOwed(): number {
    const { dirtyKeys, unwritten, unwrittenRecords } = this.#deps.store;
    const { blobBytes, pageBytes } = DEFAULT_TREE_LIMITS;
    let [blobs, bytes] = [0, dirtyKeys * CHANGE_BYTES];
    for (const { key, value } of unwritten) {
      // The index has a second row for each key of a user.
      if (!isSystemKey(key)) bytes += CHANGE_BYTES + key.length;
      if (value.byteLength >= blobBytes) blobs += 1;
      else bytes += key.length + value.byteLength;
    }
    // An idempotency record stores its key and id twice: in the key of its row, and in the value.
    for (const { key, id, fingerprint } of unwrittenRecords) bytes += 2 * (key.length + id.length) + fingerprint.length;
    return ROWS_PER_BLOB * blobs + (WRITES_PER_CHANGE * bytes) / pageBytes;
  }

  /** Estimated memory of the snapshots that are being sent. */
  get heldBytes(): number {
    return this.#sender.streams * PARTS_IN_FLIGHT_MAX * SNAPSHOT_CHUNK_BYTES_TARGET;
  }

  get pendingWork(): PendingWork {
    return {
      "checkpoints under way": this.#isDue || this.#writer !== undefined ? 1 : 0,
      "checkpoints that are merged": this.#isMerging ? 1 : 0,
      "snapshots that are sent": this.#sender.streams,
    };
  }

  /** Whether a checkpoint is due, is being written, or is being merged with earlier ones. */
  get isUnderWay(): boolean {
    return this.#isDue || this.#isMerging;
  }

  get isRewriting(): boolean {
    return this.#isRewriting;
  }

  get #pointIndex(): number {
    return this.#deps.ports.storage.checkpointState.compaction?.point?.index ?? 0;
  }

  /**
   * Drops the log up to the compaction point of the checkpoint, even if a replica still needs it, and then merges all
   * runs. Call it at the start of a turn.
   */
  rewrite(): void {
    const { core, ports } = this.#deps;
    const { storage } = ports;
    const index = this.#pointIndex;
    if (storage.compactedIndex >= index || this.#isRewriting || this.#isPaused) return;
    // Waits for the snapshots that are being sent. They pin the merge's inputs, so the merge would double the database.
    if (this.#sender.streams > 0) return;
    this.#receiver = new SnapshotReceiver(storage);
    const limit = tryWrite(() => {
      // The stored log of a read replica already begins at its checkpoint.
      if (storage.snapshot.index < index)
        storage.compactLog(core.compactTo(Math.max(index, core.status.firstIndex - 1)));
      storage.beginCompaction();
    });
    this.#logBytesKept = Math.min(this.#logBytesKept, storage.logBytes);
    if (limit !== undefined) return;
    this.#isRewriting = true;
    this.#mergeLater();
  }

  /**
   * Called after each applied entry. Takes a checkpoint at once if the unwritten changes use too much memory. That
   * cannot wait for a timer: after a restart or while a follower catches up, one turn may apply any number of entries,
   * and each may leave megabytes of changes. `isShortOfMemory` says that the replica is above its share of the isolate.
   */
  applied(index: number, isShortOfMemory = false): void {
    const { dirtyBytes } = this.#deps.store;
    if (!isShortOfMemory) this.#fittingBytes = dirtyBytes;
    if (dirtyBytes < Math.min(this.#fittingBytes + DIRTY_BYTES_MIN, dirtyBytesMax(this.#limits))) {
      // A replica that is short of memory but hardly grows writes its checkpoint in slices. A resize lowers the shares
      // of all replicas in an isolate at once. If each wrote its whole checkpoint in one turn, none would answer for
      // seconds.
      if (isShortOfMemory && !this.#isDue && !this.#isPaused) this.#schedule(true);
      return;
    }
    const save = (): void => {
      if (this.#writer !== undefined) this.#finish(this.#writer);
      this.#finish(this.#begin(index));
    };
    // If the storage refuses the checkpoint, a voter carries on, because it applies only what fits into its log.
    // Nothing limits the memory of a read replica, so there the error restarts the replica.
    if (this.#deps.isReadReplica) save();
    else if (this.#isPaused || this.#attempt(save) !== undefined) return;
    // A read replica compacts at once, because its stored log must begin at its checkpoint. That is safe in the middle
    // of a turn, because its compaction does not change the core.
    if (this.#deps.isReadReplica) this.#compactLog();
    else this.#isCompactionDue = true;
  }

  /** Called at the end of a turn. Schedules a checkpoint if one is due. */
  turnEnded(): void {
    const isFull = this.#deps.admission.space.needsCleanUp();
    this.#sender.turnEnded(isFull);
    // A full database tries to compact its log again. The last checkpoint may have kept entries for a follower that has
    // caught up since.
    const hasSpareLog = isFull && !this.#deps.isReadReplica && this.#logBytesKept >= FULL_GAIN_BYTES;
    if (this.#isCompactionDue || hasSpareLog) this.#compactLog();
    if (this.#deps.isReadReplica) this.#dropAppliedLog();
    if (!this.#isPaused) this.#maybeSchedule(isFull);
    if (!isFull) this.#hasMergedWhileFull = false;
    else if (!this.#hasMergedWhileFull) this.#mergeLater();
    else if (!this.isUnderWay && !this.#isPaused) this.#deps.admission.space.cleanedUp(this.#deps.store.usage.bytes);
  }

  get #isPaused(): boolean {
    return this.#deps.ports.timers.now() < this.#retry.atMs;
  }

  /**
   * Runs `write`, and returns the storage limit that stopped it, if any. The storage has then dropped all unfinished
   * work, so the running checkpoint and the incoming snapshot are discarded too.
   */
  #attempt(write: () => void): StorageLimit | undefined {
    const limit = tryWrite(write);
    if (limit === undefined) return undefined;
    const { storage, timers } = this.#deps.ports;
    const { pauseMs } = this.#retry;
    // The database is too full even for the work that frees space, so this asks for values to be evicted.
    if (limit === "full" && this.#hasMergedWhileFull)
      this.#deps.admission.space.cleanedUp(this.#deps.store.usage.bytes);
    this.#writer = undefined;
    this.#isDue = false;
    this.#receiver = new SnapshotReceiver(storage);
    this.#retry = { atMs: timers.now() + pauseMs, pauseMs: Math.min(2 * pauseMs, RETRY_MS.max) };
    return limit;
  }

  /**
   * Drops the log of a read replica from memory. Keeps the entries after a checkpoint that is being
   * written, because the term of that checkpoint's last entry is stored with it.
   */
  #dropAppliedLog(): void {
    const { core } = this.#deps;
    const upTo = this.#writer?.index ?? core.status.appliedIndex;
    if (upTo >= core.status.firstIndex) core.compactTo(upTo);
  }

  #maybeSchedule(isFull: boolean): void {
    if (this.#isDue) return;
    const { core, driver, options, ports, store } = this.#deps;
    const { storage } = ports;
    const limits = this.#limits;
    const { dirtyKeys, dirtyBytes } = store;
    const newLogBytes = storage.logBytes - this.#logBytesKept;
    const stagger = this.#deps.isReadReplica ? 1 : 1 + CHECKPOINT_STAGGER * options.replica;
    // A read replica takes a checkpoint once the leader has compacted the entry after its stored log. After a restart,
    // it continues from what it has stored, and would otherwise need a snapshot of everything.
    const isLeftBehind = driver.replication.receiver.status.senderFirstIndex > storage.lastIndex + 1;
    const isDue =
      (isFull && this.#freesSpace()) ||
      dirtyKeys >= limits.dirtyKeys * stagger ||
      // Also counts the bytes of deleted values. They take little memory, but use storage until the next checkpoint.
      Math.max(dirtyBytes, storage.checkpointState.bytes - store.usage.bytes) >= limits.dirtyBytes ||
      ((newLogBytes >= limits.logBytes || isLeftBehind) && core.status.appliedIndex > storage.checkpointIndex);
    // Each copy stores a compaction point at once, so that it never needs the log before that point again.
    const lacksPoint = (store.compaction?.point?.index ?? 0) > storage.checkpointIndex;
    if (this.#isDueWhileQuiescent() || isDue || lacksPoint) this.#schedule(isDue || this.#deps.isReadReplica);
  }

  /** `isNeeded` is false if the checkpoint only shortens the next start, or stores a compaction point. */
  #schedule(isNeeded: boolean): void {
    this.#isDue = true;
    this.#keepsLog = !isNeeded;
    // Writes the checkpoint in a turn of its own, so that replies do not wait for its flush.
    this.#deps.ports.timers.after(isNeeded ? 0 : CHECKPOINT_PAUSE_MS, () => this.#take());
  }

  #freesSpace(): boolean {
    const { core, ports, store } = this.#deps;
    const { checkpointIndex, checkpointState, logBytes } = ports.storage;
    const gainBytes = logBytes - this.#logBytesKept + Math.max(0, checkpointState.bytes - store.usage.bytes);
    return core.status.appliedIndex > checkpointIndex && gainBytes >= FULL_GAIN_BYTES;
  }

  /**
   * Whether the replica is quiescent and has a long log to replay at its next start. Right after it became quiescent or
   * started, more starts are likely, so the limit is lower and entry sizes count. Later, the higher limit keeps
   * occasional writes from causing many checkpoints.
   */
  #isDueWhileQuiescent(): boolean {
    const { core, isReadReplica, ports, store } = this.#deps;
    const wasQuiescent = this.#wasQuiescent;
    this.#wasQuiescent = core.status.quiescent;
    if (!core.status.quiescent || isReadReplica) return false;
    const entries = core.status.appliedIndex - ports.storage.checkpointIndex;
    if (wasQuiescent) return entries >= this.#quiescentEntriesMax;
    const changes = Math.max(store.dirtyKeys, store.dirtyBytes / REPLAY_BYTES_PER_ENTRY);
    return changes >= this.#quiescentEntriesMax || entries >= NEWLY_QUIESCENT_SHARE * this.#quiescentEntriesMax;
  }

  get #quiescentEntriesMax(): number {
    return this.#limits.quiescentEntriesMax ?? Number.POSITIVE_INFINITY;
  }

  #take(): void {
    // Checks again, because `storeAll` may have written the checkpoint since it was scheduled.
    if (this.#writer !== undefined || !this.#isDue) return;
    this.#deps.driver.backgroundTurn(() => this.#attempt(() => this.#write(this.#begin())));
  }

  #begin(index = this.#deps.core.status.appliedIndex): CheckpointWriter {
    const { ports, store } = this.#deps;
    this.#writer = new CheckpointWriter(ports.storage, store.checkpointDelta(), index, this.#limits);
    return this.#writer;
  }

  /**
   * Stores everything that is applied. The standby calls this before it replies, because its reply says what is
   * durable. `shipped` has the entries of this sync. If they continue the stored log, they are appended to it, which
   * costs one row instead of a checkpoint.
   */
  storeShipped(shipped: readonly LogEntry[]): void {
    const { core, ports } = this.#deps;
    const { checkpointIndex, lastIndex } = ports.storage;
    const { appliedIndex } = core.status;
    const added = shipped.filter((entry) => entry.index > lastIndex && entry.index <= appliedIndex && isIntact(entry));
    const isWhole = added.length === appliedIndex - lastIndex;
    if (!isWhole || appliedIndex - checkpointIndex >= this.#quiescentEntriesMax) this.storeAll();
    else if (added.length > 0) this.#storeOrThrow(tryWrite, () => ports.storage.appendLog(added, appliedIndex));
  }

  /** Runs `write` in a turn. If a limit stops it, the caller fails, but not the replica. */
  #storeOrThrow(attempt: typeof tryWrite, write: () => void): void {
    let limit = undefined as StorageLimit | undefined;
    this.#deps.driver.turn(() => {
      limit = attempt(write);
    });
    if (limit !== undefined) throw new ExpectedError(LIMIT_REASONS[limit]);
  }

  /** Takes a checkpoint of everything that is applied, in one turn. */
  storeAll(): void {
    const { core, ports } = this.#deps;
    this.#storeOrThrow(this.#attempt.bind(this), () => {
      if (this.#writer !== undefined) this.#write(this.#writer, true);
      if (core.status.appliedIndex > ports.storage.checkpointIndex) this.#write(this.#begin(), true);
    });
  }

  /** Writes one turn's part of the checkpoint, or all the rest if memory fills too fast or the caller wants it. */
  #write(writer: CheckpointWriter, isWhole = false): void {
    const { driver, ports, store } = this.#deps;
    const isLate = isWhole || store.dirtyBytes >= FAST_CHECKPOINT_FACTOR * this.#limits.dirtyBytes;
    let isSaved = writer.step();
    while (isLate && !isSaved) isSaved = writer.step();
    if (isSaved) {
      this.#saved(writer);
      if (!this.#keepsLog) this.#compactLog();
      return;
    }
    ports.timers.after(CHECKPOINT_PAUSE_MS, () => {
      // Continues only if this checkpoint is still the current one. A snapshot may have replaced the state meanwhile.
      if (this.#writer === writer) driver.backgroundTurn(() => this.#attempt(() => this.#write(writer)));
    });
  }

  #finish(writer: CheckpointWriter): void {
    while (!writer.step());
    this.#saved(writer);
  }

  #saved({ delta }: CheckpointWriter): void {
    this.#deps.telemetry.count("checkpoints");
    this.#deps.store.markCheckpointed(delta);
    this.#retry = { atMs: Number.NEGATIVE_INFINITY, pauseMs: RETRY_MS.min };
    this.#end();
  }

  #end(): void {
    this.#fittingBytes = 0;
    this.#writer = undefined;
    this.#isDue = false;
    this.#mergeLater();
  }

  /** Merges the new checkpoint with earlier ones, a short part in each turn. */
  #mergeLater(): void {
    const { driver, ports } = this.#deps;
    if (this.#isMerging) return;
    this.#isMerging = true;
    ports.timers.after(MERGE_PAUSE_MS, () => {
      driver.backgroundTurn(() => {
        this.#hasMergedWhileFull = this.#deps.admission.space.needsCleanUp();
        this.#isMerging = false;
        this.#attempt(() => {
          if (ports.storage.compact(this.#hasMergedWhileFull)) this.#mergeLater();
        });
        // Checks the point too, because the ordinary merges of a busy shard may never pause.
        this.#isRewriting &&= this.#isMerging && ports.storage.compactedIndex < this.#pointIndex;
      });
    });
  }

  #compactLog(): void {
    const { core, driver, ports } = this.#deps;
    const { storage } = ports;
    this.#isCompactionDue = false;
    if (this.#deps.isReadReplica) {
      const meta = core.metaAt(storage.checkpointIndex);
      invariant(meta !== undefined, "a read replica knows the term of its checkpoint");
      // This write must be stored with the checkpoint or not at all, so a limit ends the instance like any other error.
      const limit = tryWrite(() => storage.compactLog(meta));
      if (limit !== undefined) throw new ExpectedError(`the log of a read replica was not cut: ${limit}`);
      return;
    }
    const { entriesKept, logBytes, keptBytesMax } = this.#limits;
    const isFull = this.#deps.admission.space.needsCleanUp();
    let compactTo = this.#keepingAtMost(isFull ? 0 : logBytes, storage.checkpointIndex - entriesKept);
    const standbyFrom = isFull ? Number.POSITIVE_INFINITY : this.#standby.neededFrom;
    // Keeps the entries that other replicas still need. The receiver of a snapshot needs the entries after it, and a
    // busy shard takes several checkpoints between two syncs of its standby. Without these entries, both would need
    // snapshots again and again. `keptBytesMax` stops a replica that stays far behind from making the log grow without
    // limit.
    const needed = [
      ...driver.replication.indexesNeeded(ports.timers.now()),
      ...this.#sender.indexesNeeded,
      standbyFrom,
    ];
    for (const neededFrom of needed) {
      if (neededFrom <= compactTo && storage.logBytesAfter(neededFrom - 1) <= keptBytesMax) compactTo = neededFrom - 1;
    }
    if (compactTo >= core.status.firstIndex) tryWrite(() => storage.compactLog(core.compactTo(compactTo)));
    this.#sender.logCompacted(compactTo);
    this.#logBytesKept = storage.logBytes - (isFull ? storage.logBytesAfter(storage.checkpointIndex) : 0);
  }

  /**
   * Returns the lowest index up to which the log must be compacted to leave at most `bytesMax`. The result is between
   * `from` and the index of the checkpoint.
   */
  #keepingAtMost(bytesMax: number, from: number): number {
    const { storage } = this.#deps.ports;
    if (storage.logBytes <= bytesMax) return from;
    let [low, high] = [Math.max(from, storage.snapshot.index), storage.checkpointIndex];
    while (low < high) {
      const middle = low + Math.floor((high - low) / 2);
      if (storage.logBytesAfter(middle) <= bytesMax) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  /** Sends the checkpoint to a replica that needs log entries which are already deleted. */
  sendSnapshot(to: string): void {
    this.#sender.send(to);
  }

  receiveSnapshotPart(part: SnapshotPart): SnapshotPartReply {
    const { core, driver, telemetry } = this.#deps;
    if (part.term < core.status.term || this.#isPaused || driver.limit !== undefined)
      return { status: "refused", term: core.status.term };
    if (!wantsSnapshot(core, part.meta)) return { status: "done" };
    let progress = "out_of_order" as ReturnType<SnapshotReceiver["accept"]>;
    // Runs in a turn, so that a failing storage ends this instance.
    driver.turn((nowMs) => {
      const limit = this.#attempt(() => {
        progress = this.#receiver.accept(part);
        if (progress === "complete") this.#install(part, nowMs);
      });
      if (limit !== undefined) progress = "out_of_order";
      // A snapshot needs space beside the data that it replaces, so a full member deletes its data and starts over. The
      // standby does not, because its data is needed if the home is lost.
      if (limit === "full" && !this.#deps.isReadReplica) this.#deps.admission.space.startOver();
    });
    if (progress === "damaged") {
      telemetry.count("parts_damaged");
      return { status: "damaged" };
    }
    return progress === "out_of_order" ? { status: "refused", term: core.status.term } : { status: "ok" };
  }

  #install({ meta, from, term }: SnapshotPart, nowMs: number): void {
    const { core, ports, telemetry } = this.#deps;
    const { storage } = ports;
    storage.finishImport(meta);
    this.#end();
    this.#deps.store.restore(storage.checkpointState);
    this.#logBytesKept = storage.logBytes;
    core.installSnapshot(meta, { id: from, term }, nowMs);
    telemetry.count("snapshots_installed");
    this.#onInstalled(meta.index);
  }
}

// The snapshots that a leader sends to members, read replicas and the standby. Each one pins the checkpoint that it
// began with, so writes, checkpoints and merges go on. Platform-free.
//
// Invariants: the log keeps the entries after a snapshot while it is sent, or the snapshot is abandoned. A pin ends with
// its transfer. Pins are only in memory, so a restart ends them too.

import { invariant } from "../../../common/invariant.ts";
import { UnreadableError } from "../../persistence/port/damage.ts";
import type { PinnedCheckpoint } from "../../persistence/port/replica-storage.ts";
import type { AbandonReason, Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";
import { streamSnapshot } from "./snapshot-stream.ts";

/**
 * How long the log keeps the entries after a snapshot that has arrived. The receiver is slowest while it catches up.
 * Without this time, a checkpoint could treat it as silent and drop those entries, so it would need another snapshot.
 */
export const CATCH_UP_MS = 60_000;

interface Transfer {
  readonly to: string;
  readonly term: number;
  /** Log index of the pinned checkpoint. */
  readonly index: number;
  readonly pinned: PinnedCheckpoint;
  /** Number of parts that were read for sending. */
  parts: number;
}

export type SnapshotSenderDeps = Ports<"restart" | "snapshotAbandoned" | "storage" | "timers" | "transport"> &
  Services<"core" | "driver" | "telemetry">;

export class SnapshotSender {
  readonly #deps: SnapshotSenderDeps;
  readonly #onSpaceFreed: () => void;
  /** The transfers that hold a pin. */
  readonly #transfers = new Set<Transfer>();
  #arrived: readonly { readonly to: string; readonly index: number; readonly untilMs: number }[] = [];
  #streams = 0;

  /** `onSpaceFreed`: called when a pin has ended that may have kept obsolete rows. */
  constructor(deps: SnapshotSenderDeps, onSpaceFreed: () => void) {
    this.#deps = deps;
    this.#onSpaceFreed = onSpaceFreed;
  }

  /** Number of streams with parts in flight, including abandoned ones. */
  get streams(): number {
    return this.#streams;
  }

  /** For each snapshot that is sent or has just arrived: the index of the first entry after it. */
  get indexesNeeded(): readonly number[] {
    const nowMs = this.#deps.ports.timers.now();
    return [...this.#transfers, ...this.#arrived.filter(({ untilMs }) => nowMs < untilMs)].map(
      ({ index }) => index + 1,
    );
  }

  /** Sends the checkpoint to a replica that needs log entries which are already deleted. */
  send(to: string): void {
    const { core, ports, telemetry } = this.#deps;
    const { storage, transport, timers } = ports;
    const { id: from, term } = core.status;
    const index = storage.checkpointIndex;
    const meta = core.metaAt(index);
    invariant(meta !== undefined, "the log knows the term of the checkpoint");
    const transfer: Transfer = { to, term, index, pinned: storage.pinCheckpoint(), parts: 0 };
    this.#transfers.add(transfer);
    this.#streams++;
    telemetry.count("snapshots_sent");
    const exportChunk: PinnedCheckpoint["exportChunk"] = (after) => {
      transfer.parts++;
      telemetry.count("snapshot_parts_sent");
      return transfer.pinned.exportChunk(after);
    };
    const mayContinue = () => this.#transfers.has(transfer);
    streamSnapshot({ from, to, term, meta, storage: { exportChunk }, transport, timers, mayContinue })
      .then(
        (held) => this.#streamEnded(transfer, held),
        (error: unknown) => {
          // An unreadable checkpoint only fails this transfer. The receiver never installs an incomplete snapshot, so
          // it keeps its data.
          if (!(error instanceof UnreadableError)) throw error;
          this.#streamEnded(transfer, undefined);
        },
      )
      .catch(ports.restart);
  }

  /**
   * Called at the end of a turn. Abandons all snapshots if the leadership has ended. If the database is full, abandons
   * those that pin obsolete rows. The others continue, because the group may need their receivers to commit an
   * eviction.
   */
  turnEnded(isFull: boolean): void {
    const { role, term } = this.#deps.core.status;
    for (const transfer of this.#transfers) {
      if (role !== "leader" || term !== transfer.term) this.#end(transfer, "leadership_lost");
      else if (isFull && this.#keepsSpace(transfer)) this.#end(transfer, "database_full");
    }
    if (isFull) this.#arrived = [];
  }

  /** Called when the log is deleted up to `index`. Abandons older snapshots, whose receivers could not catch up. */
  logCompacted(index: number): void {
    for (const transfer of this.#transfers) if (transfer.index < index) this.#end(transfer, "log_limit");
  }

  #streamEnded(transfer: Transfer, held: number | undefined): void {
    const { core, driver } = this.#deps;
    const { to, term } = transfer;
    this.#streams--;
    driver.backgroundTurn((nowMs) => {
      this.#end(transfer, held === undefined ? "receiver_failed" : undefined);
      // Ignores the end of a stream from an earlier term. This replica may have lost and regained the leadership, and
      // may be sending the member a new snapshot. If the end of the old stream counted as the end of the new one, a
      // third stream would start, and the streams would abort each other forever.
      if (core.status.term !== term) return;
      this.#arrived = this.#arrived.filter((one) => one.to !== to && nowMs < one.untilMs);
      if (held !== undefined) this.#arrived = [...this.#arrived, { to, index: held, untilMs: nowMs + CATCH_UP_MS }];
      driver.replication.snapshotFinished(to, held, nowMs);
    });
  }

  #keepsSpace({ index, pinned }: Transfer): boolean {
    return index !== this.#deps.ports.storage.checkpointIndex || pinned.hasObsoleteRows();
  }

  /** `reason`: undefined if the snapshot has arrived. */
  #end(transfer: Transfer, reason: AbandonReason | undefined): void {
    if (!this.#transfers.delete(transfer)) return;
    const { to, parts, pinned } = transfer;
    if (this.#keepsSpace(transfer)) this.#onSpaceFreed();
    pinned.release();
    // Does not report a transfer that ended at its first part. A replica that is down is sent a first part with each
    // heartbeat, which would flood the log.
    if (reason !== undefined && parts > 1) this.#deps.ports.snapshotAbandoned?.({ to, reason, parts });
  }
}

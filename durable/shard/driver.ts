// Runs the replication core: gives it messages, time and proposals, and does what it returns from `ready()`. A turn is
// synchronous: nothing is awaited between `ready()` and the writes. The other parts of a replica (snapshots, batches,
// reads) are called through hooks. Platform-free: storage, transport and timers are ports.

import type { ReplicaTimers } from "../../common/time/port.ts";
import { invariant } from "../raft/invariant.ts";
import type { LogEntry } from "../raft/log/entry.ts";
import type { AppendMessage, Message } from "../raft/message.ts";
import type { Ready } from "../raft/ready.ts";
import type { Replica } from "../raft/replica.ts";
import { PeerCalls } from "./peer-calls.ts";
import type { ReplicaStorage, ReplicaTransport } from "./ports.ts";

export interface DriverHooks {
  /** Applies one committed entry to the state machine. */
  apply(entry: LogEntry): void;
  /** The linearizable read with this id may be answered once `index` is applied. */
  readConfirmed(id: number, index: number): void;
  /** The member with this id needs a snapshot. When sending it has ended, call `core.snapshotFinished`. */
  snapshotNeeded(id: string): void;
  /**
   * Runs at the end of every turn, after committed entries were applied. Here the parts of the replica propose entries
   * and answer requests.
   */
  turnEnded(): void;
  /** Whether clients wait for this replica. If so, their deadlines must be checked even while the core sleeps. */
  isBusy(): boolean;
  /** When a waiting request needs a turn. Absent: the regular turns are enough. */
  dueMs?(): number;
  /** An invariant was broken or the storage has failed: the instance must end. */
  fatal(error: unknown): void;
}

/**
 * Maximum number of calls of `ready()` in one turn. Each call persists, sends or applies something, so more calls mean
 * an endless loop.
 */
const ROUNDS_MAX = 1_000;

/**
 * Longest time between two turns while the core is awake or clients wait. Turns check the deadlines of calls and
 * requests.
 */
const HOUSEKEEPING_MS = 100;

/** How long a peer's call waits for an answer of a later turn. Then the answer becomes a call of its own. */
const LATE_ANSWER_MS = 50;

/** The part of the storage in which the driver keeps what the core wants to persist. */
export type LogStorage = Pick<ReplicaStorage, "saveHardState" | "appendLog" | "assertNotFenced">;

/**
 * Stores nothing. For read replicas: they promise nothing to their group, and get lost entries from the leader again.
 */
export const NO_LOG: LogStorage = { saveHardState() {}, appendLog() {}, assertNotFenced() {} };

/** The core's limits with NO_LOG: entries stay in memory until they are applied. */
export const NO_LOG_LIMITS = { logCacheBytesMax: Number.POSITIVE_INFINITY };

/** What a turn does first. Absent: only the hook `turnEnded` has something to do. */
type TurnAction = (nowMs: number) => void;

export class Driver {
  readonly core: Replica;
  readonly #storage: LogStorage;
  readonly #transport: ReplicaTransport;
  readonly #timers: ReplicaTimers;
  readonly #hooks: DriverHooks;
  readonly #calls = new PeerCalls();
  /** The peer whose message is being handled. Messages to it are returned as the reply to its call. */
  #replyTo: { readonly id: string; readonly replies: Message[] } | undefined;
  /** By peer: ends the wait for an answer of a later turn. */
  readonly #lateAnswers = new Map<string, (replies: readonly Message[]) => void>();
  #isRunning = false;
  #timer: { readonly atMs: number; readonly cancel: () => void } | undefined;
  #failed = false;
  /** `traceparent` for the entries that are sent in this turn. Undefined: the turn is not traced. */
  trace: string | undefined;
  /** Number of calls made to other replicas. */
  callsSent = 0;

  constructor(
    core: Replica,
    storage: LogStorage,
    transport: ReplicaTransport,
    timers: ReplicaTimers,
    hooks: DriverHooks,
  ) {
    this.core = core;
    this.#storage = storage;
    this.#transport = transport;
    this.#timers = timers;
    this.#hooks = hooks;
  }

  /** Number of calls to other replicas that have not settled. */
  get openCalls(): number {
    return this.#calls.size;
  }

  /**
   * Runs `action` on the core and does everything that follows from it. Turns do not nest: hooks act on the core
   * directly.
   */
  turn(action?: TurnAction): void {
    invariant(!this.#isRunning, "turns do not nest");
    if (this.#failed) throw new Error("halo: this replica has failed and is about to restart");
    this.#isRunning = true;
    try {
      action?.(this.#timers.now());
      this.#pump();
      this.#hooks.turnEnded();
      this.#pump();
    } catch (error) {
      this.#failed = true;
      this.#hooks.fatal(error);
      throw error;
    } finally {
      this.#isRunning = false;
      this.trace = undefined;
    }
    this.#arm();
  }

  /** Runs a turn that has no caller. If it fails, only the hook `fatal` learns of it. */
  backgroundTurn(action?: TurnAction): void {
    if (this.#failed) return;
    try {
      this.turn(action);
    } catch {
      invariant(this.#failed, "a turn that throws has failed the replica");
    }
  }

  /** Like `Replica.serveFromLease`, and sends the renewal of the lease if it is due. Must be called between turns. */
  serveFromLease(nowMs: number): boolean {
    const isServed = this.core.serveFromLease(nowMs);
    if (this.core.leaderState?.isMajorityWanted === true) this.turn();
    return isServed;
  }

  /** Handles a peer's message and returns the replies. */
  receive(message: Message): readonly Message[] {
    const replies: Message[] = [];
    this.#replyTo = { id: message.from, replies };
    try {
      this.turn((nowMs) => this.core.step(message, nowMs));
    } finally {
      this.#replyTo = undefined;
    }
    return replies;
  }

  /** Resolves with the next news for the peer, which a later turn sends. They travel as the reply to the peer's call. */
  lateAnswerTo(peer: string): Promise<readonly Message[]> {
    this.#lateAnswers.get(peer)?.([]);
    return new Promise((resolve) => {
      const cancel = this.#timers.after(LATE_ANSWER_MS, () => settle([]));
      const settle = (replies: readonly Message[]): void => {
        cancel();
        this.#lateAnswers.delete(peer);
        resolve(replies);
      };
      this.#lateAnswers.set(peer, settle);
    });
  }

  /** Does what the core wants until it wants nothing more. */
  #pump(): void {
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const ready = this.core.ready();
      if (ready === undefined) return;
      this.#carryOut(ready);
    }
    invariant(false, "the core has work left after the last round of the turn");
  }

  #carryOut(ready: Ready): void {
    for (const append of ready.appends) this.#call(append);
    this.#persist(ready);
    for (const message of ready.messages) this.#post(message);
    for (const entry of ready.committed) this.#hooks.apply(entry);
    this.core.advance(ready);
    for (const read of ready.readStates) this.#hooks.readConfirmed(read.id, read.index);
    for (const id of ready.snapshotsNeeded) this.#hooks.snapshotNeeded(id);
  }

  #persist(ready: Ready): void {
    if (ready.hardState !== undefined) this.#storage.saveHardState(ready.hardState);
    if (ready.entries.length > 0) this.#storage.appendLog(ready.entries, this.core.commitIndex);
    if (ready.mustCheckFence) this.#storage.assertNotFenced();
  }

  #post(message: Message): void {
    // Other messages want replies of their own.
    const answer = message.kind === "news" ? this.#lateAnswers.get(message.to) : undefined;
    if (this.#replyTo !== undefined && this.#replyTo.id === message.to) this.#replyTo.replies.push(message);
    else if (answer !== undefined) answer([message]);
    else this.#call(message);
  }

  #call(message: AppendMessage | Message): void {
    this.callsSent++;
    const hasEntries = message.kind === "append" && message.entries.length > 0;
    const trace = hasEntries ? this.trace : undefined;
    this.#calls.start(
      message.to,
      this.#timers.now(),
      () => (trace === undefined ? this.#transport.send(message) : this.#transport.send(message, trace)),
      (replies) =>
        this.backgroundTurn((nowMs) => {
          for (const reply of replies) this.core.step(reply, nowMs);
        }),
      // The call may fail at once, while this turn still runs. Turns do not nest, so the report waits for the end of
      // this turn.
      () => queueMicrotask(() => this.backgroundTurn((nowMs) => this.core.reportUnreachable(message.to, nowMs))),
    );
  }

  /**
   * Sets the timer for the earliest deadline while the core is awake or clients wait. If the timer is already set for
   * an earlier time, it stays.
   */
  #arm(): void {
    const nowMs = this.#timers.now();
    const deadlineMs = Math.min(this.core.nextDeadlineMs, this.#hooks.dueMs?.() ?? Number.POSITIVE_INFINITY);
    if (!Number.isFinite(deadlineMs) && !this.#hooks.isBusy()) {
      this.#timer?.cancel();
      this.#timer = undefined;
      return;
    }
    const atMs = Math.max(nowMs, Math.min(deadlineMs, nowMs + HOUSEKEEPING_MS));
    if (this.#timer !== undefined && this.#timer.atMs <= atMs) return;
    this.#timer?.cancel();
    this.#timer = { atMs, cancel: this.#timers.after(atMs - nowMs, () => this.#tick()) };
  }

  #tick(): void {
    this.#timer = undefined;
    this.backgroundTurn((nowMs) => {
      for (const id of this.#calls.expire(nowMs)) this.core.reportUnreachable(id, nowMs);
      this.core.tick(nowMs);
    });
  }
}

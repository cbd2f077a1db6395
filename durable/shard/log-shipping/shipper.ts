// Pure. The sending side of log shipping (shipping-protocol.ts). It runs no timer. Two things make it send:
//
// - A subscription. The leader sends each commit, until the read replica has not been read for SUBSCRIPTION_MS.
// - A sync of the standby. Any member can run one, even a quiescent one. It wakes the group only if the standby lacks
//   something that this member cannot send. So a sync without new entries causes no election.

import { CLOCK_DRIFT_MAX } from "../../../common/time/replica-timing.ts";
import type { RaftNode } from "../../raft/raft-node.ts";
import type { LeaderStatus } from "../../raft/status.ts";
import {
  type Acknowledge,
  type Send,
  type ShipAppend,
  SUBSCRIPTION_MS,
  type Subscribe,
} from "../../wire/shipping-protocol.ts";

/** Maximum number of subscriptions at one leader: more than there are regions. */
const SUBSCRIPTIONS_MAX = 16;

/**
 * Maximum number of unacknowledged appends to one subscriber, and of appends in the reply to one call. With frequent
 * writes, this also limits the calls to a few for each round trip, because each append then contains several entries.
 */
const IN_FLIGHT_MAX = 4;

type Core = Pick<RaftNode, "status" | "leaderStatus" | "metaAt" | "entries" | "readIndex" | "wake">;

interface Subscription {
  readonly id: string;
  readonly instance: string;
  /** Index of the next entry to send. */
  next: number;
  inFlight: number;
  /**
   * The last `subscribe`, until a fresh append answers it. `readId` is set once a ReadIndex request has started to
   * confirm the leadership for this `subscribe`.
   */
  request: { readonly clockMs: number; readId?: number } | undefined;
  /** Like `Watermark.freshAsOfMs`, for a leader without a lease. */
  confirmedMs: number;
  /** Whether the next append is the reply to the subscriber's own call. */
  isCalling: boolean;
  /** The subscriber's clock in its latest message, and this replica's clock when that message arrived. */
  clockMs: number;
  heardMs: number;
  expiresMs: number;
}

/**
 * A running sync of the standby. It has at most one append in flight. If the standby lacks earlier entries, its
 * acknowledgement says so.
 */
interface Sync {
  readonly id: string;
  /** The sync has succeeded once the standby has stored the state after this entry. */
  readonly upTo: number;
  /** Index of the first entry of the append under way, or of the next one if `isWaiting`. */
  from: number;
  hasEntries: boolean;
  /** Whether the sync waits for the woken group: for a commit, or for a leader that can send a snapshot. */
  isWaiting: boolean;
}

export class LogShipper {
  readonly #core: Core;
  readonly #send: Send;
  readonly #sendSnapshot: (id: string) => void;
  readonly #subscriptions = new Map<string, Subscription>();
  /**
   * For each receiver of a running snapshot: the term in which that snapshot began. No second snapshot starts in that
   * term meanwhile, because each new one would replace the one before.
   */
  readonly #snapshots = new Map<string, number>();
  /** The id of the last ReadIndex request. These ids are negative, so that they differ from those of clients' reads. */
  #lastReadId = 0;
  #sync: Sync | undefined;
  #standbyIndex = 0;

  constructor(core: Core, send: Send, sendSnapshot: (id: string) => void) {
    this.#core = core;
    this.#send = send;
    this.#sendSnapshot = sendSnapshot;
  }

  get isSyncing(): boolean {
    return this.#sync !== undefined;
  }

  /** Highest index up to which the standby has stored the state, as far as it has told this replica. */
  get standbyIndex(): number {
    return this.#standbyIndex;
  }

  isSubscribed(id: string): boolean {
    return this.#subscriptions.has(id);
  }

  /** For each subscriber: the index of the first entry that it still needs from this leader. */
  indexesNeeded(nowMs: number): readonly number[] {
    const all = this.#core.status.role === "leader" ? [...this.#subscriptions.values()] : [];
    const live = all.filter(({ id, expiresMs }) => nowMs < expiresMs && !this.#getsSnapshot(id));
    return live.map(({ next }) => next);
  }

  step(message: Subscribe | Acknowledge, nowMs: number): void {
    if (message.kind === "ship_subscribe") this.#subscribe(message, nowMs);
    else if (message.ack === "durable") this.#noteStored(message, nowMs);
    else this.#noteReceived(message, nowMs);
  }

  /** Sends what is due. Called when the core has nothing left to do. Returns whether the core may have work again. */
  flush(nowMs: number): boolean {
    if (this.#subscriptions.size === 0 && this.#sync === undefined) return false;
    // Confirms the leadership for any subscription that arrived while this replica was still a candidate.
    if (this.#core.status.quiescent) this.#confirmLeadership(nowMs);
    const leader = this.#core.leaderStatus(nowMs);
    for (const subscription of this.#subscriptions.values()) {
      if (leader === undefined || this.#getsSnapshot(subscription.id)) continue;
      if (nowMs >= subscription.expiresMs) this.#subscriptions.delete(subscription.id);
      else this.#flushTo(subscription, leader, nowMs);
    }
    this.#resumeSync(nowMs);
    return true;
  }

  /** Called when a majority has confirmed the leadership for `readId`. Updates the subscription that asked, if any. */
  readConfirmed(readId: number): void {
    for (const one of this.#subscriptions.values())
      if (one.request?.readId === readId) one.confirmedMs = one.request.clockMs;
  }

  /**
   * Ends the subscription or sync of `id`, because a call to it has failed. A read replica subscribes again when it is
   * read, and the alarm repeats a sync.
   */
  reportUnreachable(id: string): void {
    if (this.#getsSnapshot(id)) return;
    this.#subscriptions.delete(id);
    if (this.#sync?.id === id) this.#sync = undefined;
  }

  /** Like `RaftNode.snapshotFinished`. */
  snapshotFinished(id: string, index: number | undefined, nowMs: number): void {
    if (!this.#snapshots.delete(id)) return;
    if (index === undefined) {
      this.reportUnreachable(id);
      return;
    }
    const subscription = this.#subscriptions.get(id);
    if (subscription !== undefined) {
      subscription.next = Math.max(subscription.next, index + 1);
      subscription.expiresMs = nowMs + SUBSCRIPTION_MS;
    }
    if (this.#sync?.id === id) this.#continueSync(this.#sync, index + 1, nowMs);
  }

  /**
   * Builds an append with as many entries as fit, starting at `from`. If those entries are compacted, returns
   * undefined, and a leader starts a snapshot instead.
   */
  #appendFrom(to: string, from: number): Omit<ShipAppend, "v" | "from" | "term" | "ack"> | undefined {
    const { commitIndex, config, firstIndex, role, term } = this.#core.status;
    const prevTerm = this.#core.metaAt(from - 1)?.term;
    const entries = this.#core.entries(from, commitIndex, config.appendBytesMax);
    if (prevTerm !== undefined && entries !== undefined) {
      return { kind: "ship_append", to, prevIndex: from - 1, prevTerm, entries, firstIndex };
    }
    if (role === "leader" && !this.#getsSnapshot(to)) {
      this.#snapshots.set(to, term);
      this.#sendSnapshot(to);
    }
    return undefined;
  }

  #getsSnapshot(id: string): boolean {
    return this.#snapshots.get(id) === this.#core.status.term;
  }

  /**
   * Returns the core's time, which never goes back and which `LeaderStatus.quorumAckMs` also uses. With a clock that
   * has jumped back, an old confirmation of the leadership would look newer than a subscriber's message, and a deposed
   * leader would call its data fresh.
   */
  #coreTimeMs(nowMs: number): number {
    return Math.max(nowMs, this.#core.status.nowMs);
  }

  // --- subscriptions ---

  #subscribe({ from, index, clockMs, instance }: Subscribe, nowMs: number): void {
    const { id, leader, role } = this.#core.status;
    if (leader !== undefined && leader !== id) {
      this.#send({ kind: "ship_redirect", to: from, leader });
      return;
    }
    // A replica without a leader campaigns, and answers once it leads.
    this.#core.wake(nowMs, "read");
    const all = this.#subscriptions;
    if (!all.has(from) && all.size >= SUBSCRIPTIONS_MAX) {
      all.delete([...all.values()].reduce((oldest, one) => (one.expiresMs < oldest.expiresMs ? one : oldest)).id);
    }
    all.set(from, {
      id: from,
      instance,
      next: index + 1,
      inFlight: 0,
      request: { clockMs },
      confirmedMs: Number.NEGATIVE_INFINITY,
      isCalling: role === "leader",
      clockMs,
      heardMs: this.#coreTimeMs(nowMs),
      expiresMs: nowMs + SUBSCRIPTION_MS,
    });
    this.#confirmLeadership(nowMs);
  }

  /** A leader without a lease asks a majority before it answers a `subscribe`. */
  #confirmLeadership(nowMs: number): void {
    if (this.#core.leaderStatus(nowMs)?.leaseHeld !== false) return;
    for (const { request } of this.#subscriptions.values()) {
      if (request === undefined || request.readId !== undefined) continue;
      request.readId = --this.#lastReadId;
      this.#core.readIndex(request.readId, nowMs, false);
    }
  }

  #noteReceived(message: Acknowledge, nowMs: number): void {
    const subscription = this.#subscriptions.get(message.from);
    if (subscription?.instance !== message.instance) return;
    if (!message.isRead) this.#subscriptions.delete(message.from);
    subscription.inFlight = Math.max(0, subscription.inFlight - 1);
    if (message.clockMs >= subscription.clockMs) {
      subscription.clockMs = message.clockMs;
      subscription.heardMs = this.#coreTimeMs(nowMs);
    }
    subscription.expiresMs = nowMs + SUBSCRIPTION_MS;
    if (message.ack === "gap") subscription.next = message.index + 1;
  }

  #flushTo(subscription: Subscription, leader: LeaderStatus, nowMs: number): void {
    const { commitIndex } = this.#core.status;
    const { id, instance, request } = subscription;
    const freshAsOfMs = freshnessOf(subscription, leader, this.#coreTimeMs(nowMs));
    const isAnswerable = request !== undefined && freshAsOfMs >= request.clockMs;
    // Waits until a majority has confirmed the leadership, so that one message can carry both the entries and the
    // answer to `subscribe`.
    if (subscription.isCalling && request !== undefined && !isAnswerable) return;
    const isDue = () => {
      if (subscription.next <= commitIndex) return subscription.inFlight < IN_FLIGHT_MAX;
      // An open `subscribe` is answered even without new entries, because the last entries may have been sent before
      // the leadership was confirmed.
      return isAnswerable && subscription.request !== undefined;
    };
    for (let isComplete = false; !isComplete && isDue(); ) {
      const append = this.#appendFrom(id, subscription.next);
      if (append === undefined) return;
      subscription.next += append.entries.length;
      isComplete = subscription.next > commitIndex;
      if (isAnswerable && isComplete) subscription.request = undefined;
      // A reply that brings everything needs no acknowledgement. The next `subscribe` shows whether it has arrived.
      const wantsAck = !subscription.isCalling || subscription.inFlight > 0 || !isComplete;
      if (wantsAck) subscription.inFlight++;
      const watermark = { commit: commitIndex, sentAtMs: nowMs, freshAsOfMs, instance };
      this.#send({ ...append, ack: wantsAck ? "received" : "gap", watermark });
    }
    if (subscription.request === undefined) subscription.isCalling = false;
  }

  // --- the standby ---

  /**
   * Starts to send the standby all committed entries from `from` on. Returns the index of the last entry that it needs.
   * Uncommitted empty entries at the end do not count: the election that commits them appends another one.
   */
  syncStandby(id: string, from: number, nowMs: number): number {
    const { commitIndex, firstIndex, lastIndex } = this.#core.status;
    let upTo = lastIndex;
    while (upTo > commitIndex && this.#core.entries(upTo, upTo, 0)?.[0]?.kind === "noop") upTo--;
    this.#sync = { id, upTo, from, hasEntries: false, isWaiting: false };
    // Starts no earlier than this log does, because another member may have sent the compacted entries. If the standby
    // lacks them, its acknowledgement says so.
    const first = Math.max(firstIndex, Math.min(from, commitIndex + 1));
    if (!this.#getsSnapshot(id)) this.#continueSync(this.#sync, first, nowMs);
    return upTo;
  }

  /** Asks the standby where its log ends (`standbyIndex`), with an append that has no entries. */
  askStandby(id: string, nowMs: number): void {
    const from = this.#core.status.commitIndex + 1;
    this.#sync = { id, upTo: 0, from, hasEntries: false, isWaiting: false };
    this.#continueSync(this.#sync, from, nowMs);
  }

  #continueSync(sync: Sync, from: number, nowMs: number): void {
    const { leader, role } = this.#core.status;
    const append = this.#appendFrom(sync.id, from);
    sync.from = from;
    sync.hasEntries = append !== undefined && append.entries.length > 0;
    sync.isWaiting = append === undefined && role !== "leader";
    if (append !== undefined) this.#send({ ...append, ack: "durable" });
    if (!sync.isWaiting) return;
    // Asks the leader to sync, because only a leader sends a snapshot, and it may have no alarm of its own. Also wakes
    // the group, because that leader may be gone.
    if (leader !== undefined) this.#send({ kind: "standby_behind", to: leader });
    this.#core.wake(nowMs);
  }

  #noteStored({ from, index }: Acknowledge, nowMs: number): void {
    const { commitIndex, lastTerm, role, term } = this.#core.status;
    const sync = this.#sync;
    if (sync?.id !== from) return;
    this.#standbyIndex = Math.max(this.#standbyIndex, index);
    // Ends the sync if the standby stored none of the entries, perhaps because they were damaged. The next sync tries
    // again.
    const isStuck = sync.hasEntries && index + 1 === sync.from;
    if (index >= sync.upTo || isStuck) this.#sync = undefined;
    else if (index < commitIndex) this.#continueSync(sync, index + 1, nowMs);
    else {
      // Waits for the rest of the log, which may be committed without this replica knowing it. Only a leader can find
      // that out, so this wakes the group. A leader with an entry of its own term is already finding out.
      this.#sync = { ...sync, from: index + 1, hasEntries: false, isWaiting: true };
      if (role !== "leader" || lastTerm < term) this.#core.wake(nowMs);
    }
  }

  /**
   * Continues a sync that waits for the group. If the sync ended instead of waiting, it would be repeated later. By
   * then the group may have hibernated again, and forgotten its leader and its commit index.
   */
  #resumeSync(nowMs: number): void {
    const sync = this.#sync;
    if (sync?.isWaiting !== true) return;
    const { commitIndex, firstIndex, lastIndex, leader, role } = this.#core.status;
    const needsSnapshot = sync.from < firstIndex;
    const hasOtherLeader = role === "follower" && leader !== undefined;
    if (needsSnapshot ? role === "leader" : sync.from <= commitIndex) this.#continueSync(sync, sync.from, nowMs);
    // Ends the sync if another leader was asked for the snapshot, or has replaced the uncommitted entries.
    else if (needsSnapshot ? hasOtherLeader : sync.from > lastIndex) this.#sync = undefined;
  }
}

/** A lower bound of the subscriber's clock at the last time when this replica was certainly the only leader. */
function freshnessOf({ clockMs, confirmedMs, heardMs }: Subscription, leader: LeaderStatus, nowMs: number): number {
  // The subscriber's clock has advanced since its message arrived, at least at the slowest rate that a clock may have.
  const clockAt = (atMs: number) => clockMs + (atMs - heardMs) * (1 - CLOCK_DRIFT_MAX);
  if (leader.leaseHeld) return clockAt(nowMs);
  // Any acknowledgement by a quorum since the subscriber's message also confirms the leadership. So each write of a
  // quiescent group makes the subscriber fresh, without another round.
  const isConfirmed = leader.isReadable && leader.quorumAckMs >= heardMs;
  return isConfirmed ? Math.max(confirmedMs, clockAt(leader.quorumAckMs)) : confirmedMs;
}

// Pure. The receiving side of log shipping (shipping-protocol.ts), at a read replica or the standby. It promises
// nothing to the group and runs no timer. Its Raft core stays quiescent, and only holds the log.

import { isIntact } from "../../raft/log/entry.ts";
import type { RaftNode } from "../../raft/raft-node.ts";
import type { LeaderContact } from "../../raft/status.ts";
import {
  type Redirect,
  type Send,
  type ShipAppend,
  SUBSCRIPTION_MS,
  type Watermark,
} from "../../wire/shipping-protocol.ts";

type Core = Pick<RaftNode, "status" | "metaAt" | "appendCommitted">;

export class LogReceiver {
  readonly #core: Core;
  readonly #send: Send;
  #readMs: number;
  readonly #status = {
    /**
     * Index of the first entry in the sender's log. If this replica restarted from a checkpoint before that entry, it
     * would need a snapshot.
     */
    senderFirstIndex: 0,
    damagedEntries: 0,
    /** Whether this log belongs to another history than the sender's, such as a restored one. */
    hasDiverged: false,
  };

  constructor(core: Core, send: Send, nowMs: number) {
    this.#core = core;
    this.#send = send;
    this.#readMs = nowMs;
  }

  get status() {
    return { ...this.#status };
  }

  /** Called when a client reads here. Reads keep the subscription alive. */
  noteRead(nowMs: number): void {
    this.#readMs = nowMs;
  }

  /** Asks a member for fresh data. The member sends the data if it is the leader, and otherwise names the leader. */
  subscribe(to: string, nowMs: number, silentLeader?: string): void {
    this.#readMs = nowMs;
    this.#send({ kind: "ship_subscribe", to, silentLeader, ...this.#report(nowMs) });
  }

  step(message: ShipAppend | Redirect, nowMs: number): void {
    if (message.kind === "ship_redirect") {
      this.#core.appendCommitted(message, []);
      return;
    }
    // Ignores an append from a deposed leader, which may not know yet that there is a newer leader.
    if (message.watermark !== undefined && message.term < this.#core.status.term) return;
    const knownTerm = this.#core.metaAt(message.prevIndex)?.term;
    // The sender's entry at `prevIndex` and the local one are both committed. So if their terms differ, the two logs
    // belong to different histories.
    this.#status.hasDiverged ||= knownTerm !== undefined && knownTerm !== message.prevTerm;
    if (this.#status.hasDiverged) return;
    const hasGap = message.prevIndex > this.#core.status.lastIndex;
    this.#accept(message, hasGap, nowMs);
    if (message.ack === "gap" && !hasGap) return;
    const ack = hasGap && message.ack !== "durable" ? "gap" : message.ack;
    const isRead = nowMs - this.#readMs < SUBSCRIPTION_MS;
    this.#send({ kind: "ship_ack", to: message.from, ack, isRead, ...this.#report(nowMs) });
  }

  #accept({ entries, firstIndex, from, term, watermark }: ShipAppend, hasGap: boolean, nowMs: number): void {
    const { status } = this.#core;
    const source = { term, leader: watermark === undefined ? undefined : from };
    // A new leader resets `leaderClock`, because the clocks of two leaders cannot be compared.
    const isNewLeader = watermark !== undefined && (term > status.term || from !== status.leader);
    const { freshAsOfMs } = status;
    const known = { freshAsOfMs, leaderClock: isNewLeader ? undefined : status.leaderClock };
    const added = entries.filter(({ index }) => index > status.lastIndex);
    // Drops an append with damaged entries, and leaves it to a later read or sync to get them again. Asking at once
    // could repeat for ever, because the damage may be in the sender's log.
    const isDamaged = !added.every(isIntact);
    if (isDamaged) this.#status.damagedEntries++;
    if (hasGap || isDamaged) {
      this.#core.appendCommitted(source, [], known);
      return;
    }
    this.#status.senderFirstIndex = firstIndex;
    const lastIndex = status.lastIndex + added.length;
    const contact = watermark === undefined ? known : this.#noteWatermark(known, watermark, lastIndex, nowMs);
    this.#core.appendCommitted(source, added, contact);
  }

  #noteWatermark(known: LeaderContact, watermark: Watermark, lastIndex: number, nowMs: number): LeaderContact {
    const { commit, sentAtMs } = watermark;
    const asOfMs = watermark.instance === this.#core.status.instance ? watermark.freshAsOfMs : Number.NEGATIVE_INFINITY;
    // The leader's promise of freshness holds only if this log has all entries up to `commit`.
    const isComplete = lastIndex >= commit;
    const isNewest = known.leaderClock === undefined || sentAtMs >= known.leaderClock.sentAtMs;
    return {
      freshAsOfMs: isComplete ? Math.max(known.freshAsOfMs, asOfMs) : known.freshAsOfMs,
      leaderClock: isNewest ? { sentAtMs, receivedMs: nowMs } : known.leaderClock,
    };
  }

  #report(clockMs: number) {
    const { instance, lastIndex } = this.#core.status;
    return { index: lastIndex, clockMs, instance };
  }
}

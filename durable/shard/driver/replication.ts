// Pure. The Raft core of one replica with log shipping beside it. Passes each event to the part that it concerns.

import { MESSAGE_VERSION } from "../../raft/message.ts";
import type { RaftNode } from "../../raft/raft-node.ts";
import type { PeerMessage } from "../../wire/peer-message.ts";
import type { Send } from "../../wire/shipping-protocol.ts";
import { LogReceiver } from "../log-shipping/receiver.ts";
import { LogShipper } from "../log-shipping/shipper.ts";

export class Replication {
  readonly #core: RaftNode;
  readonly shipper: LogShipper;
  readonly receiver: LogReceiver;

  constructor(core: RaftNode, post: (message: PeerMessage) => void, sendSnapshot: (id: string) => void, nowMs: number) {
    const send: Send = (message) =>
      post({ ...message, v: MESSAGE_VERSION, from: core.status.id, term: core.status.term });
    this.#core = core;
    this.shipper = new LogShipper(core, send, sendSnapshot);
    this.receiver = new LogReceiver(core, send, nowMs);
  }

  step(message: PeerMessage, nowMs: number): void {
    if (message.kind === "ship_subscribe" || message.kind === "ship_ack") this.shipper.step(message, nowMs);
    else if (message.kind === "ship_append" || message.kind === "ship_redirect") this.receiver.step(message, nowMs);
    else if (message.kind !== "standby_behind") this.#core.step(message, nowMs);
  }

  reportUnreachable(id: string, nowMs: number): void {
    this.#core.reportUnreachable(id, nowMs);
    this.shipper.reportUnreachable(id);
  }

  snapshotFinished(id: string, index: number | undefined, nowMs: number): void {
    this.#core.snapshotFinished(id, index, nowMs);
    this.shipper.snapshotFinished(id, index, nowMs);
  }

  /**
   * For each member and subscriber: the index of the first entry that it may still need from this leader's log. Silent
   * members do not count, so that they do not keep the log from being compacted.
   */
  indexesNeeded(nowMs: number): readonly number[] {
    const members = this.#core.leaderStatus(nowMs)?.members ?? [];
    const live = members.filter(({ isLive, state }) => isLive && state !== "snapshot");
    // Counts the entries in flight as still needed, because they may be lost and must then be sent again.
    const needed = live.map(({ match, next, state }) => (state === "replicate" && match > 0 ? match + 1 : next));
    return [...needed, ...this.shipper.indexesNeeded(nowMs)];
  }
}

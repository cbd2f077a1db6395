// Checks that an acknowledgement implies durability. When a reply leaves, its entry is on the disks of a majority. A follower
// that acknowledges an append has the entries on its disk, and has not been replaced by another instance.

import type { Membership } from "../../../durable/raft/log/membership.ts";
import type { PeerMessage } from "../../../durable/wire/peer-message.ts";
import { quorumSize } from "../../../routing/topology/quorum.ts";
import type { Instance } from "../instance.ts";
import type { ReplicaHost } from "../replica-host.ts";
import type { GroundTruth } from "./ground-truth.ts";
import type { Report } from "./report.ts";

export class AcknowledgedWritesChecker {
  readonly #report: Report;

  constructor(report: Report) {
    this.#report = report;
  }

  /** The answer "ok, at `index`" has left the replica. */
  acknowledged(by: Instance, index: number, hosts: readonly ReplicaHost[], truth: GroundTruth): void {
    const committed = truth.at(index);
    if (committed === undefined) {
      this.#report(`${by.label} acknowledged ${index}, which nobody has applied`);
      return;
    }
    const { term } = committed.entry;
    // What a disk has altered since it was written there has been there.
    const holders = hosts.filter((host) => host.disk.holds(index, term) || host.hasRotted);
    const isMajority = ({ voters }: Membership) =>
      holders.filter(({ member }) => voters.includes(member)).length >= quorumSize(voters.length);
    // Committed by a majority of the membership that was in force then, or of a later one: an entry is committed with those
    // behind it, and changes of the members may be among them.
    // An instance that was superseded, or has just failed, can no longer read its log. Its successor has the same one.
    if (by.storage.isGone && isMajority(by.core.status.membership)) return;
    const core = by.storage.isGone ? by.host.current?.core : by.core;
    for (let at = index; core !== undefined && at <= core.status.lastIndex; at++) {
      const meta = core.metaAt(Math.max(at, core.status.firstIndex - 1));
      if (meta !== undefined && isMajority(meta.membership)) return;
    }
    this.#report(`${by.label} acknowledged ${index} of term ${term}, durable only on ${names(holders)}`);
  }

  messageLeft(by: Instance, message: PeerMessage): void {
    if (message.kind !== "append_reply" || !message.success) return;
    if (by.isZombie) this.#report(`the superseded ${by.label} acknowledged an append up to ${message.index}`);
    const { lastIndex } = by.host.disk;
    if (lastIndex < message.index) {
      this.#report(`${by.label} acknowledged entries up to ${message.index}, its disk ends at ${lastIndex}`);
    }
  }
}

function names(hosts: readonly ReplicaHost[]): string {
  return hosts.length === 0 ? "no disk" : hosts.map(({ name }) => name).join(", ");
}

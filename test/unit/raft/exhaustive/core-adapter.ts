// The real Raft core on a disk in memory, driven as durable/shard/ drives it. Only this file of the search calls the
// core, and only through its public interface.

import { DEFAULT_TIMING } from "../../../../common/time/replica-timing.ts";
import { DEFAULT_LIMITS } from "../../../../durable/raft/config.ts";
import type { LogEntry } from "../../../../durable/raft/log/entry.ts";
import type { HardState, LogReader } from "../../../../durable/raft/log/log-reader.ts";
import type { Membership, MembershipChange } from "../../../../durable/raft/log/membership.ts";
import type { Message } from "../../../../durable/raft/message.ts";
import { RaftNode } from "../../../../durable/raft/raft-node.ts";
import { SeededRandom } from "../../../support/random.ts";

const ROUND_TRIP_MS = 12;

/** Everything that survives a crash. */
export interface Disk {
  readonly bootstrap: Membership;
  readonly hardState: HardState;
  readonly log: readonly LogEntry[];
  readonly commitIndex: number;
}

export type Input =
  | { readonly kind: "message"; readonly message: Message }
  | { readonly kind: "timeout" }
  /** A call to this member has failed. */
  | { readonly kind: "unreachable"; readonly member: string }
  | { readonly kind: "propose"; readonly value: number }
  | { readonly kind: "change"; readonly change: MembershipChange }
  /** Frequent requests wake the group, so that its leader takes a lease. */
  | { readonly kind: "wake" }
  /** A client asks a replica that does not lead. `hasTriedLeader`: it has followed this replica's redirect in vain. */
  | { readonly kind: "request"; readonly hasTriedLeader: boolean };

/** What the search sees of a replica between two inputs. */
export interface View {
  readonly id: string;
  readonly disk: Disk;
  readonly term: number;
  readonly isLeader: boolean;
  readonly isCandidate: boolean;
  /** The replica to which it sends clients. Undefined: clients wait here for an election. */
  readonly redirect: string | undefined;
  readonly voters: readonly string[];
  readonly commitIndex: number;
  readonly isEndReleased: boolean;
  /** Until this time, it answers strong reads from its committed entries alone. */
  readonly leaseUntilMs: number;
  /** Infinite: no timer runs. */
  readonly deadlineMs: number;
}

export interface Output {
  readonly sent: readonly Message[];
  /** The messages that left before the first write, with that write still undone. Undefined: there was no write. */
  readonly sentBeforeWrite: readonly Message[] | undefined;
}

export function emptyDisk(bootstrap: Membership): Disk {
  return { bootstrap, hardState: { term: 0, quiesced: true }, log: [], commitIndex: 0 };
}

export class CoreAdapter {
  readonly #core: RaftNode;
  #disk: Disk;

  /** `incarnation`: the number of earlier starts. With `id`, it decides the core's random numbers. */
  constructor(id: string, incarnation: number, disk: Disk, nowMs: number) {
    this.#disk = disk;
    const random = new SeededRandom(`${id} ${incarnation}`);
    const config = { ...DEFAULT_TIMING, ...DEFAULT_LIMITS, id, roundTripMsMax: ROUND_TRIP_MS };
    const reader = readerOf(() => this.#disk);
    this.#core = new RaftNode({ ...config, random: () => random.next() }, reader, 0, nowMs);
  }

  get view(): View {
    const { status } = this.#core;
    const lease = this.#core.leaderStatus(status.nowMs);
    return {
      id: status.id,
      disk: this.#disk,
      term: status.term,
      isLeader: status.role === "leader",
      isCandidate: status.role === "candidate",
      redirect: status.leader,
      voters: status.membership.voters,
      commitIndex: status.commitIndex,
      isEndReleased: status.isEndReleased,
      leaseUntilMs: lease?.leaseHeld === true ? status.nowMs + lease.leaseRemainingMs : Number.NEGATIVE_INFINITY,
      deadlineMs: status.nextDeadlineMs,
    };
  }

  /** Runs one turn. */
  handle(input: Input, nowMs: number): Output {
    const core = this.#core;
    if (input.kind === "message") core.step(input.message, nowMs);
    else if (input.kind === "timeout") core.tick(nowMs);
    else if (input.kind === "unreachable") core.reportUnreachable(input.member, nowMs);
    else if (input.kind === "propose") core.propose("batch", Uint8Array.of(input.value), nowMs);
    else if (input.kind === "change") core.changeMembership(input.change, nowMs);
    else if (input.kind === "wake") core.wake(nowMs);
    else this.#request(input.hasTriedLeader, nowMs);
    return this.#carryOut();
  }

  /** As in durable/shard/mechanisms/leadership.ts. */
  #request(hasTriedLeader: boolean, nowMs: number): void {
    const core = this.#core;
    const { isVoter, leader, role, term } = core.status;
    if (hasTriedLeader && role === "follower" && isVoter) core.suspect(term, nowMs);
    else if (leader === undefined) core.wake(nowMs);
    else return;
    core.tick(nowMs);
    if (hasTriedLeader && core.status.leader === undefined) this.#request(false, nowMs);
  }

  /** In the order of durable/raft/ready.ts. */
  #carryOut(): Output {
    const core = this.#core;
    const sent: Message[] = [];
    let sentBeforeWrite: readonly Message[] | undefined;
    for (let ready = core.ready(); ready !== undefined; ready = core.ready()) {
      const { hardState, entries } = ready;
      sent.push(...ready.requests);
      if (hardState !== undefined || entries.length > 0) sentBeforeWrite ??= [...sent];
      if (hardState !== undefined) this.#disk = { ...this.#disk, hardState };
      if (entries[0] !== undefined) {
        const log = [...this.#disk.log.slice(0, entries[0].index - 1), ...entries];
        this.#disk = { ...this.#disk, log, commitIndex: core.status.commitIndex };
      }
      sent.push(...ready.messages);
      core.advance(ready);
    }
    return { sent, sentBeforeWrite };
  }
}

function readerOf(disk: () => Disk): LogReader {
  return {
    snapshot: { index: 0, term: 0, membership: disk().bootstrap },
    get hardState() {
      return disk().hardState;
    },
    get lastIndex() {
      return disk().log.length;
    },
    get commitIndex() {
      return disk().commitIndex;
    },
    term: (index) => disk().log[index - 1]?.term,
    entries: (from, to) => disk().log.slice(from - 1, to),
    configEntries: () => disk().log.filter(({ kind }) => kind === "config"),
  };
}

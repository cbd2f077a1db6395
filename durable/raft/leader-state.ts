// Pure. What a leader knows beyond its replica's state: how far each member is, and how long its lease lasts.

import { TIMEOUT_MS_MAX } from "../../common/time/latency-estimator.ts";
import { CLOCK_DRIFT_MAX } from "../../common/time/replica-timing.ts";
import { quorumSize, quorumValue } from "../../routing/topology/quorum.ts";
import { FAR_ROUND_TRIP_MS, isNearGroup, KEEP_ALIVE_MS, type ReplicationConfig } from "./config.ts";
import type { ReplicatedLog } from "./log/log.ts";
import { isMember, type Membership } from "./log/membership.ts";
import { Progress } from "./progress.ts";
import type { LeaderStatus, LeadershipStart } from "./status.ts";

/** What the leader's state reads of its replica. See RaftState. */
export interface LeadingReplica {
  readonly id: string;
  readonly config: ReplicationConfig;
  readonly log: Pick<ReplicatedLog, "lastIndex">;
  readonly membership: Membership;
  readonly commitIndex: number;
  readonly quiescent: boolean;
  readonly isReadOnly: boolean;
  readonly nowMs: number;
  readonly lastActivityMs: number;
}

/** What the host may ask of a leader's timing. */
export interface LeaderTiming {
  /** When the next proposal is expected. Until then, the leader sends no append just to update the commit index. */
  nextProposalMs: number;
  /** Whether heartbeats must show which members are alive, because the members are about to change. */
  watchesMembers: boolean;
}

export interface PendingRead {
  readonly id: number;
  /**
   * Index that must be applied before the read is answered. This is the commit index at the time of the request, or the
   * leader's first entry if that is later.
   */
  readonly index: number;
  /** Sequence number of the append that confirms the read, once a majority has acknowledged it or a later one. */
  readonly sequence: number;
}

export class LeaderState {
  readonly progress = new Map<string, Progress>();
  readonly leadership: LeadershipStart;
  readonly timing: LeaderTiming = {
    nextProposalMs: Number.NEGATIVE_INFINITY,
    watchesMembers: false,
  };
  /** Sequence number of the newest append of this term, to any member. */
  sequence = 0;
  /**
   * Sequence number of the last append from before the leader gave up its lease. Acknowledgements up to this one do not
   * count for the lease.
   */
  leaseFloor = 0;
  /**
   * When the leader last granted a lease to itself, by its own clock. It does so each time it sends an append and
   * accesses its storage in the same turn.
   */
  selfGrantMs = Number.NEGATIVE_INFINITY;
  /** Length of that lease. */
  selfLeaseMs = 0;
  /**
   * When the term began or the group last woke. The leader steps down if no majority answers for some time, and that
   * time starts here at the earliest.
   */
  quorumFloorMs: number;
  transfer: { readonly to: string; readonly deadlineMs: number } | undefined;
  /**
   * Whether the leader has given up its lease for the rest of the term. A `timeout_now` may still be under way, and
   * votes for a transfer ignore lease grants.
   */
  leaseForfeited = false;
  uncommittedBytes = 0;
  #uncommitted: { readonly index: number; readonly bytes: number }[] = [];
  /** When the newest entry was proposed. */
  #proposedMs = Number.NEGATIVE_INFINITY;
  pendingReads: PendingRead[] = [];
  /**
   * Which members get an append in the next flush, even without entries. A round to a majority confirms reads and
   * renews the lease.
   */
  roundWanted: "none" | "majority" | "all" = "all";
  /** From this time on, a read renews the lease. Infinite if heartbeats renew it instead. */
  renewalFromMs = Number.POSITIVE_INFINITY;
  /** When this leader last served a client. */
  usedMs = Number.NEGATIVE_INFINITY;
  /** When this leader sent the last append that has ended a follower's suspicion. */
  suspectedMs = Number.NEGATIVE_INFINITY;
  /**
   * Commit index from which on reads may be answered. It is `leadership.startIndex`, unless the whole log was committed
   * when the term began. Each entry that is proposed while the group is quiescent raises it.
   */
  readableFrom: number;
  /** The round of appends that is under way while the group is quiescent. Undefined if there is none. */
  quiescentRound: QuiescentRound | undefined;

  constructor(replica: LeadingReplica, leadership: LeadershipStart) {
    this.leadership = leadership;
    this.readableFrom = leadership.startIndex;
    this.quorumFloorMs = replica.nowMs;
    this.syncMembers(replica);
  }

  status(replica: LeadingReplica, nowMs: number): LeaderStatus {
    const members = [...this.progress.values()].map(({ id, state, match, next, ackedSentAtMs }) => {
      return { id, state, match, next, ackedSentAtMs, isLive: nowMs - ackedSentAtMs < replica.config.electionMaxMs };
    });
    return {
      leaseHeld: this.leaseHeld(replica, nowMs),
      leaseRemainingMs: this.leaseRemainingMs(replica, nowMs),
      isReadable: replica.commitIndex >= this.readableFrom,
      quorumAckMs: quorumValue(replica.membership.voters, (id) =>
        id === replica.id ? this.selfGrantMs : (this.progress.get(id)?.ackedSentAtMs ?? Number.NEGATIVE_INFINITY),
      ),
      roundTripMs: this.roundTripMs(replica),
      uncommittedBytes: this.uncommittedBytes,
      pendingReads: this.pendingReads.length,
      members,
    };
  }

  canPropose({ config }: LeadingReplica): boolean {
    return this.transfer === undefined && this.uncommittedBytes <= config.uncommittedBytesMax;
  }

  wantMajority(): void {
    if (this.roundWanted === "none") this.roundWanted = "majority";
  }

  /** Tracks exactly the members of the current membership. */
  syncMembers(replica: LeadingReplica): void {
    const { voters, learners } = replica.membership;
    for (const id of [...voters, ...learners]) {
      if (id !== replica.id && !this.progress.has(id))
        this.progress.set(id, new Progress(id, replica.log.lastIndex + 1, replica.config));
    }
    for (const id of this.progress.keys()) if (!isMember(replica.membership, id)) this.progress.delete(id);
  }

  /** Network round trip to the nearest majority, in milliseconds. Infinite until it has been measured. */
  roundTripMs(replica: LeadingReplica): number {
    return -quorumValue(replica.membership.voters, (id) =>
      id === replica.id ? 0 : -(this.progress.get(id)?.roundTripMs.value ?? Number.POSITIVE_INFINITY),
    );
  }

  /**
   * Length of the lease that the leader asks its members for, in ms. In a near group it is short, so that a dead leader
   * is replaced sooner. A lease counts from the time of the request. So over long distances it must be longer, to last
   * until the next grant arrives.
   */
  grantMs(replica: LeadingReplica): number {
    const { electionMinMs, leaseMs, nearLeaseMs } = replica.config;
    const roundTripMs = this.roundTripMs(replica);
    if (roundTripMs < FAR_ROUND_TRIP_MS) return nearLeaseMs;
    if (!Number.isFinite(roundTripMs)) return isNearGroup(replica) ? nearLeaseMs : leaseMs;
    return Math.min(Math.max(leaseMs, roundTripMs + nearLeaseMs), electionMinMs);
  }

  /**
   * When a lease grant of `grantedMs` ends, by the leader's clock. The grant counts from `sentAtMs`, when the leader
   * asked for it.
   */
  grantedUntilMs(sentAtMs: number, grantedMs: number): number {
    // Followers count the grant from the message's arrival, but their clocks may run faster than the leader's.
    return sentAtMs + grantedMs * (1 - CLOCK_DRIFT_MAX);
  }

  leaseRemainingMs(replica: LeadingReplica, nowMs = replica.nowMs): number {
    if (this.leaseForfeited || replica.quiescent) return 0;
    // A leader that cannot write holds no lease. Its stored state may still say that all leases are over, and a newer
    // instance would then not wait for this lease to end.
    if (replica.isReadOnly) return 0;
    const untilMs = quorumValue(replica.membership.voters, (id) =>
      id === replica.id
        ? this.grantedUntilMs(this.selfGrantMs, this.selfLeaseMs)
        : (this.progress.get(id)?.grantedUntilMs ?? Number.NEGATIVE_INFINITY),
    );
    return Math.max(0, untilMs - nowMs);
  }

  leaseHeld(replica: LeadingReplica, nowMs = replica.nowMs): boolean {
    // A leader does not know the commit index until its own first entry is committed (dissertation, section 6.4).
    const isCurrent = replica.commitIndex >= Math.max(this.leadership.startIndex, this.readableFrom);
    return isCurrent && this.leaseRemainingMs(replica, nowMs) > 0;
  }

  nextDeadlineMs(replica: LeadingReplica): number {
    if (replica.quiescent) return this.quiescentRound?.deadlineMs ?? Number.POSITIVE_INFINITY;
    const { config, lastActivityMs, nowMs } = replica;
    const quiesceMs = lastActivityMs + config.quiesceAfterMs;
    // If the group is due to quiesce but still waits for a member, the leader checks again after one heartbeat.
    let earliest = Math.min(
      this.transfer?.deadlineMs ?? Number.POSITIVE_INFINITY,
      quiesceMs > nowMs ? quiesceMs : nowMs + config.heartbeatMs,
    );
    const skipsFollowers = Number.isFinite(this.renewalFromMs);
    for (const progress of this.progress.values()) {
      earliest = Math.min(earliest, this.heartbeatDueMs(replica, progress));
      if (skipsFollowers) earliest = Math.min(earliest, progress.lateFromMs);
      const isUntold = !progress.isSkippable && progress.commitSent < replica.commitIndex;
      if (isUntold && this.timing.nextProposalMs > nowMs) earliest = Math.min(earliest, this.timing.nextProposalMs);
    }
    return Math.max(Math.min(earliest, this.selfGrantDueMs(replica)), nowMs + 1);
  }

  /** When the member must get an append even if there are no entries for it. Infinite: it needs none. */
  heartbeatDueMs(replica: LeadingReplica, progress: Progress): number {
    const neededMs = this.#heartbeatNeededMs(replica, progress);
    // A suspected leader keeps no member alive, because the lease grants of its heartbeats could prevent an election.
    if (this.suspectedMs > this.usedMs) return neededMs;
    return Math.min(neededMs, Math.max(progress.triedMs, this.quorumFloorMs) + KEEP_ALIVE_MS);
  }

  /**
   * When the protocol needs a heartbeat. It needs one only for a reason: the member has not answered or lacks entries, a
   * client has used the lease since the last append, or the members are about to change. In a far group, a lease that has
   * run out would cost the next reader a long round trip, so there heartbeats renew it until the group quiesces.
   */
  #heartbeatNeededMs(replica: LeadingReplica, progress: Progress): number {
    if (progress.isSkippable) {
      // A skipped follower still gets an occasional append, which it needs to serve bounded reads. Otherwise it would
      // get no turn while another follower renews the lease.
      const overdueMs = progress.triedMs + replica.config.electionMinMs;
      if (Math.min(replica.lastActivityMs, this.selfGrantMs) > overdueMs) return overdueMs;
      // Once the writes pause, a skipped follower gets the entries and the commit index that it lacks.
      const isBehind = progress.commitSent < replica.commitIndex || progress.match < replica.log.lastIndex;
      const pausedMs = Math.max(progress.triedMs, this.#proposedMs);
      return isBehind ? pausedMs + replica.config.leaseMs : Number.POSITIVE_INFINITY;
    }
    const nextMs = progress.triedMs + replica.config.heartbeatMs;
    const isUsed = Math.max(replica.lastActivityMs, this.usedMs) > progress.triedMs;
    if (isUsed || progress.match < replica.log.lastIndex || this.timing.watchesMembers) return nextMs;
    // A suspected leader stops its heartbeats until it serves a client again. It may be unreachable while its own calls
    // still work, and its heartbeats would then end every campaign. Only a member whose answer is late gets one. An
    // unanswered append is not enough, because a distant member always has one.
    if (this.suspectedMs > this.usedMs) return Math.max(nextMs, progress.lateFromMs);
    const isNeeded = progress.unansweredSinceMs !== undefined || this.roundTripMs(replica) >= FAR_ROUND_TRIP_MS;
    return isNeeded ? nextMs : Number.POSITIVE_INFINITY;
  }

  /** When the leader of a group of one must renew its own lease. Infinite if the last grant has not been used. */
  selfGrantDueMs({ config, lastActivityMs }: LeadingReplica): number {
    const isNeeded = this.progress.size === 0 && Math.max(lastActivityMs, this.usedMs) > this.selfGrantMs;
    return isNeeded ? this.selfGrantMs + config.heartbeatMs : Number.POSITIVE_INFINITY;
  }

  /**
   * Whether fewer than a majority of the voters still answer (check-quorum, dissertation, section 6.2). A voter counts
   * as silent once it has left appends unanswered for an election timeout. A slow voter gets twice the time of its
   * latest answer, because a new leader would wait for it just as long, and would step down too.
   */
  hasLostMajority({ config, id, membership, nowMs }: LeadingReplica): boolean {
    const { voters } = membership;
    const answering = voters.filter((voter) => {
      const progress = voter === id ? undefined : this.progress.get(voter);
      if (progress?.unansweredSinceMs === undefined) return true;
      const timeoutMs = Math.max(config.electionMaxMs, 2 * Math.min(progress.lastAnswerMs, TIMEOUT_MS_MAX));
      return nowMs - Math.max(progress.unansweredSinceMs, this.quorumFloorMs) < timeoutMs;
    });
    return answering.length < quorumSize(voters.length);
  }

  noteProposed(index: number, bytes: number, nowMs: number): void {
    this.#proposedMs = nowMs;
    this.#uncommitted.push({ index, bytes });
    this.uncommittedBytes += bytes;
  }

  noteCommitted(index: number): void {
    while (this.#uncommitted[0] !== undefined && this.#uncommitted[0].index <= index) {
      this.uncommittedBytes -= this.#uncommitted.shift()?.bytes ?? 0;
    }
  }

  woken(replica: LeadingReplica): void {
    this.leaseFloor = this.sequence;
    this.selfGrantMs = Number.NEGATIVE_INFINITY;
    for (const progress of this.progress.values()) progress.grantedUntilMs = Number.NEGATIVE_INFINITY;
    this.quorumFloorMs = replica.nowMs;
    this.quiescentRound = undefined;
    this.roundWanted = "all";
  }
}

export interface QuiescentRound {
  /** Whether the leader has asked all voters. */
  readonly hasAskedAll: boolean;
  /** When the leader asks the remaining voters. If it has already asked all, it wakes the group at this time. */
  deadlineMs: number;
  /** The members that were asked. They get all entries that they lack. */
  readonly asked: readonly Progress[];
  /** Index of the last entry of the log when the round began. */
  readonly lastIndex: number;
}

// Pure. What a replica knows, whatever its role: its log, its term and vote, the members, and the leases that it has
// granted. replica.ts builds the state machine on it; the role files change it by their rules.

import { checkConfig, isQuietGroup, type ReplicationConfig } from "./config.ts";
import { invariant } from "./invariant.ts";
import type { LeaderState } from "./leader-state.ts";
import type { LogEntry } from "./log/entry.ts";
import { ReplicatedLog } from "./log/log.ts";
import type { LogReader, LostEnd } from "./log/log-reader.ts";
import { isMember, type Membership } from "./membership/membership.ts";
import { MembershipHistory } from "./membership/membership-history.ts";
import type { AppendMessage, SnapshotMeta, StateCheck } from "./message.ts";
import { Outbox } from "./outbox.ts";
import type { Progress } from "./progress.ts";

export type Role = "follower" | "pre_candidate" | "candidate" | "leader";

export class ReplicaState {
  readonly config: ReplicationConfig;
  readonly log: ReplicatedLog;
  /** Collects what the next ready() gives to the driver. The role files add to it. */
  readonly outbox: Outbox;

  /** Highest term seen. Never falls. Persisted. */
  term: number;
  /** The candidate that got this replica's vote in `term`. Set at most once a term. Persisted. */
  vote: string | undefined;
  /** Whether all leases that this replica has granted are over (see HardState.quiesced). Persisted. */
  quiesced: boolean;

  /**
   * The last entry of the log when `term` rose, if this replica had received it in the entry's own term. If a majority has
   * done so, the entry is committed, whatever happened since: each later leader got a vote from one of them. Persisted.
   */
  storedInTerm: LostEnd | undefined;

  /** Whether this replica has granted long leases (see HardState.grantsLongLeases). Persisted. */
  grantsLongLeases: boolean;

  role: Role = "follower";
  /** Leader of `term`. Undefined until it is known. */
  leader: string | undefined;
  /** Leader of the latest term whose leader this replica knew. */
  lastLeader: string | undefined;
  /** Highest index known to be committed. Never falls. */
  commitIndex: number;
  /** Index of the last entry that the driver was told to apply. At most `commitIndex`. */
  appliedIndex: number;
  /**
   * Whether no timers run. Either the group sleeps, or this replica found neither a leader nor a client and gave up.
   * Any message or request wakes it.
   */
  asleep: boolean;
  nowMs: number;
  /** Id of this instance. Earlier instances of the same member had other ids, and only their stored state is known. */
  readonly instance: string;

  /**
   * Until this time, this replica votes for no candidate, because it has granted a lease. Transfers of leadership are
   * an exception.
   */
  leaseGrantedUntilMs: number;
  /** When this replica last heard a leader, or when it started, by its own clock. */
  heardMs: number;
  electionDeadlineMs = Number.POSITIVE_INFINITY;
  /**
   * Whether this replica has reason to believe that the leader is gone. If so, it campaigns as soon as its lease grant
   * ends. Any message of the leader clears this.
   */
  suspectsLeader = false;
  /** Whether the driver has asked the suspected leader in vain. */
  missesLeader = false;
  /** Highest sequence number in the messages of this term's leader. */
  leaderSequence = 0;
  /**
   * A time by this replica's own clock, which limits how stale its reads are. Once everything up to `commitIndex` is
   * applied, the replica has all writes that were acknowledged before this time.
   */
  freshAsOfMs = Number.NEGATIVE_INFINITY;
  /**
   * The leader's clock in its newest message, and this replica's clock when that message arrived. `asOfMs`: what this
   * replica's clock showed at least when the message left. Absent: not known.
   */
  leaderClock: { readonly sentAtMs: number; readonly receivedMs: number; readonly asOfMs?: number } | undefined;
  /** From the last message with `isDrained`: no entry after `index` is proposed before `atMs`, by the leader's clock. */
  drained: { readonly index: number; readonly atMs: number } | undefined;
  /** As an observer: end of this instance's lease, by its own clock (read-leases.ts). */
  leasedUntilMs = Number.NEGATIVE_INFINITY;
  /** As an observer: when a client last made a strong read that a lease would answer. */
  strongReadMs = Number.NEGATIVE_INFINITY;
  /** As an observer: all entries up to this index are settled. */
  settledIndex = 0;
  /**
   * When a client or leader last needed this replica. If that is long ago, the replica goes to sleep after a failed
   * election.
   */
  lastActivityMs: number;

  /** When a client last asked this replica for a read below `strong`. Set by the code that answers reads. */
  readMs = Number.NEGATIVE_INFINITY;
  /** Whether the newest reply to the leader said that clients read here. If not, the leader may spare this follower. */
  hasToldOfReaders = false;

  /** Number of received entries that did not match their checksum. */
  damagedEntries = 0;
  /** Newest hash of this replica's state. Set by the code that applies the entries. */
  stateCheck: StateCheck | undefined;
  /** The state hash that was last sent to the leader. */
  toldCheck: StateCheck | undefined;
  /** As leader: whether a member has reported a new state hash. The code that compares the hashes clears this. */
  hasNewChecks = false;
  /** Whether the leader has found that this replica's state differs from the majority's. */
  mustBeginAnew = false;
  /** Whether a member has replied that this replica is not in the group. The code that reads this flag clears it. */
  isDisowned = false;

  /** Read replicas that have asked this replica for news, by id. Served while it leads. */
  readonly observers = new Map<string, Observer>();
  /** Id of the last read that was added for an observer. */
  lastQuestionId = 0;
  /**
   * As an observer: index of the first entry in the leader's log. If this replica restarted from an earlier checkpoint,
   * it would need a snapshot.
   */
  leaderFirstIndex = 0;

  /** What this replica is telling the standby. Undefined: nothing. */
  visit: StandbyVisit | undefined;
  /** Highest index up to which the standby has stored the state, as far as it has told this replica. */
  standbyIndex = 0;

  votes = new Map<string, boolean>();
  /** As candidate: voters whose log ended like this replica's when they voted. */
  readonly sameLogs = new Set<string>();
  /** Those of them that have received the last entry in its own term. */
  readonly sameLogsInTerm = new Set<string>();
  /**
   * As pre-candidate: when a majority may really vote for it. By then, its own lease grant has ended, and those of the
   * members that granted its pre-vote.
   */
  electableMs = Number.POSITIVE_INFINITY;
  /** As pre-candidate: until then, a voter that has not answered may be a leader that lives. */
  leaderDueMs = Number.NEGATIVE_INFINITY;
  /**
   * When the first message of a new leader arrives at the latest, if the candidate that got this replica's vote has
   * won.
   */
  winnerDueMs = Number.NEGATIVE_INFINITY;
  /** The term for which this replica has already let another candidate go first. */
  yieldedTerm: number | undefined;
  /** Until then, that candidate goes first, even if a client wakes this replica. */
  yieldsUntilMs = Number.NEGATIVE_INFINITY;
  /**
   * As candidate: whether all leases are over that this replica and its voters have granted. Then no earlier leader can
   * have granted a lease to a read replica since.
   */
  isElectedAtRest = false;
  /** Whether the old leader asked for the running election to transfer its leadership. */
  isTransferElection = false;
  leaderState: LeaderState | undefined;
  /**
   * Whether this replica led the group before it fell asleep, and a client has now woken it. Not persisted. Cleared by
   * the first campaign.
   */
  ledSleepingGroup = false;
  /** Whether the running election is to leave the group asleep (quiet.ts). */
  isQuietElection = false;
  /** As candidate: voters that it asks only if the others do not answer in time. */
  votersLeft: readonly string[] = [];
  /** Requests that have reached this replica as leader, since `sinceMs`. */
  readonly quietWindow = { sinceMs: Number.NEGATIVE_INFINITY, requests: 0 };

  #memberships: MembershipHistory;

  /**
   * Restores the state from storage. `appliedIndex`: last entry in the state machine's checkpoint. `nowMs`: the clock
   * at start.
   */
  constructor(config: ReplicationConfig, reader: LogReader, appliedIndex: number, nowMs: number) {
    checkConfig(config);
    this.config = config;
    this.log = new ReplicatedLog(reader, config.logCacheBytesMax);
    this.outbox = new Outbox(config.id);
    this.term = reader.hardState.term;
    this.vote = reader.hardState.vote;
    this.quiesced = reader.hardState.quiesced;
    this.grantsLongLeases = reader.hardState.grantsLongLeases === true;
    this.storedInTerm = reader.hardState.storedInTerm;
    invariant(appliedIndex >= this.log.snapshot.index, "the checkpoint reaches the start of the log");
    invariant(appliedIndex <= this.log.lastIndex, "the checkpoint does not go beyond the end of the log");
    const committed = Math.max(reader.commitIndex, reader.hardState.commit ?? 0);
    this.commitIndex = Math.max(appliedIndex, Math.min(committed, this.log.lastIndex));
    this.appliedIndex = appliedIndex;
    this.nowMs = nowMs;
    this.instance = `${nowMs}.${config.random()}`;
    this.lastActivityMs = nowMs;
    this.heardMs = nowMs;
    this.#memberships = new MembershipHistory(reader.snapshot);
    for (const entry of reader.configEntries()) this.#memberships.note(entry);
    this.asleep = this.quiesced;
    // A restarted replica does not know which leases it granted, so it assumes the longest one, granted just now.
    const grantedMs = this.grantsLongLeases ? config.electionMinMs : config.leaseMs;
    this.leaseGrantedUntilMs = this.quiesced ? Number.NEGATIVE_INFINITY : nowMs + grantedMs;
  }

  get id(): string {
    return this.config.id;
  }

  get membership(): Membership {
    return this.#memberships.membership;
  }

  get membershipIndex(): number {
    return this.#memberships.index;
  }

  /**
   * Whether the current membership is committed. The members may change again only after that. Otherwise majorities
   * might not overlap.
   */
  get isMembershipCommitted(): boolean {
    return this.membershipIndex <= this.commitIndex;
  }

  /**
   * The leader, as far as this replica can tell. In a sleeping group it may remember only whom it voted for. That
   * candidate has probably won, and knows better. Undefined: this replica has to look for a leader itself.
   */
  get likelyLeader(): string | undefined {
    if (this.leader !== undefined || !this.asleep || this.vote === this.id || !isQuietGroup(this)) return this.leader;
    return this.membership.voters.find((voter) => voter === this.vote);
  }

  /** Whether this replica has received the last entry of its log in the entry's own term. */
  get hasEndOfItsTerm(): boolean {
    const { lastIndex, lastTerm } = this.log;
    return lastTerm === this.term || (this.storedInTerm?.index === lastIndex && this.storedInTerm.term === lastTerm);
  }

  /** Raises the term, and forgets the vote of the old one. */
  raiseTerm(term: number): void {
    const { lastIndex, lastTerm } = this.log;
    if (lastTerm === this.term) this.storedInTerm = { index: lastIndex, term: lastTerm };
    this.term = term;
    this.vote = undefined;
    this.leaderSequence = 0;
  }

  get isVoter(): boolean {
    return this.membership.voters.includes(this.id);
  }

  /** The membership that applied at `index`, for a snapshot that ends there. */
  membershipAt(index: number): Membership {
    return this.#memberships.at(index);
  }

  isMember(id: string): boolean {
    return isMember(this.membership, id);
  }

  /** Sets the replica's time. If the clock has jumped back, the time stands still. */
  advanceClock(nowMs: number): void {
    if (nowMs > this.nowMs) this.nowMs = nowMs;
  }

  appendToLog(entries: readonly LogEntry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    invariant(first.index > this.commitIndex, "committed entries are never replaced");
    this.#memberships.truncateFrom(first.index);
    this.log.append(entries);
    for (const entry of entries) if (entry.kind === "config") this.#memberships.note(entry);
  }

  commitTo(index: number): void {
    if (index <= this.commitIndex) return;
    invariant(index <= this.log.lastIndex, "only entries in the log are committed");
    this.commitIndex = index;
  }

  /** Called with the leader's newest message, after its entries were accepted. */
  noteDrained({ isDrained, commit, sentAtMs }: Pick<AppendMessage, "isDrained" | "commit" | "sentAtMs">): void {
    if (isDrained === true && this.commitIndex >= commit) this.drained = { index: commit, atMs: sentAtMs };
  }

  /** Replaces the whole log by a snapshot, which holds applied entries only. */
  replaceLog(snapshot: SnapshotMeta): void {
    this.log.resetTo(snapshot);
    this.commitIndex = snapshot.index;
    this.appliedIndex = snapshot.index;
    this.#memberships = new MembershipHistory(snapshot);
  }

  /**
   * Drops log entries up to `index`, which must be applied and in a checkpoint. The driver deletes them from storage.
   */
  compactTo(index: number): void {
    invariant(index <= this.appliedIndex, "only applied entries are compacted");
    const term = this.log.term(index);
    invariant(term !== undefined, "the compaction point is in the log");
    this.log.compactTo({ index, term, membership: this.membershipAt(index) });
    this.#memberships.compactTo(index);
  }
}

/** What a leader knows about one observer. `check` and `repair` are those of `Progress`. */
export interface Observer extends Pick<Progress, "id" | "instance" | "check" | "repair"> {
  /** Index of the next entry to send. */
  next: number;
  /** Number of `news` that want a reply and have none. */
  inFlight: number;
  /** Term in which this leader sends a snapshot, because its log no longer has the entry at `next`. 0: it sends none. */
  snapshotTerm: number;
  /**
   * The observer's last question, until fresh news answer it. `readId`: the read by which the leader confirms its
   * leadership for this question. `term`: this replica's term when it arrived.
   */
  question: { readonly readId: number; readonly clockMs: number; readonly term: number } | undefined;
  /** Whether that read has been added. A replica that is asked before it leads adds it later. */
  isConfirming: boolean;
  /** Like `NewsMessage.freshAsOfMs`, for a leader without a lease. */
  freshAsOfMs: number;
  /** Whether the next message answers the observer's own call. */
  isCalling: boolean;
  /** Whether the observer gets a lease with the news. */
  wantsLease: boolean;
  /** The observer knows that the entries up to this index are settled. */
  settledTold: number;
  /** The observer's clock in its latest message, and the leader's clock when that message arrived. */
  clockMs: number;
  heardMs: number;
  readonly instance: string;
  /** The leader forgets the observer at this time. */
  untilMs: number;
}

/** What a replica is about to tell the standby. */
export interface StandbyVisit {
  readonly id: string;
  /** Index of the first entry that the last `keep` contained. */
  readonly from: number;
  /** Index of the last entry that it contained. Below `from` if it contained none. */
  readonly sentUpTo: number;
  /** The visit has succeeded once the standby has stored the state after this entry. */
  readonly upTo: number;
  /** Term in which this leader sends the standby a snapshot. 0: it sends none. */
  readonly snapshotTerm: number;
  /**
   * Index of the first entry that the standby lacks, while the visit waits for the woken group: for a commit, or for a
   * leader that can send a snapshot. Absent: it waits for the standby.
   */
  readonly resumeFrom?: number | undefined;
}

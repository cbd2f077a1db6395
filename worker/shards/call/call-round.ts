// One round of a call: it asks the replicas of one shard, each once (twice after an error), which bounds the hops. The
// round chooses the next replica, and says how long to wait for its answer. shard-call.ts decides
// what follows from the answers.

import { type LatencyEstimator, RECENT_MS } from "../../../common/time/latency-estimator.ts";
import { DEFAULT_URGENCY } from "../../../durable/wire/protocol.ts";
import type { RequestBudget } from "../../../routing/balancing/request-budget.ts";
import { type CallWindow, OVERDUE_MS } from "../../../routing/health/call-window.ts";
import { ROUND_TRIP_MARGIN } from "../../../routing/regions/region-distance.ts";
import { quorumSize } from "../../../routing/topology/quorum.ts";
import type { ReplicaAddress } from "../ports.ts";
import type { CallContext, CallPlan, CallResult } from "./call-plan.ts";
import type { GroupMember } from "./group-member.ts";
import type { ShardGroup } from "./shard-group.ts";

export interface Attempt {
  /** The group that `member` belongs to. The call may have gone on to another shard before the answer arrives. */
  readonly group: ShardGroup;
  readonly member: GroupMember;
  readonly address: ReplicaAddress;
  readonly startedMs: number;
  /** If there is no answer by this time, the replica may be down. */
  silentAtMs: number;
  /** How long the replica may be silent. */
  readonly silenceMs: number;
  /** The call stops waiting for this attempt at this time. */
  readonly endsAtMs: number;
  /**
   * The term of the leader that the edge knew when it sent the attempt. 0: no leader had answered or been named yet.
   */
  readonly term: number;
  /** What the attempt says in `ShardHeader.suspectedTerm`. */
  readonly suspectedTerm: number | undefined;
  /** Whether the reply's latency is a fair sample: false if the replica may hold the request on purpose. */
  readonly isTimed: boolean;
  /** Whether a result shows that the replica leads and reaches a majority. */
  readonly provesLeader: boolean;
  /** Whether the group's objects may have to start first. */
  readonly mayStart: boolean;
  /** The window in which the attempt counts. */
  readonly window: CallWindow | undefined;
  /** Removes the attempt from the replica's calls in flight. */
  readonly release: () => void;
  /** Whether the missing answer was counted as evidence that the replica is down. */
  isSilent: boolean;
}

/** Minimum hedge delay. Before that, the first reply is usually on its way already. */
export const HEDGE_AFTER_MS_MIN = 10;

/** An attempt lasts at least this many times its timeout. After one timeout, the replica only counts as silent. */
const ATTEMPT_PER_SILENCE = 2;

/**
 * The share of requests that the edge still sends to a replica that sheds load. The edge rejects the others itself.
 * These probes show when the shedding ends.
 */
const SHED_PROBE_SHARE = 0.1;

/**
 * Number of round trips to a majority before a quiescent group answers: pre-votes, votes, and the first entry of the
 * term.
 */
export const ELECTION_ROUNDS = 3;

/** A request with this share of its time left is never too late, because only a call can measure the queue again. */
const NEW_REQUEST_SHARE = 0.9;

export const NEVER = Number.POSITIVE_INFINITY;

/** What the edge knows about a group. Once it knows more, a request that no replica could serve may succeed. */
interface GroupState {
  readonly leader: GroupMember | undefined;
  readonly term: number;
  readonly trusted: number;
}

export class CallRound<Result extends CallResult> {
  readonly group: ShardGroup;
  readonly #context: CallContext;
  readonly #plan: CallPlan<Result>;
  readonly #asked: GroupMember[] = [];
  /** The replicas that have refused the request in this round because of overload. */
  readonly #busy = new Set<GroupMember>();
  /**
   * The replicas that may answer, best first. Undefined: only the leader can answer, or `choose` was not called yet.
   */
  #order: readonly GroupMember[] | undefined;

  /** What the edge knew about the group when the call last paused. */
  #known: GroupState | undefined;
  /** Number of the call's pauses, in all rounds. */
  #pauses = 0;
  /** The term in which the call last asked the replica that it took for the leader. -1: it has not asked one. */
  #askedTerm = -1;

  constructor(context: CallContext, plan: CallPlan<Result>, group: ShardGroup) {
    this.#context = context;
    this.#plan = plan;
    this.group = group;
  }

  /** Begins the call's next round. `inFlight`: attempts of earlier rounds. Their replicas are not asked again in it. */
  next(group: ShardGroup, inFlight: readonly Attempt[]): CallRound<Result> {
    const round = new CallRound(this.#context, this.#plan, group);
    // A direct call that hangs does not hold up a forwarded one.
    const nowMs = this.#context.now();
    const awaited = inFlight.filter(({ member, address }) => address.via ?? !group.routeTo(member, nowMs).via);
    round.#asked.push(...awaited.map(({ member }) => member));
    round.#pauses = this.#pauses;
    if (group.view.shard === this.group.view.shard) round.#askedTerm = this.#askedTerm;
    return round;
  }

  /** Returns the replica to ask next, or undefined if the round has asked every eligible replica. */
  choose(nowMs: number): GroupMember | undefined {
    const { group } = this;
    this.#order ??= this.#orderAt(nowMs);
    if (this.#order !== undefined) return this.#order.find((member) => !this.#asked.includes(member));
    const { leader, members } = group;
    if (leader !== undefined && !this.#asked.includes(leader) && leader.health.isAllowed(nowMs)) return leader;
    // No leader is known, but any replica that answers can name it. A suspect replica is asked only if all are suspect,
    // because a write that gets lost there ends as `unknown`.
    const trusted = members.filter((member) => group.isTrusted(member, nowMs));
    const unasked = members.filter((member) => !this.#asked.includes(member));
    let open = trusted.length > 0 ? unasked.filter((member) => trusted.includes(member)) : unasked;
    // Race: the healthy replicas were silent during a slow election, and only a faulty one that refuses at once is trusted.
    if (open.length === 0 && this.#plan.isRepeatable)
      open = unasked.filter((one) => one !== group.suspectedLeader && one.health.isAllowed(nowMs));
    const ordered = this.#context.balanced(open, nowMs, this.#plan.balance);
    // Race: if all replicas are suspect, the policy might choose the dead leader again and again, and each write would
    // be lost there. So the suspected leader comes last, and a replica whose breaker allows a probe comes first.
    const others = ordered.filter((member) => member !== group.suspectedLeader);
    // A write that cannot be repeated has one attempt, and by the next write every breaker allows a probe again. So
    // such writes go to the replica whose last failure is the oldest.
    if (trusted.length === 0 && !this.#plan.isRepeatable)
      others.sort((one, other) => one.health.failedMs - other.health.failedMs);
    return others.find(({ health }) => health.isAllowed(nowMs)) ?? others[0] ?? ordered[0];
  }

  noteAsked(member: GroupMember): void {
    this.#asked.push(member);
    if (member === this.group.leader) this.#askedTerm = this.group.leaderTerm;
  }

  hasAsked(member: GroupMember): boolean {
    return this.#asked.includes(member);
  }

  /** Whether the round has asked the replica that the edge takes for the leader. */
  get hasAskedLeader(): boolean {
    return this.group.leader !== undefined && this.#asked.includes(this.group.leader);
  }

  /** Whether only the leader can answer. Valid after `choose`. */
  get needsLeader(): boolean {
    return this.#order === undefined;
  }

  /** Whether the replica's window has room, and `budget` pays for the attempt. Without a budget, the attempt is free. */
  maySend(member: GroupMember, nowMs: number, budget?: RequestBudget): boolean {
    const { leader, leaderTerm } = this.group;
    if (this.#windowOf(member)?.isFull(nowMs, member !== leader) === true) return false;
    // The first attempt at the leader of a term is free. Otherwise a call could starve while that leader serves others.
    const isNewLeader = this.needsLeader && member === leader && leaderTerm > this.#askedTerm;
    if (budget === undefined || isNewLeader) return true;
    // A hot key's retries would fill the queues that its pauses are to drain.
    const isFlooded = this.needsLeader && this.#context.throttle.windowOf(this.#plan.flow)?.isFlooded === true;
    return !isFlooded && budget.maybeSpend(nowMs);
  }

  /** Whether the failed attempt may be repeated at its replica: once in a round, if the retry budget pays for it. */
  mayRepeat({ member }: Attempt, nowMs: number): boolean {
    const isFirst = this.#asked.indexOf(member) === this.#asked.lastIndexOf(member);
    return isFirst && this.maySend(member, nowMs, this.#context.retries);
  }

  noteBusy(member: GroupMember): void {
    this.#busy.add(member);
  }

  /**
   * Whether the known leader or a majority has refused the request because of overload. One busy replica that does not
   * lead must not fail a request, and neither must a suspected leader while its followers elect a successor.
   */
  get isLeaderBusy(): boolean {
    const { leader, members } = this.group;
    return (leader !== undefined && this.#busy.has(leader)) || this.#busy.size >= quorumSize(members.length);
  }

  /** Whether the leader is overloaded, and its answer would probably come after the deadline. */
  isHopeless(deadlineAtMs: number, nowMs: number): boolean {
    if (deadlineAtMs - nowMs >= OVERDUE_MS) return false;
    const { leader } = this.group;
    return this.#isOverloaded(nowMs) || (leader !== undefined && this.isTooLate(leader, deadlineAtMs, nowMs));
  }

  /** Whether the call would still be in the replica's queue at the deadline, and so take its capacity in vain. */
  isTooLate(member: GroupMember, deadlineAtMs: number, nowMs: number): boolean {
    const neededMs = Math.min(member.window.queueMs(nowMs), NEW_REQUEST_SHARE * this.#context.times.deadlineMs);
    return this.needsLeader && Math.max(0, deadlineAtMs - nowMs) < neededMs;
  }

  #isOverloaded(nowMs: number): boolean {
    const { leader } = this.group;
    return leader !== undefined && this.#windowOf(leader)?.isFull(nowMs) === true;
  }

  /** Undefined: any replica may answer, or the leader may hold the request on purpose and is not congested. */
  #windowOf(member: GroupMember): CallWindow | undefined {
    const { waitsMs = 0, waitsForOthers = false } = this.#plan;
    const mayBeHeld = member === this.group.leader && (waitsMs > 0 || waitsForOthers);
    const isExempt = mayBeHeld && !member.window.isCongested(this.#context.now());
    return this.needsLeader && !isExempt ? member.window : undefined;
  }

  /** Whether a replica other than the leader may answer, and has not been asked yet. */
  get hasAlternative(): boolean {
    return this.#order?.some((member) => !this.#asked.includes(member)) === true;
  }

  /** Notes what the edge knows about the group, and returns when the next round begins. */
  pause(nowMs: number): number {
    const { backoffMinMs, backoffMaxMs, silenceMsMin } = this.#context.times;
    this.#known = stateOf(this.group, nowMs);
    // Many calls may wait for an overloaded leader. Their timers must not overload the edge.
    const backoffMs = Math.min(
      backoffMinMs * 2 ** this.#pauses++,
      this.#isOverloaded(nowMs) ? silenceMsMin : backoffMaxMs,
    );
    // Waits for a random time between half of the pause and all of it, so that requests that failed together do not
    // return together.
    return nowMs + backoffMs * (0.5 + this.#context.random() / 2);
  }

  /**
   * Whether it is worth asking again, because other requests have learned something since the `pause`. `group`:
   * the group that owns the slot now.
   */
  hasGroupImproved(group: ShardGroup, nowMs: number): boolean {
    if (group !== this.group || this.#known === undefined) return true;
    const { leader, term, trusted } = stateOf(group, nowMs);
    if (trusted > this.#known.trusted) return true;
    return leader !== undefined && (leader !== this.#known.leader || term !== this.#known.term);
  }

  /** Notes that the replica has shed a call, and will shed more. */
  noteShed(member: GroupMember, forMs: number, fromUrgency: number): void {
    this.#countRefusal(member);
    this.#backOff(member, forMs, fromUrgency);
  }

  #backOff(member: GroupMember, forMs: number, fromUrgency: number): void {
    const nowMs = this.#context.now();
    member.shedding = { untilMs: nowMs + forMs, fromUrgency };
    if (this.needsLeader) this.group.onShed(member, nowMs);
  }

  /** The platform sheds without regard to urgency. If it has shed a hot key's call, only that key backs off. */
  noteShedByPlatform({ member, startedMs }: Attempt, isAccountLoad: boolean): void {
    const { now, throttle, times } = this.#context;
    if (!isAccountLoad) this.#countRefusal(member);
    const window = throttle.windowOf(this.#plan.flow);
    window?.onShed(startedMs);
    if (window === undefined) this.#backOff(member, times.overloadedRetryAfterMs, 0);
    else if (this.needsLeader) this.group.onShed(member, now());
  }

  /** A hot key's refusals are no reason for the cluster to grow. */
  #countRefusal({ refusals }: GroupMember): void {
    if (this.#context.throttle.windowOf(this.#plan.flow) === undefined) refusals.add(this.#context.now());
  }

  /** Whether to reject the request at the edge, because the replica currently sheds requests of this urgency. */
  isShed({ shedding }: GroupMember, nowMs: number): boolean {
    if (shedding === undefined || nowMs >= shedding.untilMs) return false;
    return (
      (this.#plan.urgency ?? DEFAULT_URGENCY) >= shedding.fromUrgency && this.#context.random() >= SHED_PROBE_SHARE
    );
  }

  /** Records that the member is called now. `wasRedirected`: a replica has sent the call to the leader. */
  beginAttempt(member: GroupMember, nowMs: number, wasRedirected: boolean): Attempt {
    const { isRepeatable, rarelyWaitsMs = 0, waitsMs = 0 } = this.#plan;
    const { group } = this;
    const timeoutMs = this.#timeoutMs(member, nowMs);
    const wakingMs = this.#wakingMs(member, nowMs);
    // Silence behind a known queue is no failure, and further calls would only lengthen that queue.
    const expectedMs = waitsMs + wakingMs + group.queueAllowanceMs(member, nowMs);
    // A quiescent leader has no lease, so it asks its distant followers before it answers a strong read.
    const needsQuorum = wakingMs > 0 && this.#order === undefined && !isWrite(this.#plan);
    // Hibernated objects have to start first, which can take long on a busy machine. So a request that
    // cannot be repeated waits until the deadline.
    const mayWake = !isRepeatable && !group.isAwake(nowMs);
    const attemptMs =
      Math.max(this.#context.times.attemptMs, timeoutMs * ATTEMPT_PER_SILENCE) + expectedMs + rarelyWaitsMs;
    const endCall = member.health.onCall(nowMs);
    const window = this.#windowOf(member);
    const leaveWindow = window?.begin(nowMs);
    return {
      group,
      member,
      address: group.routeTo(member, nowMs, this.needsLeader && (this.#plan.waitsMs !== undefined || !isRepeatable)),
      startedMs: nowMs,
      silentAtMs: nowMs + timeoutMs + expectedMs,
      silenceMs: timeoutMs + expectedMs,
      endsAtMs: mayWake ? NEVER : nowMs + attemptMs,
      term: group.leaderTerm,
      suspectedTerm: this.#suspectedTerm(member, wasRedirected),
      isTimed: this.#plan.waitsMs === undefined && this.#plan.waitsForOthers !== true && !needsQuorum,
      provesLeader: this.needsLeader && this.#plan.boundMs === undefined,
      mayStart: group.mayHaveHibernated(nowMs),
      window,
      release() {
        endCall();
        leaveWindow?.();
      },
      isSilent: false,
    };
  }

  /**
   * A call that needs the leader asks another replica only if the leader has failed it. A call that any replica may answer
   * needs no election until it is redirected.
   */
  #suspectedTerm(member: GroupMember, wasRedirected: boolean): number | undefined {
    const { leader, leaderTerm } = this.group;
    const isSuspected = this.needsLeader ? member !== leader : leader === undefined && wasRedirected;
    return isSuspected && leaderTerm > 0 ? leaderTerm : undefined;
  }

  /** Returns the time at which to ask one more replica, if `attempt` has no answer by then. */
  hedgeAtMs({ member, startedMs, silentAtMs }: Attempt): number {
    const { isPointRead, hedgeAfterMs, isRepeatable } = this.#plan;
    if (!isRepeatable) return NEVER;
    // If only the leader can answer, another replica would just redirect the request to it.
    if (hedgeAfterMs === undefined || this.#order === undefined || !isHedged(this.#plan, this.#context))
      return silentAtMs;
    const travelMs = ROUND_TRIP_MARGIN * member.roundTripMs;
    const tailMs = isPointRead === true ? member.health.latency.tailMs(startedMs) : undefined;
    const delayMs = tailMs === undefined ? travelMs + hedgeAfterMs : Math.max(HEDGE_AFTER_MS_MIN, travelMs, tailMs);
    return startedMs + delayMs + this.#wakingMs(member, startedMs);
  }

  /**
   * How much longer than usual the answer may take, because the group may be quiescent and its voters far apart. A
   * request that needs a leader waits for an election, any other for one round trip to another replica.
   */
  #wakingMs(member: GroupMember, nowMs: number): number {
    if (nowMs - this.group.servedMs < RECENT_MS || member === this.group.near?.member) return 0;
    const needsLeader = this.#order === undefined || this.#plan.boundMs !== undefined;
    return ROUND_TRIP_MARGIN * member.spreadMs * (needsLeader ? ELECTION_ROUNDS : 1);
  }

  #orderAt(nowMs: number): readonly GroupMember[] | undefined {
    const { boundMs } = this.#plan;
    const order = this.#plan.order(this.group, nowMs);
    // A follower that usually lags by more than the bound would refuse the read.
    return order === undefined || boundMs === undefined ? order : this.group.freshEnough(order, boundMs, nowMs);
  }

  #timeoutMs({ health: { latency }, writeLatency }: GroupMember, nowMs: number): number {
    if (this.#order !== undefined) return latency.timeoutMs(nowMs);
    // If the leader is just committing another write, a new write first waits for that commit: one more round trip to a
    // majority.
    const commitMs = writeLatency.meanMs - latency.meanMs;
    const writeMs = writeLatency.timeoutMs(nowMs, commitMs);
    // A strong read may take as long as a write, because a leader without a lease first asks a majority.
    return isWrite(this.#plan) ? writeMs : Math.max(latency.timeoutMs(nowMs), writeMs);
  }
}

function stateOf(group: ShardGroup, nowMs: number): GroupState {
  return { leader: group.leader, term: group.leaderTerm, trusted: group.countTrusted(nowMs) };
}

/** Returns the group to ask, by the newest topology that the edge knows. Undefined: the topology has no such shard. */
export function currentGroup(
  context: CallContext,
  { shard, slot }: Pick<CallPlan<never>, "shard" | "slot">,
): ShardGroup | undefined {
  return shard === undefined ? context.groupOf(slot) : context.groupOfShard(shard);
}

/**
 * Whether the plan sends hedges. A second request counts as a hedge only if it leaves before the first replica counts
 * as silent. Otherwise it is a retry, and the retry budget pays for it.
 */
export function isHedged({ hedgeAfterMs }: Pick<CallPlan<never>, "hedgeAfterMs">, { times }: CallContext): boolean {
  return hedgeAfterMs !== undefined && hedgeAfterMs < times.silenceMsMin;
}

export function isWrite(plan: Pick<CallPlan<CallResult>, "unknown">): boolean {
  return plan.unknown !== undefined;
}

export function estimatorOf(plan: Pick<CallPlan<CallResult>, "unknown">, member: GroupMember): LatencyEstimator {
  return isWrite(plan) ? member.writeLatency : member.health.latency;
}

// Updates what the edge knows about a group from the reply to one attempt.

import type { HotMark } from "../../../durable/wire/hot-flow.ts";
import { ROUND_TRIP_MARGIN } from "../../../routing/regions/region-distance.ts";
import type { Redirect } from "../operations.ts";
import type { CallContext, CallPlan, CallResult } from "./call-plan.ts";
import { type Attempt, estimatorOf, isWrite } from "./call-round.ts";
import { QUEUE_TARGET_MS } from "./hot-key-throttle.ts";

/** The round trip of an edge that does not know its region: about the longest between two regions. */
const UNKNOWN_ROUND_TRIP_MS = 250;

/** Notes how long a call has waited in the platform's queue, if the replica has marked its reply. */
export function learnQueue(
  { now, throttle }: CallContext,
  { group, member, startedMs }: Pick<Attempt, "group" | "member" | "startedMs">,
  flow: string | undefined,
  reply: { readonly status: string } & HotMark,
): void {
  const { busyHeldMs, hotHeldMs, status } = reply;
  const travelMs = ROUND_TRIP_MARGIN * member.roundTripMs || UNKNOWN_ROUND_TRIP_MS;
  if (busyHeldMs !== undefined) member.window.onQueued(startedMs, now(), now() - startedMs - busyHeldMs - travelMs);
  const queuedMs = hotHeldMs === undefined ? undefined : now() - startedMs - hotHeldMs - travelMs;
  // A prompt refusal says nothing about the leader's queue. A slow one counts, because heartbeats wait in its queue.
  if ((status === "not_leader" || status === "unavailable") && (queuedMs ?? 0) <= QUEUE_TARGET_MS) return;
  if (queuedMs !== undefined) group.noteQueue(queuedMs, now());
  else if (member === group.leader) group.limitQueue(now() - startedMs - travelMs);
  // The queue explains the silence that may have opened the replica's breaker.
  if ((queuedMs ?? member.window.queueMs(now())) > QUEUE_TARGET_MS) member.health.reset();
  if (flow !== undefined) throttle.onReply(flow, startedMs, queuedMs);
}

/** Notes what the reply shows about the replica and its group, whether or not the call still waits for it. */
export function learnFromReply<Result extends CallResult>(
  context: CallContext,
  plan: CallPlan<Result>,
  { group, member, address, startedMs, term, isTimed, mayStart, provesLeader, window }: Attempt,
  reply: Result | Redirect,
): void {
  const nowMs = context.now();
  learnQueue(context, { group, member, startedMs }, plan.flow, reply);
  member.health.onReply();
  if (address.via === undefined) member.route.onReached();
  // Race: this call was so slow that it has counted as a failure, which has ended the forwarding.
  else if (reply.status === "ok") member.route.onConfirmed(address.via, nowMs);
  window?.onEnd(startedMs, nowMs);
  const { boundMs } = plan;
  if (boundMs !== undefined && reply.status === "not_leader") member.lag.onRefused(boundMs, nowMs);
  if (reply.status !== "ok") {
    // A refused bounded read shows only that the replica lags, which `lag` has recorded.
    if (boundMs === undefined && member === group.near?.member) group.near.onRefused(nowMs);
    return;
  }
  const { from } = reply;
  group.servedMs = nowMs;
  // If the answer had to wait for an election, its latency says nothing about how long answers take.
  const hadElection = term > 0 && from.term > term;
  estimatorOf(plan, member).onReply(isTimed && !hadElection ? nowMs - startedMs : undefined, nowMs, mayStart);
  if (from.role === "leader") group.confirmLeader(member, from.term, nowMs);
  else group.confirmFollower(member);
  if (from.role !== "leader" && boundMs !== undefined) member.lag.onServed(boundMs);
  if ("hasReadReplica" in reply) group.near?.begin();
  if (isTimed && member === group.near?.member) group.near.onServed(startedMs, nowMs);
  if (provesLeader && from.role === "leader") member.ledMs = nowMs;
  // Race: a follower answers a retry with its current term. The leader of that term may have another, uncommitted entry
  // at the follower's commit index (Raft, figure 8). Reads would take that entry for committed.
  if (isWrite(plan) && from.role === "leader") group.noteAcknowledged(from);
}

// Updates what the edge knows about a group from the reply to one attempt.

import type { Redirect } from "../operations.ts";
import type { CallPlan, CallResult } from "./call-plan.ts";
import { type Attempt, estimatorOf, isWrite } from "./call-round.ts";

/** Notes what the reply shows about the replica and its group, whether or not the call still waits for it. */
export function learnFromReply<Result extends CallResult>(
  plan: CallPlan<Result>,
  { group, member, address, startedMs, term, isTimed, mayStart, provesLeader, window }: Attempt,
  reply: Result | Redirect,
  nowMs: number,
): void {
  member.health.onReply();
  if (address.via === undefined) member.route.onReached();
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

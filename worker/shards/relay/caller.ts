// A request that a relay has not answered yet, and what its lanes need to call the shard for it. Platform-free.

import { UNCOUNTED } from "../../../common/keys/count-label.ts";
import type { CallContext } from "../call/call-plan.ts";
import type { ShardRequests } from "../client/shard-requests.ts";
import type { FinalRefusal } from "../operations.ts";
import type { RelayedResult } from "../relay-protocol.ts";
import type { TopologyHolder } from "../topology-holder.ts";

/** The result of a request that the edge must send to the shard itself. */
export const DECLINED = undefined;

export interface Caller {
  /** Whose share of the relay it uses. */
  readonly tenant: string;
  readonly urgency: number;
  /** The epoch of its edge's topology. */
  readonly epoch: number;
  readonly arrivedMs: number;
  /** The deadline, by the relay's clock. */
  readonly endMs: number;
  isWaiting: boolean;
  /** Whether a call has reported this request to the shard, which counts it. */
  isReported: boolean;
  /** Does nothing if the caller has its answer already. */
  answer(result: RelayedResult | typeof DECLINED): void;
  readonly answered: Promise<RelayedResult | typeof DECLINED>;
}

export interface ShardAccess {
  readonly requests: Pick<ShardRequests, "batch"> & { withDeadline(deadlineMs: number): Pick<ShardRequests, "fill"> };
  readonly context: Pick<CallContext, "timers" | "now" | "times" | "counts" | "maybeInstall">;
  readonly topology: TopologyHolder;
  /** The id under which replicas count this relay among their readers. */
  readonly isolate: string;
}

/**
 * Returns the options of one call for these callers, which then count as reported. The call has their highest urgency. The relay
 * counts their hits and misses when it answers them.
 */
export function optionsFor({ isolate }: ShardAccess, callers: readonly Caller[]) {
  let [urgency, relayedReads] = [Number.POSITIVE_INFINITY, 0];
  for (const caller of callers) {
    urgency = Math.min(urgency, caller.urgency);
    if (!caller.isReported) relayedReads++;
    caller.isReported = true;
  }
  return { urgency, isolate, relayedReads, countLabel: UNCOUNTED };
}

/**
 * Says whom the refusal of a shared call concerns.
 *
 * - `relay`: the relay's own subrequests or release are the cause, so the edges may succeed without it.
 * - `owner`: one token has used up its share of the leases.
 * - `sender`: only the request for which the call was made fails, as it would without a relay.
 */
export function concernOf(refusal: FinalRefusal): "relay" | "owner" | "sender" | "all" {
  if (refusal.status === "full" && refusal.isPlatformLimit) return "relay";
  if (refusal.status === "unavailable" && refusal.isUnsupported) return "relay";
  if (refusal.status === "full" && refusal.isTable) return "owner";
  return "isByPlatform" in refusal || (refusal.status === "invalid" && refusal.code === undefined) ? "sender" : "all";
}

/** Passes the refusal of a call on, if it concerns this caller. `isSender`: the call was made for it. */
export function passOn(refusal: FinalRefusal, caller: Caller, isSender: boolean): void {
  const concern = concernOf(refusal);
  if (concern === "relay") caller.answer(DECLINED);
  else if (concern === "all" || isSender) caller.answer(refusal);
}

// Pure. Which requests share a call of a relay, and what that call asks for.
//
// Invariant: a shared call satisfies each of its callers.

import {
  DEFAULT_URGENCY,
  type FillOk,
  type KeyReads,
  type NearCacheReport,
  REPORTED_KEYS_MAX,
} from "../../../durable/wire/protocol.ts";
import { withCommonOmissions } from "../client/shared-reads.ts";
import type { FinalRefusal } from "../operations.ts";
import type { RelayedOperation, RelayedRead } from "../relay-protocol.ts";
import type { InLanes } from "./lanes.ts";

/** The most keys whose local hits one call reports. If its callers name more, those with the most hits are kept. */
export const SHARED_HITS_MAX = 16 * REPORTED_KEYS_MAX;

/**
 * Returns a request's lane and spare lane. Reads with different bounds share a lane, but share a spare lane only if
 * their bounds are within one power of two. Without a leader, a call with the smallest bound may fail, while a follower
 * could still satisfy the larger ones.
 */
export function lanesOf({ read, fill }: RelayedOperation): InLanes {
  const lane = read === undefined ? `fill ${fill.key}` : `${read.level} ${read.maxStaleMs} ${read.balance} ${read.key}`;
  return { lane, spareLane: `spare ${boundClassOf(read?.boundMs)} ${lane}` };
}

/**
 * Groups bounds by powers of two. After its own writes, each isolate asks with a different bound, so with a lane for
 * each bound their reads would share no calls.
 */
export function boundClassOf(boundMs = 0): number {
  return Math.ceil(Math.log2(boundMs + 1));
}

/** Returns the read that serves all of these, which are from one lane. */
export function sharedRead(reads: readonly RelayedRead[]): RelayedRead {
  const bounds = reads.flatMap(({ boundMs }) => boundMs ?? []);
  return {
    ...reads.reduce(withCommonOmissions),
    urgency: highestUrgency(reads),
    boundMs: bounds.length === 0 ? undefined : Math.min(...bounds),
    nearCache: sharedReport(reads.flatMap(({ nearCache }) => nearCache ?? [])),
  };
}

/**
 * Returns the urgency of the most urgent request. A call costs the shard the same for any number of callers, so the
 * less urgent requests are served with it.
 */
export function highestUrgency(requests: readonly Pick<RelayedRead, "urgency">[]): number {
  return Math.min(...requests.map(({ urgency = DEFAULT_URGENCY }) => urgency));
}

function sharedReport(reports: readonly NearCacheReport[]): NearCacheReport | undefined {
  if (reports.length === 0) return undefined;
  const sums = new Map<string, number>();
  for (const { hits = [] } of reports) for (const [key, reads] of hits) sums.set(key, (sums.get(key) ?? 0) + reads);
  const hits: KeyReads[] = [...sums].sort(([, one], [, other]) => other - one).slice(0, SHARED_HITS_MAX);
  return { since: Math.min(...reports.map(({ since }) => since)), ...(hits.length > 0 && { hits }) };
}

/** Returns what the other callers get of the answer to a fill that was sent for `holder`. */
export function withoutLease(answer: FillOk, holder: string): FillOk {
  const { fill } = answer;
  return fill?.state === "granted" ? { ...answer, fill: { state: "held", untilMs: fill.untilMs, holder } } : answer;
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

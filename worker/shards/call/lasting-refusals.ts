// Pure. Some replicas refuse a call however often it asks: their release cannot serve it, or they have lost their storage.

import { quorumSize } from "../../../routing/topology/quorum.ts";
import type { Unavailable } from "../group/outcome.ts";

/**
 * Returns the refusal that explains why a group cannot serve the call, or undefined if the group may still serve it.
 * `heard` has the lasting refusal of each replica, or undefined for a replica without one. Replicas that are left out
 * of `heard` count as if they had refused in the same way.
 */
export function lastingCause(heard: readonly (Unavailable | undefined)[], voters: number, needsMajority: boolean) {
  const lost = heard.filter((refusal) => refusal?.isLost);
  if (lost.length > 0 && heard.length - lost.length < (needsMajority ? quorumSize(voters) : 1)) return lost[0];
  // An unsupported request ends the call only if all replicas have refused it, because such a replica may still vote.
  return heard.includes(undefined) ? undefined : heard.find((refusal) => refusal?.isUnsupported);
}

// Pure. Some replicas refuse a call however often it asks: their release cannot serve it, or they have lost their storage.

import { quorumSize } from "../../../routing/topology/quorum.ts";
import type { Unavailable } from "../group/outcome.ts";

/**
 * Returns the refusal that explains why a group cannot serve the call. Undefined: it still may. `heard`: the lasting refusal
 * of each replica, if it has one. Replicas that are left out count as if they had refused in the same way.
 */
export function lastingCause(heard: readonly (Unavailable | undefined)[], voters: number, needsMajority: boolean) {
  const lost = heard.filter((refusal) => refusal?.isLost);
  if (lost.length > 0 && heard.length - lost.length < (needsMajority ? quorumSize(voters) : 1)) return lost[0];
  // A replica that does not know the request may still vote, so only the refusals of all end the call.
  return heard.includes(undefined) ? undefined : heard.find((refusal) => refusal?.isUnsupported);
}

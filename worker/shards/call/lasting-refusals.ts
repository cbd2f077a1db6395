// Pure. The replicas that will refuse one call however often it asks: their release cannot serve it, or they have lost
// their storage.

import { quorumSize } from "../../../routing/topology/quorum.ts";
import type { GroupMember } from "../group/group-member.ts";
import type { Unavailable } from "../group/outcome.ts";

export class LastingRefusals {
  readonly #byName = new Map<string, Unavailable>();

  add({ address }: GroupMember, refusal: Unavailable): void {
    this.#byName.set(address.name, refusal);
  }

  /**
   * Returns the refusal that explains why `members` cannot serve the call. Undefined: they may still serve it. `assumed`:
   * those that count as if they had refused in the same way.
   */
  causeAmong(
    members: readonly GroupMember[],
    needsMajority: boolean,
    assumed: readonly GroupMember[] = [],
  ): Unavailable | undefined {
    const known = members.filter((member) => !assumed.includes(member));
    const refusals = known.flatMap(({ address }) => this.#byName.get(address.name) ?? []);
    const lost = refusals.filter(({ isLost }) => isLost);
    if (lost.length > 0 && known.length - lost.length < (needsMajority ? quorumSize(members.length) : 1))
      return lost[0];
    // A replica that does not know the request may still vote, so only the refusals of all end the call.
    return refusals.length === known.length ? refusals.find(({ isUnsupported }) => isUnsupported) : undefined;
  }
}

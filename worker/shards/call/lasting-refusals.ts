// Pure. The replicas that will refuse one call however often it asks: their release cannot serve it, or they have lost
// their storage.

import type { Refusal } from "../../../durable/wire/protocol.ts";
import { quorumSize } from "../../../routing/topology/quorum.ts";
import type { GroupMember } from "./group-member.ts";

type Unavailable = Extract<Refusal, { status: "unavailable" }>;

/** How often a call checks whether a shard's majority is still lost. */
const RECHECK_MS = 5_000;

/**
 * A call's finding that most replicas have lost their storage. Other calls share it, because the remaining replicas would
 * hold each of them for an election.
 */
export class LostMajority {
  readonly refusal: Unavailable;
  readonly #foundMs: number;
  #checkedMs: number;

  constructor(refusal: Unavailable, nowMs: number) {
    this.refusal = refusal;
    this.#foundMs = nowMs;
    this.#checkedMs = nowMs;
  }

  /** Returns whether this caller is to ask the replicas again. */
  claimRecheck(nowMs: number): boolean {
    const isDue = nowMs >= this.#checkedMs + RECHECK_MS;
    if (isDue) this.#checkedMs = nowMs;
    // Race: several calls arrive together after a pause, during which the shard may have come back.
    return isDue || nowMs >= this.#foundMs + 2 * RECHECK_MS;
  }
}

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

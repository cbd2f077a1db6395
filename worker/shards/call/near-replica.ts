// The read replica of this edge's region, as far as this isolate knows it. Once a voter reports that the read replica
// exists, it comes first in reads below `strong`, and the other replicas answer what it cannot.

import type { Region } from "../../../routing/regions/region.ts";
import type { GroupMember } from "./group-member.ts";

/**
 * How long the edge does not ask a read replica that has refused. The replica may still be copying the data, or may not
 * reach its leader.
 */
export const NEAR_COOLDOWN_MS = 1_000;

export class NearReplica {
  readonly member: GroupMember;
  #isInUse = false;
  #cooldownUntilMs = Number.NEGATIVE_INFINITY;

  constructor(member: GroupMember) {
    this.member = member;
  }

  /**
   * The region to name in reads, so that the voters count its reads and start a read replica there. Undefined: the read
   * replica is already in use.
   */
  get requestedRegion(): Region | undefined {
    return this.#isInUse ? undefined : this.member.address.region;
  }

  /** Called when a reply says that the read replica may be asked. */
  begin(): void {
    this.#isInUse = true;
  }

  /** Whether a read should go there first. */
  isUsable(nowMs: number): boolean {
    return this.#isInUse && nowMs >= this.#cooldownUntilMs && this.member.health.isAllowed(nowMs);
  }

  onRefused(nowMs: number): void {
    this.#cooldownUntilMs = nowMs + NEAR_COOLDOWN_MS;
  }
}

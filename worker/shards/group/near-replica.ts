// The read replica of this edge's region, as far as this isolate knows it. Once a voter reports that the read replica
// exists, it comes first in reads below `strong`, and the other replicas answer what it cannot. A location hint
// is no guarantee, and the map of regions is rough. So the edge pauses a read replica that is slower than a voter.

import type { Region } from "../../../routing/regions/region.ts";
import type { GroupMember } from "./group-member.ts";

/**
 * How long the edge does not ask a read replica that has refused. The replica may still be copying the data, or may not
 * reach its leader.
 */
export const NEAR_COOLDOWN_MS = 1_000;

/** Number of slow replies in a row that pause the read replica. */
export const SLOW_REPLIES_MAX = 3;
/** The first pause of a slow read replica. Each further one is twice as long, up to the maximum. */
export const SLOW_PAUSE_MS_MIN = 10_000;
const SLOW_PAUSE_MS_MAX = 160_000;
/** A reply is slow if it takes this much longer than a voter's. Smaller differences are noise. */
const SLOW_MARGIN_MS = 5;
/** After this time without a read, the read replica may first have to start, or to ask its leader. */
const IDLE_MS = 5_000;

export class NearReplica {
  readonly member: GroupMember;
  #isInUse = false;
  #cooldownUntilMs = Number.NEGATIVE_INFINITY;
  #voters: readonly GroupMember[] = [];
  #repliedMs = Number.NEGATIVE_INFINITY;
  /** Reads that began before this time say nothing new about the round trip. */
  #judgedMs = Number.NEGATIVE_INFINITY;
  #slowReplies = 0;
  #pausedUntilMs = Number.NEGATIVE_INFINITY;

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

  /** Sets the voters whose round trips the read replica has to beat. */
  compareWith(voters: readonly GroupMember[]): void {
    this.#voters = voters;
  }

  /** Called when a reply says that the read replica may be asked. */
  begin(): void {
    this.#isInUse = true;
  }

  /** Whether a read should go there first. While no voter is healthy, a slow read replica is still the best. */
  isUsable(nowMs: number): boolean {
    if (!this.#isInUse || nowMs < this.#cooldownUntilMs || !this.member.breaker.isAllowed(nowMs)) return false;
    return nowMs >= this.#pausedUntilMs || this.#fastestVoterMs(nowMs) === Number.POSITIVE_INFINITY;
  }

  /** Compares the round trip of a read that the read replica has served with that of the fastest voter. */
  onServed(startedMs: number, nowMs: number): void {
    const wasIdle = startedMs - this.#repliedMs >= IDLE_MS;
    this.#repliedMs = nowMs;
    if (nowMs - startedMs <= this.#fastestVoterMs(nowMs) + SLOW_MARGIN_MS) {
      this.#slowReplies = 0;
      return;
    }
    // Concurrent slow reads count once, because they may all have waited for the same start or call to the leader.
    if (startedMs < this.#judgedMs) return;
    this.#judgedMs = nowMs;
    if (wasIdle) return;
    this.#slowReplies += 1;
    const pauses = this.#slowReplies - SLOW_REPLIES_MAX;
    if (pauses >= 0) this.#pausedUntilMs = nowMs + Math.min(SLOW_PAUSE_MS_MIN * 2 ** pauses, SLOW_PAUSE_MS_MAX);
  }

  onRefused(nowMs: number): void {
    this.#cooldownUntilMs = nowMs + NEAR_COOLDOWN_MS;
  }

  /** The mean latency of the fastest healthy voter, or its estimate before the first reply. Infinity: none is healthy. */
  #fastestVoterMs(nowMs: number): number {
    const healthy = this.#voters.filter(({ breaker }) => breaker.state(nowMs) === "closed");
    return Math.min(...healthy.map(({ latency }) => latency.meanMs));
  }
}

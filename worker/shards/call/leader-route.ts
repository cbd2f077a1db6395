// Pure. Decides whether this edge calls a leader directly, or lets a follower forward its calls.
//
//   direct    ─▶ a call fails, the leader is not heard for a while, and a follower confirms it ─▶ forwarded by that follower
//   forwarded ─▶ a direct call or ping reaches the leader, or a forwarded call fails ───────────▶ direct
//
// Invariant: an overloaded leader is called directly. Its late replies and its shed calls show that the route works.

import type { ReplicaAddress } from "../ports.ts";

/** A leader that was reached within this time only loses some calls. A second hop would lose more. */
export const UNREACHED_MS = 500;
/** How long calls are forwarded after the last failure of the direct route. */
export const FORWARD_MS = 30_000;

export class LeaderRoute {
  #reachedMs = Number.NEGATIVE_INFINITY;
  /** When a call last failed. Undefined: the replica was reached since. */
  #failedMs: number | undefined;
  #forwarding: { readonly via: ReplicaAddress; readonly sinceMs: number } | undefined;

  /** Returns the follower that forwards calls, or undefined if they go directly. */
  via(nowMs: number): ReplicaAddress | undefined {
    return this.#failedMs !== undefined && nowMs < this.#failedMs + FORWARD_MS ? this.#forwarding?.via : undefined;
  }

  /** Called when a direct call is answered, even late, and when any call is shed. */
  onReached(nowMs: number): void {
    this.#reachedMs = nowMs;
    this.#failedMs = undefined;
    this.#forwarding = undefined;
  }

  /**
   * Returns whether the failure concerns the route in use. Pings are always direct. Race: direct calls from before the
   * forwarding are still timing out.
   */
  onFailure(startedMs: number, nowMs: number, isPing: boolean): boolean {
    const isBypassed = this.via(nowMs) !== undefined && (isPing || startedMs < (this.#forwarding?.sinceMs ?? 0));
    this.#failedMs = nowMs;
    if (!isBypassed) this.#forwarding = undefined;
    return !isBypassed;
  }

  /** Called when `follower` has checked that the replica leads. */
  onConfirmed(follower: ReplicaAddress, nowMs: number): void {
    if (this.#failedMs !== undefined && nowMs >= this.#reachedMs + UNREACHED_MS)
      this.#forwarding ??= { via: follower, sinceMs: nowMs };
  }
}

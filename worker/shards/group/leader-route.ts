// Pure. Decides whether this edge calls a leader directly, or lets a follower forward its calls.
//
//   direct    ─▶ calls fail for a while, and a follower confirms the leader ──────────▶ forwarded by that follower
//   forwarded ─▶ a direct call or ping reaches the leader, or a forwarded call fails ─▶ direct
//
// Invariant: an overloaded leader is called directly. Its late replies and its shed calls show that the route works.

import type { ReplicaAddress } from "../ports.ts";

/**
 * How long a confirmed leader must stay out of reach before its calls are forwarded. A leader that was silent while it
 * started may be confirmed just before it answers. And if only some calls are lost, a second hop would lose more.
 */
export const UNREACHED_MS = 500;
/** How long calls are forwarded after the last failure of the direct route. */
const FORWARD_MS = 30_000;

interface Failures {
  lastMs: number;
  /** When a follower first confirmed the leader. Absent: none has. */
  confirmedMs?: number;
  /** The follower that first confirmed the leader. It is cleared when a later call fails. */
  confirmedBy?: ReplicaAddress | undefined;
  forwarding?: { readonly via: ReplicaAddress; readonly sinceMs: number } | undefined;
}

export class LeaderRoute {
  /** Undefined: no call has failed since the replica was last reached. */
  #failures: Failures | undefined;

  /**
   * Returns the follower that forwards a call, or undefined if it goes directly. A call with only one attempt is
   * forwarded from the first confirmation on. That is a write that cannot be repeated, or a call that the leader may hold,
   * which would notice a broken route only after its wait, when its caller is gone.
   */
  via(nowMs: number, hasOneAttempt = false): ReplicaAddress | undefined {
    const failures = this.#failures;
    if (failures === undefined || nowMs >= failures.lastMs + FORWARD_MS) return undefined;
    return failures.forwarding?.via ?? (hasOneAttempt ? failures.confirmedBy : undefined);
  }

  /** Called when a direct call is answered, even late, and when a call is shed. */
  onReached(): void {
    this.#failures = undefined;
  }

  /**
   * Records a failed call, and returns whether it concerns the route in use. While calls are forwarded, a failed ping
   * does not, because pings are always direct. Neither does a direct call from before the forwarding, which may time
   * out late.
   */
  onFailure(startedMs: number, nowMs: number, isPing: boolean): boolean {
    this.#failures ??= { lastMs: nowMs };
    const failures = this.#failures;
    const isBypassed = this.via(nowMs) !== undefined && (isPing || startedMs < (failures.forwarding?.sinceMs ?? 0));
    failures.lastMs = nowMs;
    if (!isBypassed) failures.forwarding = undefined;
    if (!isPing && startedMs >= (failures.confirmedMs ?? 0)) failures.confirmedBy = undefined;
    return !isBypassed;
  }

  /** Called when `follower` has checked that the replica leads. */
  onConfirmed(follower: ReplicaAddress, nowMs: number): void {
    const failures = this.#failures;
    if (failures === undefined) return;
    if (failures.confirmedMs === undefined) {
      failures.confirmedMs = nowMs;
      failures.confirmedBy = follower;
    }
    if (nowMs >= failures.confirmedMs + UNREACHED_MS) failures.forwarding ??= { via: follower, sinceMs: nowMs };
  }
}

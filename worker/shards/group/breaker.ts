// Pure. The circuit breaker of one replica. It only decides the order in which replicas are asked. If no other replica is
// left, an open one is asked too.
//
//   closed ──(two errors in a row, or silence)──▶ open ──(after the cooldown)──▶ half-open ──(two probes succeed)──▶ closed
//                                                  ▲                               │
//                                                  └──(a probe fails: the cooldown doubles)
//
// There are no heartbeats here. Silence is the time since the last reply during which at least one call was waiting:
//
//   calls    ├──────x            ├────────x      x: timed out, or lost to a hedge
//                ├────x
//   silence  ├────────┤     +    ├────────┤      a reply resets it to zero

import { type LatencyEstimator, STALE_MS } from "../../../common/time/latency-estimator.ts";
import { InFlight } from "../limit/in-flight.ts";
import type { BreakerState } from "../operations.ts";

/** The silence that opens the breaker, beyond the mean latency. The longest pause of a garbage collector was 190 ms. */
export const SILENCE_MS_MAX = 300;
/** The first cooldown: about the time that a process takes to restart. */
export const COOLDOWN_MS_MIN = 200;
export const COOLDOWN_MS_MAX = 5_000;
/** Minimum time between two probes while the breaker is half-open. */
export const PROBE_INTERVAL_MS = 50;
/** Consecutive successful probes that close the breaker. A starting replica may answer once and then fail again. */
export const PROBES_TO_CLOSE = 2;

/**
 * `refused`: the connection broke, so the replica is down. `silent`: the call timed out, so the replica may be down.
 */
export type FailureKind = "refused" | "silent";

/** The state of a breaker that is open or half-open. */
interface Tripped {
  nextProbeMs: number;
  /** Whether a probe awaits its reply. If none does, a refused call was sent before the breaker opened. */
  isProbing: boolean;
  successes: number;
}

export class Breaker {
  readonly #latency: LatencyEstimator;
  readonly #inFlight = new InFlight(STALE_MS / 2);
  /** Undefined while the breaker is closed. */
  #tripped: Tripped | undefined;
  #cooldownMs = COOLDOWN_MS_MIN;
  #silenceMs = 0;
  /** Waiting time before this moment is already counted, so that concurrent calls count once. */
  #countedUntilMs = Number.NEGATIVE_INFINITY;
  #failedMs = Number.NEGATIVE_INFINITY;
  #isErrorExcused = false;

  constructor(latency: LatencyEstimator) {
    this.#latency = latency;
  }

  state(nowMs: number): BreakerState {
    if (this.#tripped === undefined) return "closed";
    const { isProbing, successes, nextProbeMs } = this.#tripped;
    return isProbing || successes > 0 || nowMs >= nextProbeMs ? "half-open" : "open";
  }

  /** Whether the breaker lets a call through now. Has no side effect. */
  isAllowed(nowMs: number): boolean {
    return this.#tripped === undefined || nowMs >= this.#tripped.nextProbeMs;
  }

  /** Whether the replica has answered since the breaker opened, and no further probe awaits its reply. */
  get hasPassedProbe(): boolean {
    return this.#tripped !== undefined && this.#tripped.successes > 0 && !this.#tripped.isProbing;
  }

  /** When a call last failed. Negative infinity: never. */
  get failedMs(): number {
    return this.#failedMs;
  }

  /**
   * The inputs of load balancing. A replica that has just been silent counts as at least that slow, so that reads avoid
   * it before its breaker opens. `latencyMs` is undefined if nothing recent is known.
   */
  load(nowMs: number): { readonly latencyMs: number | undefined; readonly inFlight: number } {
    const meanMs = this.#latency.isStale(nowMs) ? undefined : this.#latency.meanMs;
    const isSilent = this.#silenceMs > 0 && nowMs - this.#failedMs <= STALE_MS;
    const latencyMs = isSilent ? Math.max(meanMs ?? 0, this.#silenceMs) : meanMs;
    return { latencyMs, inFlight: this.#inFlight.count(nowMs) };
  }

  /**
   * Records that a call is sent. Unless the breaker is closed, the call is a probe. Returns the function to call once
   * the caller no longer waits for the reply.
   */
  onCall(nowMs: number): () => void {
    if (this.#tripped !== undefined) {
      this.#tripped.isProbing = true;
      this.#tripped.nextProbeMs = nowMs + PROBE_INTERVAL_MS;
    }
    return this.#inFlight.begin(nowMs);
  }

  /** Records any reply, even a refusal or a late one. */
  onReply(): void {
    this.#isErrorExcused = false;
    this.#silenceMs = 0;
    if (this.#tripped === undefined) return;
    this.#tripped.isProbing = false;
    this.#tripped.successes += 1;
    if (this.#tripped.successes >= PROBES_TO_CLOSE) this.reset();
  }

  /**
   * Whether the next error is excused, which holds for the first error after a reply. While a share of all calls fails,
   * a single error says nothing about a replica.
   */
  get excusesError(): boolean {
    return !this.#isErrorExcused && this.#tripped === undefined;
  }

  onExcused(): void {
    this.#isErrorExcused = true;
  }

  /** Records that a call that began at `startedMs` was refused, or has no reply yet. */
  onFailure(kind: FailureKind, startedMs: number, nowMs: number): void {
    this.#failedMs = nowMs;
    if (kind === "refused") {
      // Only the first failure, or a failed probe, opens the breaker. Many calls may be in flight when a replica dies,
      // and each would otherwise double the cooldown.
      if (this.#tripped === undefined || this.#tripped.isProbing) this.#open(nowMs);
      return;
    }
    this.#silenceMs += Math.max(0, nowMs - Math.max(startedMs, this.#countedUntilMs));
    this.#countedUntilMs = Math.max(this.#countedUntilMs, nowMs);
    if (this.#silenceMs >= SILENCE_MS_MAX + this.#latency.meanMs) this.#open(nowMs);
  }

  /** Closes the breaker and forgets past failures, because the replica is known to be up. */
  reset(): void {
    this.#tripped = undefined;
    this.#cooldownMs = COOLDOWN_MS_MIN;
    this.#silenceMs = 0;
  }

  #open(nowMs: number): void {
    this.#tripped = { nextProbeMs: nowMs + this.#cooldownMs, isProbing: false, successes: 0 };
    this.#cooldownMs = Math.min(this.#cooldownMs * 2, COOLDOWN_MS_MAX);
    this.#silenceMs = 0;
    this.#countedUntilMs = Math.max(this.#countedUntilMs, nowMs);
  }
}

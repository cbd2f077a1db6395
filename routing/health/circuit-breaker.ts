// Pure. A circuit breaker: stops requests to a replica that does not answer, and sends single probes to find out when
// it is back. Each isolate has one breaker per replica. A breaker only affects the order in which replicas are asked:
// if no other replica is left, a request may still go to a blocked one.
//
//   closed ──(φ of the silence, or one refusal)──▶ open ──(after openMs)──▶ half-open ──(probes succeed)──▶ closed
//                                                    ▲                        │
//                                                    └──(the same: openMs doubles)
//
// silence-detector.ts compares a silence with the replica's usual answer time, so a distant replica may be silent for
// longer.

import { SilenceDetector } from "./silence-detector.ts";

/**
 * The φ at which the breaker opens (see silence-detector.ts). A live replica is silent for so long once in 10^8 times.
 * Cassandra has the same default.
 */
export const PHI_TO_OPEN = 8;
/**
 * How long the breaker stays open at first. As short as a restart of a process, so that a restarted replica is soon
 * asked again.
 */
export const OPEN_MS_MIN = 200;
/** The longest time that the breaker stays open, however often the probes have failed. */
export const OPEN_MS_MAX = 5_000;
/** The shortest time between two probes while the breaker is half-open. */
export const PROBE_INTERVAL_MS = 50;
/**
 * The number of successful probes in a row that close the breaker. A starting replica may answer once and then fail, so
 * one is not enough.
 */
export const PROBES_TO_CLOSE = 2;

/**
 * How a request to a replica failed. `refused`: the connection broke, which does not happen with a live replica.
 * `silent`: a deadline passed, which may happen with a live one.
 */
export type FailureKind = "refused" | "silent";

export type BreakerState = "closed" | "open" | "half-open";

export class CircuitBreaker {
  #state: "closed" | "tripped" = "closed";
  readonly #silence = new SilenceDetector();
  /** While tripped: successful probes since the last failure. */
  #probesSucceeded = 0;
  /**
   * While tripped: whether a probe is waiting for its result. If none is, a refused request was sent before the breaker
   * tripped, and its failure changes nothing.
   */
  #isProbing = false;
  /** While tripped: when the next probe may be sent. */
  #probeAtMs = 0;
  /** How long the breaker stays open when it next trips. */
  #openMs = OPEN_MS_MIN;

  state(nowMs: number): BreakerState {
    if (this.#state === "closed") return "closed";
    const isWaitingForProbe = this.#isProbing || this.#probesSucceeded > 0;
    return isWaitingForProbe || nowMs >= this.#probeAtMs ? "half-open" : "open";
  }

  /** Whether the replica may be asked now. Changes nothing, so it can be used for sorting. */
  isAllowed(nowMs: number): boolean {
    return this.#state === "closed" || nowMs >= this.#probeAtMs;
  }

  /** Must be called when a request is sent. If the breaker is tripped, that request is the probe. */
  onAttempt(nowMs: number): void {
    if (this.#state === "closed") return;
    this.#isProbing = true;
    this.#probeAtMs = nowMs + PROBE_INTERVAL_MS;
  }

  /** Notes that the replica has answered. `latencyMs`: absent if it was not measured. */
  onSuccess(latencyMs?: number): void {
    this.#silence.onAnswer(latencyMs);
    if (this.#state === "closed") return;
    this.#isProbing = false;
    this.#probesSucceeded += 1;
    if (this.#probesSucceeded >= PROBES_TO_CLOSE) this.#close();
  }

  /** Notes that a request that began at `startedMs` was refused or has no answer yet. */
  onFailure(nowMs: number, kind: FailureKind, startedMs: number): void {
    if (kind === "silent") {
      this.#silence.onSilence(startedMs, nowMs);
      if (this.#silence.phi >= PHI_TO_OPEN) this.#trip(nowMs);
      return;
    }
    // When a replica dies, many requests may be under way. Only the first failure trips the breaker.
    if (this.#state === "closed" || this.#isProbing) this.#trip(nowMs);
  }

  /**
   * Closes the breaker at once. Called when another source has heard from the replica, so that the failures seen here
   * are outdated.
   */
  close(): void {
    this.#silence.onAnswer();
    this.#close();
  }

  #trip(nowMs: number): void {
    this.#silence.restart(nowMs);
    this.#state = "tripped";
    this.#probesSucceeded = 0;
    this.#isProbing = false;
    this.#probeAtMs = nowMs + this.#openMs;
    this.#openMs = Math.min(this.#openMs * 2, OPEN_MS_MAX);
  }

  #close(): void {
    this.#state = "closed";
    this.#isProbing = false;
    this.#probesSucceeded = 0;
    this.#openMs = OPEN_MS_MIN;
  }
}

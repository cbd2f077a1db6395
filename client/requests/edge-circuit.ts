// A circuit breaker for the calls that use Halo as a cache (fallback.ts). It judges only whether the edge answers. The
// client cannot see shards, so the edge has the circuits for those.
//
//   closed ─▶ a call gets no answer, and neither does a ping ─▶ open: calls do not wait for Halo
//   open   ─▶ `OPEN_MS` pass, or a late reply arrives ────────▶ one call at a time probes Halo
//   open   ─▶ the edge answers in time, even with an error ───▶ closed
//
// Invariant: only a ping opens the circuit. It needs no shard, and no caller can shorten its time. So neither a failed
// shard nor a caller's own limit affects other calls.

import { HaloError, HaloTimeoutError } from "../wire/errors.ts";
import { nowMs } from "./retry.ts";

/** How long calls skip Halo after a failure. */
export const OPEN_MS = 5_000;
/** The minimum time that the edge gets for a ping before the circuit opens, and the minimum time between two pings. */
const PING_MS_MIN = 500;
/** A late answer to a ping still closes the circuit, if it arrives within this multiple of the ping's timeout. */
const PING_LATE_FACTOR = 3;

/** Sends one request that needs no shard. Resolves with its reply or its error within `deadlineMs`. */
export type Ping = (deadlineMs: number) => Promise<unknown>;

export class EdgeCircuit {
  #answers = 0;
  #open: { readonly cause: HaloError; untilMs: number } | undefined;
  #probeEndMs = 0;
  #nextPingMs = 0;
  #nextLogMs = 0;

  /** The number of calls that were answered in time. */
  get answers(): number {
    return this.#answers;
  }

  /**
   * Returns the failure that has opened the circuit, or undefined if the caller may wait for Halo. While the circuit is
   * open, one caller at a time may probe Halo. Its turn ends after `waitMs`, even if its request is cancelled.
   */
  enter(waitMs: number): HaloError | undefined {
    if (this.#open === undefined) return undefined;
    if (nowMs() < Math.max(this.#open.untilMs, this.#probeEndMs)) return this.#open.cause;
    this.#probeEndMs = nowMs() + Math.min(waitMs, OPEN_MS);
    return undefined;
  }

  get isOpen(): boolean {
    return this.#open !== undefined;
  }

  /**
   * Returns true at most once in `OPEN_MS`. A failed shard leaves the circuit closed, so every call would otherwise log
   * a line.
   */
  mayLog(): boolean {
    if (nowMs() < this.#nextLogMs) return false;
    this.#nextLogMs = nowMs() + OPEN_MS;
    return true;
  }

  answered(): void {
    this.#answers++;
    this.#open = undefined;
    this.#probeEndMs = 0;
  }

  /**
   * Lets the next call probe Halo at once, because a late reply may mark the end of a cold start. The circuit stays
   * open, because Halo may be that slow for every call.
   */
  answeredLate(): void {
    if (this.#open !== undefined) this.#open.untilMs = 0;
  }

  /**
   * Pings the edge, unless it has just been pinged, or has answered another call. `answersBefore`: the value of `answers`
   * when the unanswered call began.
   */
  async check(ping: Ping, answersBefore: number, withinMs: number): Promise<void> {
    if (this.#answers !== answersBefore || nowMs() < this.#nextPingMs) return;
    const ms = Math.max(PING_MS_MIN, withinMs);
    this.#nextPingMs = nowMs() + PING_MS_MIN;
    const fail = (cause: HaloError) => {
      if (this.#answers === answersBefore) this.#open = { cause, untilMs: nowMs() + OPEN_MS };
    };
    const timeOut = () => fail(new HaloTimeoutError({ slug: "timeout", detail: `no reply to a ping within ${ms} ms` }));
    const timer = setTimeout(timeOut, ms);
    const result = await ping(PING_LATE_FACTOR * ms).finally(() => clearTimeout(timer));
    if (!(result instanceof HaloError) || isFromEdge(result)) this.answered();
    else if (isBroken(result)) fail(result);
  }
}

/** Whether the error is an answer of the edge, and not of the platform or a proxy. */
export function isFromEdge(error: HaloError): boolean {
  return rootOf(error).status > 0 && !isBroken(error);
}

/** Whether the request has failed on its way to the edge. Timeouts and the caller's own limits do not count. */
export function isBroken(error: HaloError): boolean {
  return /^(network$|unreachable$|http-)/.test(rootOf(error).slug);
}

function rootOf(error: HaloError): HaloError {
  return error.cause instanceof HaloError ? rootOf(error.cause) : error;
}

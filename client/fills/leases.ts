// The rules for callers of leases, which `getOrSet`, the response cache and locks share.
//
// Invariant: a caller that gets a lease ends it, even if its visitor has left or its signal has aborted.

import { nowMs, onAbort } from "../requests/retry.ts";

export type WaitUntil = (work: Promise<void>) => void;

/** Deadline of the request with which the client releases its own fill lease. */
export const RELEASE_MS = 1_000;
/** How long a caller waits for a load if it has a stale value that may replace a failure. */
export const STALE_WAIT_MS = 1_000;
/** A caller waits for one load, and for the one that takes over from it. */
export const AWAITED_LOADS_MAX = 2;
/** The longest wait in all: two of the longest fill leases. */
const WAIT_MS_MAX = 120_000;
/** The range of the wait in each request after the first. */
const POLL_MS_MIN = 500;
const POLL_MS_MAX = 30_000;

/**
 * Keeps the request alive until `task` has ended. A `waitUntil` that throws, as an unbound `ctx.waitUntil` does, fails
 * the call before it has asked for a lease.
 */
export async function keptAlive<T>(waitUntil: WaitUntil | undefined, task: () => Promise<T>): Promise<T> {
  const end = keepAlive(waitUntil);
  return await task().finally(end);
}

/** Keeps the request alive until the returned function is called. */
export function keepAlive(waitUntil: WaitUntil | undefined): () => void {
  let end = () => {};
  waitUntil?.(new Promise((resolve) => (end = resolve)));
  return end;
}

/** Returns the result of `work`, or undefined after `ms`. The signal ends only the wait, and `work` continues. */
export function within<T>(work: Promise<T>, ms: number, signal: AbortSignal | undefined): Promise<T | undefined> {
  let timer: ReturnType<typeof setTimeout>;
  const late = new Promise<undefined>((resolve) => {
    timer = setTimeout(() => resolve(undefined), Math.min(ms, WAIT_MS_MAX));
  });
  return untilAborted(Promise.race([work, late]), signal).finally(() => clearTimeout(timer));
}

/**
 * Asks for a lease. Race: the caller aborts while the request is on its way, and the shard grants a lease whose token no
 * caller has. So the request of `ask` must ignore the signal, and `release` then runs in the background.
 */
export async function unlessAborted<T>(
  signal: AbortSignal | undefined,
  ask: () => Promise<T>,
  release: (asked: Promise<T>) => Promise<void>,
  waitUntil: WaitUntil | undefined,
): Promise<T> {
  signal?.throwIfAborted();
  const asked = ask();
  return await untilAborted(asked, signal).catch((error) => {
    // If the release fails, the lease ends by itself.
    if (signal?.aborted) keptAlive(waitUntil, () => release(asked)).catch(() => undefined);
    throw error;
  });
}

function untilAborted<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  return new Promise((resolve, reject) => void work.then(resolve, reject).finally(onAbort(signal, reject)));
}

/** One caller's wait for the fill leases of other callers, as a series of requests whose waits double. */
export class LeaseWait {
  /** How long the next request may wait. */
  nextMs: number;
  readonly #limitMs: number | undefined;
  readonly #startMs = nowMs();
  readonly #leases = new Set<number>();
  #waitedMs = 0;

  /** Without `limitMs`, the wait follows the leases, and is brief for a caller that has a stale value. */
  constructor(firstMs: number, limitMs?: number) {
    this.#limitMs = limitMs;
    this.nextMs = Math.ceil(Math.min(firstMs, limitMs ?? STALE_WAIT_MS, POLL_MS_MAX));
  }

  /** Whether to ask again. `heldUntilMs`: the end of the lease that the last request has waited for in vain. */
  continues(heldUntilMs: number, hasStaleValue: boolean): boolean {
    // A shard with too many waiting callers answers at once. Counting the whole wait limits the number of requests.
    this.#waitedMs = Math.max(this.#waitedMs + this.nextMs, nowMs() - this.#startMs);
    // Race: repeated purges revoke one lease after another, so that no load is ever stored.
    const isFutile = this.#leases.add(heldUntilMs).size > AWAITED_LOADS_MAX;
    const limitMs = this.#limitMs ?? (isFutile ? 0 : hasStaleValue ? STALE_WAIT_MS : WAIT_MS_MAX);
    const leftMs = Math.min(limitMs, WAIT_MS_MAX) - this.#waitedMs;
    this.nextMs = Math.ceil(Math.min(Math.max(2 * this.nextMs, POLL_MS_MIN), POLL_MS_MAX, leftMs));
    return leftMs > 0;
  }
}

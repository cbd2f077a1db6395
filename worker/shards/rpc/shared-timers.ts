// Many short waits that share one timer. Nearly every call arms a timer against a silent replica, and few of these
// fire. Yet a timer of the platform costs more than everything else that the edge does for a read. So the timer of one
// request, the ticker, serves the waits of all requests in the isolate.
//
// Race: a timer ends with the request that armed it. So the ticker's request is kept alive while any request waits, and
// passes the role on before the platform's time limit. A request that begins to wait and finds the ticker overdue takes
// over. One case stays open: the platform kills the ticker's request early, and no further request reaches this
// isolate. Waits then end with the replica's answer, or when the client gives up.
//
// Race: a callback makes calls for the request that waits, so it must run in that request. The ticker therefore only
// resolves promises that the waiting requests have made, and the runtime continues each in its own request. That
// requires the compatibility flag `handle_cross_request_promise_resolution`, the default since 2024-10-14.
//
// The runtime ends a request as hung if it has neither a timer nor a call, and a shared wait is neither. So only
// requests with a call in flight (`isCalling`) share the ticker.

import type { Timers } from "../ports.ts";

export interface TimerPlatform extends Timers {
  /** The current time in milliseconds, from any origin. */
  now(): number;
  /** Keeps the timers of the current request running after its reply, until the promise settles. */
  keepAlive(promise: Promise<unknown>): void;
}

/** The most milliseconds by which a shared wait may end late. */
export const TICK_MS = 5;
/**
 * The shortest wait that shares a timer. Shorter waits get a timer of their own, because a tick would delay them too
 * much.
 */
export const SHARED_FROM_MS = 20;
/**
 * How late a ticker may be. After that, it counts as dead, and another request replaces it. If it was only slow, it
 * notices that and stops.
 */
export const TICKER_LATE_MS_DEFAULT = 100;
/**
 * How long one request stays the ticker: half of the thirty seconds that the platform lets a request run after its
 * reply.
 */
export const TICKER_LIFE_MS = 15_000;

/**
 * Why a wait is woken. `due`: the wait is over. `hand_over`: the waiting request becomes the ticker, and continues to
 * wait.
 */
type Wake = "due" | "hand_over";

class Wait {
  readonly tick: number;
  isOver = false;
  /** Called when the wait is woken. It runs in the request that waits. */
  readonly #onWake: (reason: Wake) => void;
  #resolve: (reason: Wake) => void = () => undefined;

  constructor(tick: number, onWake: (reason: Wake) => void) {
    this.tick = tick;
    this.#onWake = onWake;
    this.listen();
  }

  /** Waits for the next wake, with a new promise each time. Call it only in the request that waits. */
  listen(): void {
    const { promise, resolve } = Promise.withResolvers<Wake>();
    this.#resolve = resolve;
    void promise.then(this.#onWake);
  }

  wake(reason: Wake): void {
    this.#resolve(reason);
  }
}

export class SharedTimers implements Timers {
  readonly #platform: TimerPlatform;
  readonly #tickerLateMs: number;
  /** The waits, grouped by the tick at which they are due. */
  readonly #waits = new Map<number, Set<Wait>>();
  /** The number of the current ticker. An earlier ticker stops when it sees a higher number than its own. */
  #ticker = 0;
  #nextTickAtMs = Number.NEGATIVE_INFINITY;

  constructor(platform: TimerPlatform, tickerLateMs = TICKER_LATE_MS_DEFAULT) {
    this.#platform = platform;
    this.#tickerLateMs = tickerLateMs;
  }

  after(delayMs: number, callback: () => void, isCalling = false): () => void {
    if (!isCalling || delayMs < SHARED_FROM_MS) return this.#platform.after(delayMs, callback);
    const nowMs = this.#platform.now();
    const wait: Wait = new Wait(Math.ceil((nowMs + delayMs) / TICK_MS), (reason) => {
      if (reason === "hand_over") this.#takeOver(wait);
      else if (!wait.isOver) {
        wait.isOver = true;
        callback();
      }
    });
    const due = this.#waits.get(wait.tick);
    if (due === undefined) this.#waits.set(wait.tick, new Set([wait]));
    else due.add(wait);
    if (nowMs > this.#nextTickAtMs + this.#tickerLateMs) this.#startTicker(nowMs);
    return () => this.#cancel(wait);
  }

  #cancel(wait: Wait): void {
    wait.isOver = true;
    const due = this.#waits.get(wait.tick);
    if (due?.delete(wait) === true && due.size === 0) this.#waits.delete(wait.tick);
  }

  #startTicker(nowMs: number): void {
    this.#ticker += 1;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#platform.keepAlive(promise);
    this.#armTick(this.#ticker, nowMs, nowMs + TICKER_LIFE_MS, resolve);
  }

  #armTick(ticker: number, nowMs: number, untilMs: number, release: () => void): void {
    this.#nextTickAtMs = nowMs + TICK_MS;
    this.#platform.after(TICK_MS, () => {
      if (ticker !== this.#ticker) release();
      else if (this.#tick(this.#platform.now(), untilMs)) this.#armTick(ticker, this.#platform.now(), untilMs, release);
      else {
        this.#nextTickAtMs = Number.NEGATIVE_INFINITY;
        release();
      }
    });
  }

  /** Wakes the waits that are due. Returns whether this ticker continues. */
  #tick(nowMs: number, untilMs: number): boolean {
    const tick = Math.floor(nowMs / TICK_MS);
    let next: Wait | undefined;
    for (const [at, due] of this.#waits) {
      if (at <= tick) {
        this.#waits.delete(at);
        for (const wait of due) wait.wake("due");
      } else if (next === undefined) [next] = due;
    }
    if (next === undefined) return false;
    if (nowMs < untilMs) return true;
    next.wake("hand_over");
    return false;
  }

  /** Makes a waiting request the ticker. Call this only in that request. */
  #takeOver(wait: Wait): void {
    const nowMs = this.#platform.now();
    wait.listen();
    if (nowMs > this.#nextTickAtMs + this.#tickerLateMs) this.#startTicker(nowMs);
  }
}

// Sends reads for one Durable Object together in one call while there are many. A call costs several times as much as
// one read, both at the edge and in the object, and an object takes only about a thousand calls a second. If calls are
// already under way, reads that reach this isolate at the same moment travel together. Otherwise, a read is sent
// immediately.
//
// Race: a call ends with the request that makes it. The first request, the opener, makes the call for all others. So it
// is kept alive until the call has ended, even if its client disconnects. One case stays open: the platform may kill
// the opener early. So no request joins an opener that is later than OPENER_LATE_MS. Those that have joined fail after
// HOLD_MS, unless their callers ask another replica earlier.
//
// Race: the runtime ends a request as hung if it has neither a timer nor a call of its own. So each request that joins
// arms a timer, which also ends its wait. The opener resolves the promises of the others, and each of them continues in
// its own request. That requires the compatibility flag `handle_cross_request_promise_resolution`. Without the flag,
// every read is sent alone.

import type { TimerPlatform } from "./shared-timers.ts";

/**
 * The fewest calls under way with which a read waits for others. With fewer calls, the read is sent immediately,
 * because it would rarely meet another.
 */
export const CROWD_MIN = 2;
/**
 * The most reads in a row that are sent immediately. Then a read waits for others again, even if earlier waits were in
 * vain.
 */
export const TIMEOUT_MAX = 32;
/**
 * The window in which calls are counted. A call whose request dies never reports its end. So a call counts as under way
 * for at most two windows.
 */
export const WINDOW_MS = 1_000;
/** How long all reads are sent alone after a reply has left out some of its reads. */
export const APART_MS = 1_000;
/** How long a read waits for a call that another request makes. It is longer than any caller waits for one attempt. */
export const HOLD_MS = 5_000;
/** How late an opener may send its call. After that, the opener counts as dead. */
export const OPENER_LATE_MS = 100;

/** The most reads in one call. With more, the first read would wait too long for the last. */
export const TOGETHER_MAX = 64;

/**
 * Makes one call for all requests. Returns one reply for each request, or undefined for a request that must be sent
 * alone.
 */
export type SendTogether<Request, Reply> = (requests: readonly Request[]) => Promise<readonly (Reply | undefined)[]>;

interface Joined<Request, Reply> {
  readonly request: Request;
  readonly resolve: (reply: Reply | undefined) => void;
  readonly reject: (error: unknown) => void;
}

/** Requests that will travel in one call. */
interface Gathering<Request, Reply> {
  readonly openedMs: number;
  readonly joined: Joined<Request, Reply>[];
}

/** The number of calls under way that began in the same `WINDOW_MS`. */
interface Window {
  calls: number;
}

/** Gathers the requests to one object. */
export class RequestBatcher<Request, Reply> {
  readonly #platform: TimerPlatform;
  #number = Number.NEGATIVE_INFINITY;
  #window: Window = { calls: 0 };
  #windowBefore: Window = { calls: 0 };
  /**
   * How many reads are sent immediately before the next one waits for others. Grows each time a read has waited in
   * vain.
   */
  #timeout = 0;
  #atOnce = 0;
  #apartUntilMs = Number.NEGATIVE_INFINITY;
  #open: Gathering<Request, Reply> | undefined;

  constructor(platform: TimerPlatform) {
    this.#platform = platform;
  }

  /** Sends the request, together with others or alone. Rejects if the call that carries it rejects. */
  call(request: Request, alone: () => Promise<Reply>, together: SendTogether<Request, Reply>): Promise<Reply> {
    const nowMs = this.#platform.now();
    const window = this.#windowAt(nowMs);
    const gathering = this.#openAt(nowMs);
    const isAlone = gathering === undefined && !this.#isCrowd(window);
    if (isAlone || nowMs < this.#apartUntilMs) return counted(window, alone());
    const { promise, resolve, reject } = Promise.withResolvers<Reply | undefined>();
    const joined = { request, resolve, reject };
    if (gathering === undefined) this.#begin({ openedMs: nowMs, joined: [joined] }, window, together);
    else {
      gathering.joined.push(joined);
      this.#platform.after(HOLD_MS, () => reject(new Error("the request that made the call has ended")));
    }
    return promise.then((reply) => reply ?? counted(window, alone()));
  }

  #windowAt(nowMs: number): Window {
    const number = Math.floor(nowMs / WINDOW_MS);
    if (number !== this.#number) {
      this.#windowBefore = number === this.#number + 1 ? this.#window : { calls: 0 };
      this.#window = { calls: 0 };
      this.#number = number;
    }
    return this.#window;
  }

  #isCrowd(window: Window): boolean {
    if (window.calls + this.#windowBefore.calls < CROWD_MIN) return false;
    this.#atOnce += 1;
    return this.#atOnce > this.#timeout;
  }

  #openAt(nowMs: number): Gathering<Request, Reply> | undefined {
    const open = this.#open;
    if (open === undefined || nowMs > open.openedMs + OPENER_LATE_MS) return undefined;
    return open.joined.length < TOGETHER_MAX ? open : undefined;
  }

  #begin(gathering: Gathering<Request, Reply>, window: Window, send: SendTogether<Request, Reply>): void {
    this.#open = gathering;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#platform.keepAlive(promise);
    // Uses a timer, not a microtask: the runtime delivers waiting requests one at a time, and runs timers only after
    // them.
    this.#platform.after(0, () => {
      if (this.#open === gathering) this.#open = undefined;
      const { joined } = gathering;
      this.#timeout = joined.length === 1 ? Math.min(TIMEOUT_MAX, this.#timeout * 2 + 1) : 0;
      this.#atOnce = 0;
      void counted(window, this.#leave(joined, send)).then(resolve);
    });
  }

  async #leave(joined: readonly Joined<Request, Reply>[], send: SendTogether<Request, Reply>): Promise<void> {
    if (joined.length === 1) {
      joined[0]?.resolve(undefined);
      return;
    }
    try {
      const replies = await send(joined.map(({ request }) => request));
      if (replies.includes(undefined)) this.#apartUntilMs = this.#platform.now() + APART_MS;
      for (const [at, { resolve }] of joined.entries()) resolve(replies[at]);
    } catch (error) {
      for (const { reject } of joined) reject(error);
    }
  }
}

function counted<T>(window: Window, call: Promise<T>): Promise<T> {
  window.calls += 1;
  const end = (): void => {
    window.calls -= 1;
  };
  call.then(end, end);
  return call;
}

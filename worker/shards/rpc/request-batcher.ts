// Batches concurrent reads for one Durable Object into one call. Calls are billed, and an object handles only about a
// thousand a second. While other calls are in flight, reads that reach this isolate at the same moment share a call.
// Otherwise a read is sent at once.
//
// The first request of a batch, its sender, makes the call and resolves the promises of the others. That requires the
// compatibility flag `handle_cross_request_promise_resolution`. Without the flag, the edge does not batch.
//
// Race: a call ends with the request that makes it. So the sender is kept alive until the reply, even if its client
// disconnects. The platform may still kill it. So no request joins a batch that is overdue, and each request that has
// joined fails after JOIN_TIMEOUT_MS. That timer also keeps the runtime from ending the request as hung.

import { platformLimitOf } from "../../../common/platform-limits.ts";
import { InFlight } from "../../../routing/health/in-flight.ts";
import type { Timers } from "../ports.ts";

/** Minimum number of calls in flight for a read to start a batch. With fewer, it would rarely meet another read. */
export const IN_FLIGHT_MIN = 2;
/** Maximum number of reads in one call. With more, the first read would wait too long for the last. */
export const BATCH_SIZE_MAX = 64;
/** A call whose request has died counts as in flight for at most twice this long. */
export const WINDOW_MS = 1_000;
/** How long batching pauses after the object has declined to answer some reads of a batch. */
export const PAUSE_MS = 1_000;
/** How long a read waits for a call that another request makes. Longer than any attempt's timeout. */
export const JOIN_TIMEOUT_MS = 5_000;
/** A batch that is still unsent after this time has lost its sender. */
export const OVERDUE_MS = 100;

export interface BatcherPlatform extends Timers {
  /** The current time in milliseconds, from any origin. */
  now(): number;
  /** Keeps the current request running after its reply, until the promise settles. */
  keepAlive(promise: Promise<unknown>): void;
}

/** Makes one call for all requests. Returns a reply for each, or undefined for a request that must be sent alone. */
export type SendBatch<Request, Reply> = (requests: readonly Request[]) => Promise<readonly (Reply | undefined)[]>;

interface Batch<Request, Reply> {
  readonly openedMs: number;
  readonly entries: (PromiseWithResolvers<Reply | undefined> & { readonly request: Request })[];
}

export class RequestBatcher<Request, Reply> {
  readonly #platform: BatcherPlatform;
  readonly #inFlight = new InFlight(WINDOW_MS);
  #pausedUntilMs = Number.NEGATIVE_INFINITY;
  /** The batch that new requests join. */
  #open: Batch<Request, Reply> | undefined;

  constructor(platform: BatcherPlatform) {
    this.#platform = platform;
  }

  /** Sends the request, in a batch or alone. Rejects if the call that carries it rejects. */
  async call(request: Request, sendAlone: () => Promise<Reply>, sendBatch: SendBatch<Request, Reply>): Promise<Reply> {
    const nowMs = this.#platform.now();
    const batch = this.#joinable(nowMs);
    const isIdle = batch === undefined && this.#inFlight.count(nowMs) < IN_FLIGHT_MIN;
    if (isIdle || nowMs < this.#pausedUntilMs) return this.#counted(sendAlone());
    const entry = { request, ...Promise.withResolvers<Reply | undefined>() };
    let cancelTimeout: (() => void) | undefined;
    if (batch === undefined) this.#schedule({ openedMs: nowMs, entries: [entry] }, sendBatch);
    else {
      batch.entries.push(entry);
      const fail = () => entry.reject(new Error("the request that made the call has ended"));
      cancelTimeout = this.#platform.after(JOIN_TIMEOUT_MS, fail);
    }
    return (await entry.promise.finally(cancelTimeout)) ?? this.#counted(sendAlone());
  }

  #joinable(nowMs: number): Batch<Request, Reply> | undefined {
    const open = this.#open;
    if (open === undefined || nowMs > open.openedMs + OVERDUE_MS) return undefined;
    return open.entries.length < BATCH_SIZE_MAX ? open : undefined;
  }

  #schedule(batch: Batch<Request, Reply>, send: SendBatch<Request, Reply>): void {
    this.#open = batch;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#platform.keepAlive(promise);
    // A timer, not a microtask: the runtime delivers queued requests one at a time, and runs timers only after them.
    this.#platform.after(0, () => {
      if (this.#open === batch) this.#open = undefined;
      void this.#send(batch, send).then(resolve);
    });
  }

  async #send({ entries }: Batch<Request, Reply>, send: SendBatch<Request, Reply>): Promise<void> {
    if (entries.length === 1) return entries[0]?.resolve(undefined);
    try {
      const replies = await this.#counted(send(entries.map(({ request }) => request)));
      if (replies.includes(undefined)) this.#pausedUntilMs = this.#platform.now() + PAUSE_MS;
      for (const [at, { resolve }] of entries.entries()) resolve(replies[at]);
    } catch (error) {
      // Race: the sender has no subrequests left. The other requests have their own.
      if (platformLimitOf(error) !== undefined) for (const { resolve } of entries) resolve(undefined);
      else for (const { reject } of entries) reject(error);
    }
  }

  #counted<T>(call: Promise<T>): Promise<T> {
    const end = this.#inFlight.begin(this.#platform.now());
    call.then(end, end);
    return call;
  }
}

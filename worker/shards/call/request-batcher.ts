// Batches concurrent reads for one replica or relay into one call. Calls are billed, and an object handles only about a
// thousand a second. While other calls are in flight, reads that reach this isolate at the same moment share a call.
// Otherwise a read is sent at once.
//
// This saves calls for different keys. Reads of the same key have already been merged (../client/shared-reads.ts).
//
// The first request of a batch, its sender, makes the call, and the others follow it (../following.ts). The sender is
// kept alive until the reply, even if its client disconnects, because the call would end with the sender's request.

import { platformLimitOf } from "../../../common/platform-limits.ts";
import { pause } from "../../../common/time/in-time.ts";
import { follow, OVERDUE_AFTER_MS_MIN } from "../following.ts";
import { InFlight } from "../limit/in-flight.ts";
import type { Timers } from "../ports.ts";

/** Minimum number of calls in flight for a read to start a batch. With fewer, it would rarely meet another read. */
export const IN_FLIGHT_MIN = 2;
/** Maximum number of reads in one call. With more, the first read would wait too long for the last. */
export const BATCH_SIZE_MAX = 64;
/** A call whose request has died counts as in flight for at most twice this long. */
export const WINDOW_MS = 1_000;
/** How long batching pauses after the object has declined to answer some reads of a batch. */
export const PAUSE_MS = 1_000;
/** A batch that is still unsent after this time has lost its sender. */
export const OVERDUE_MS = 100;
/** How often a batch waits for further reads at most. */
export const GATHER_WAITS_MAX = 5;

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
  readonly requests: Request[];
  /** Belongs to the sender's request. Only the runtime rejects it. */
  readonly ended: Promise<{ readonly replies: readonly (Reply | undefined)[] } | { readonly error: unknown }>;
}

export class RequestBatcher<Request, Reply> {
  readonly #platform: BatcherPlatform;
  readonly #gatherMs: number;
  readonly #inFlight = new InFlight(WINDOW_MS);
  #pausedUntilMs = Number.NEGATIVE_INFINITY;
  /** How long the last call took. */
  #tookMs = 0;
  /** The batch that new requests join. */
  #open: Batch<Request, Reply> | undefined;

  /** `gatherMs`: how long each read waits for others, even if no call is in flight. */
  constructor(platform: BatcherPlatform, gatherMs = 0) {
    this.#gatherMs = gatherMs;
    this.#platform = platform;
  }

  /**
   * Sends the request, in a batch or alone. Rejects if the call that carries it rejects. If another request's batch is
   * overdue, this request is sent once more. After that, the caller's own timeout applies, as for any call that hangs.
   */
  async call(
    request: Request,
    sendAlone: () => Promise<Reply>,
    sendBatch: SendBatch<Request, Reply>,
    mayRepeat = true,
  ): Promise<Reply> {
    const nowMs = this.#platform.now();
    const joined = this.#joinable(nowMs);
    const isIdle = joined === undefined && this.#gatherMs === 0 && this.#inFlight.count(nowMs) < IN_FLIGHT_MIN;
    if (isIdle || nowMs < this.#pausedUntilMs) return this.#counted(sendAlone());
    const batch = joined ?? this.#schedule(nowMs, sendBatch);
    const at = batch.requests.push(request) - 1;
    const overdueMs = Math.max(OVERDUE_AFTER_MS_MIN, 2 * this.#tookMs);
    const reply = new Promise<Reply | undefined>((resolve, reject) => {
      const repeat = () => void this.call(request, sendAlone, sendBatch, false).then(resolve, reject);
      const cancel = joined && mayRepeat ? this.#platform.after(overdueMs, repeat) : undefined;
      void follow([batch.ended]).then((ended) => {
        cancel?.();
        if ("error" in ended) reject(ended.error);
        else resolve(ended.replies[at]);
      });
    });
    return (await reply) ?? this.#counted(sendAlone());
  }

  #joinable(nowMs: number): Batch<Request, Reply> | undefined {
    const open = this.#open;
    if (open === undefined || nowMs > open.openedMs + OVERDUE_MS) return undefined;
    return open.requests.length < BATCH_SIZE_MAX ? open : undefined;
  }

  #schedule(openedMs: number, send: SendBatch<Request, Reply>): Batch<Request, Reply> {
    const requests: Request[] = [];
    const ended = this.#gather(requests).then(() => this.#send(requests, send));
    this.#platform.keepAlive(ended);
    this.#open = { openedMs, requests, ended };
    return this.#open;
  }

  /** Waits until `gatherMs` pass without a further read. */
  async #gather(requests: readonly Request[]): Promise<void> {
    // A timer, not a microtask: the runtime delivers queued requests one at a time, and runs timers only after them.
    await pause(this.#gatherMs, this.#platform);
    for (
      let [waits, known] = [1, 1];
      this.#gatherMs > 0 && waits < GATHER_WAITS_MAX && requests.length > known;
      waits++
    ) {
      known = requests.length;
      await pause(this.#gatherMs, this.#platform);
    }
  }

  async #send(requests: readonly Request[], send: SendBatch<Request, Reply>): Batch<Request, Reply>["ended"] {
    if (this.#open?.requests === requests) this.#open = undefined;
    if (requests.length === 1) return { replies: [] };
    try {
      const replies = await this.#counted(send(requests));
      if (replies.includes(undefined)) this.#pausedUntilMs = this.#platform.now() + PAUSE_MS;
      return { replies };
    } catch (error) {
      // If the sender has no subrequests left, each request is sent alone, because the others have their own
      // subrequests.
      return platformLimitOf(error) === undefined ? { error } : { replies: [] };
    }
  }

  #counted<T>(call: Promise<T>): Promise<T> {
    const startedMs = this.#platform.now();
    const end = this.#inFlight.begin(startedMs);
    call.then(() => {
      this.#tookMs = this.#platform.now() - startedMs;
      end();
    }, end);
    return call;
  }
}

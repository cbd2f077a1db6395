// A store for hono-rate-limiter: `rateLimiter({ limit, keyGenerator, store: new HaloStore(halo) })`.

import type { Halo, HaloError, LimitFallbackOptions, RateLimit } from "../index.ts";
import { addressKey } from "../methods/address.ts";
import { known } from "../options/known.ts";
import { ALGORITHM, LIMIT_FALLBACK } from "../options/method-options.ts";
import { STRING } from "../options/option-types.ts";
import { clientPerRequest, type HitCounter, hitCounter, NEAR, type NearOption } from "./hit-counter.ts";
import { hashedKey } from "./keys.ts";
import { REFUSED_CALLERS_MAX } from "./limits.ts";
import { asAnonymous, coreOf, reportTo, requireClient, writeCache } from "./roles.ts";

/** The options of the store for hono-rate-limiter. */
export interface HaloStoreOptions extends Pick<RateLimit, "algorithm">, LimitFallbackOptions, NearOption {
  /**
   * Separates limiters that have the same limit, window and keys. Default: they share their counts. Required if the
   * limit is a function.
   */
  readonly prefix?: string | undefined;
}

/** The options of the middleware that the store needs. */
interface LimiterOptions {
  readonly windowMs: number;
  /** A number, or a function of the request. */
  readonly limit: unknown;
  readonly skipFailedRequests?: boolean;
  readonly skipSuccessfulRequests?: boolean;
}

/** hono-rate-limiter's `ClientRateLimitInfo`. */
export interface ClientHits {
  /** The number of requests in the current window. */
  totalHits: number;
  /** When the quota is available again. */
  resetTime: Date;
}

/** Minimum time to remember a refused request. The middleware decrements it as soon as `requestWasSuccessful` returns. */
const REFUSED_MS_MIN = 1_000;

/**
 * Counts the requests of one `rateLimiter` or `webSocketLimiter` in Halo. Keys are hashed, because they are often API keys.
 * A key that is an IPv6 address counts for its /64 network. The counts are in the namespace `anon.limits`, or
 * `anon.limits.<name>` if the client has a namespace, so a flood of keys takes only a bounded share of the storage.
 * Methods reject with the client's errors, so no request passes uncounted unless `onUnavailable` is `allow`.
 */
export class HaloStore {
  /** The prefix that separates this store's counts from those of other limiters. */
  readonly prefix: string;
  readonly #client: () => Halo;
  readonly #options: Omit<HaloStoreOptions, "prefix" | "near">;
  #limiter:
    | { readonly rule: string; readonly counterIn: (halo: Halo) => HitCounter; readonly decrements: boolean }
    | undefined;
  /**
   * The refused requests of each caller, which Halo has not counted. With `skipSuccessfulRequests`, the middleware
   * decrements these requests too, and the store must not refund them. A refund would free the place of another
   * request, and every second request of a flood would pass. The map's key includes the home, because each home has its
   * own count.
   */
  readonly #refused = new Map<string, { count: number; readonly untilMs: number }>();

  /**
   * Creates the store for one rate limiter. Each limiter needs a store of its own.
   *
   * @throws {HaloInvalidRequestError} If an option is unknown or invalid.
   * @throws {TypeError} If `halo` is not a client.
   * @example
   * ```ts
   * import { addressKey } from "halo-cache";
   * import { HaloStore } from "halo-cache/hono-rate-limiter";
   * import { Hono } from "hono";
   * import { rateLimiter } from "hono-rate-limiter";
   *
   * const app = new Hono().use(
   *   rateLimiter({
   *     limit: 100,
   *     windowMs: 60_000,
   *     keyGenerator: (c) => addressKey(c.req.header("CF-Connecting-IP")),
   *     store: new HaloStore(halo),
   *   }),
   * );
   * ```
   */
  constructor(halo: Halo, options: HaloStoreOptions = {}) {
    const {
      prefix = "",
      algorithm,
      onUnavailable,
      near,
    } = known(options, { prefix: STRING, algorithm: ALGORITHM, ...LIMIT_FALLBACK, near: NEAR });
    this.#client = clientPerRequest(requireClient(halo), near);
    this.prefix = prefix;
    this.#options = { algorithm, onUnavailable };
  }

  /**
   * Called by the middleware. Throws a TypeError if a limiter with other options already uses this store, or if the
   * limit is a function and the store has no prefix.
   */
  init({ windowMs, limit: given, skipFailedRequests, skipSuccessfulRequests }: LimiterOptions): void {
    const limit = typeof given === "number" ? given : undefined;
    // A limit that is a function cannot separate the counts of two limiters, so it needs a prefix. The store never sees
    // the function's result, and two functions with the same text can return different limits.
    if (limit === undefined && this.prefix === "")
      throw new TypeError(
        'HaloStore: a limit that is a function needs its own prefix, as in new HaloStore(halo, { prefix: "login" })',
      );
    const decrements = Boolean(skipFailedRequests || skipSuccessfulRequests);
    const rule = `${limit} ${windowMs} ${decrements}`;
    if (this.#limiter !== undefined && this.#limiter.rule !== rule)
      throw new TypeError("HaloStore: another limiter uses this store; create one store for each limiter");
    const state = { hasOverflowed: false };
    const counterIn = (halo: Halo) =>
      hitCounter(asAnonymous(halo, "limits"), { limit, windowMs, ...this.#options }, state);
    this.#limiter = { rule, counterIn, decrements };
  }

  /** Returns the count of a caller without changing it, or `undefined` if it is 0. */
  async get(key: string): Promise<ClientHits | undefined> {
    const { counter, hashed } = await this.#callerOf(key);
    const { count, resetAt } = await counter.add(hashed, 0);
    return count === 0 ? undefined : { totalHits: count, resetTime: new Date(resetAt) };
  }

  /** Counts one request of a caller, and returns the new count. */
  async increment(key: string): Promise<ClientHits> {
    const { counter, hashed, localKey } = await this.#callerOf(key);
    const { count, resetAt, isUncounted } = await counter.add(hashed, 1);
    if (isUncounted && this.#limiter?.decrements) this.#noteRefused(localKey, resetAt);
    return { totalHits: count, resetTime: new Date(resetAt) };
  }

  /**
   * Takes one request off the count. It reports a failure to the client's `onError`, because the handler has already
   * run. The request then stays counted.
   */
  async decrement(key: string): Promise<void> {
    const { halo, counter, hashed, localKey } = await this.#callerOf(key);
    const refused = this.#refusedOf(localKey);
    if (refused !== undefined && refused.count > 0) refused.count -= 1;
    else
      await writeCache(halo, () => counter.refund(hashed), { onUnavailable: "fallback" }).catch((error: HaloError) =>
        reportTo(halo, error),
      );
  }

  /**
   * Sets the count of a caller to 0. Another isolate that has refused this caller continues to do so until the retry
   * time.
   */
  async resetKey(key: string): Promise<void> {
    const { counter, hashed, localKey } = await this.#callerOf(key);
    await counter.reset(hashed);
    // Refusals that were never decremented would otherwise cancel the refunds of later requests.
    this.#refused.delete(localKey);
  }

  async #callerOf(key: string) {
    if (this.#limiter === undefined) throw new TypeError("HaloStore: pass the store to rateLimiter() before using it");
    const halo = this.#client();
    const counter = this.#limiter.counterIn(halo);
    const hashed = await this.#keyOf(key);
    return { halo, counter, hashed, localKey: `${coreOf(halo).options.home?.selector} ${hashed}` };
  }

  #keyOf(key: string): Promise<string> {
    // Treats a key as an IPv6 address only if it has at least three colons. `12::34` is more probably a pair of ids.
    const caller = /^(?:[^:]*:){3}/.test(key) ? addressKey(key) : key;
    return hashedKey(`hono-rate-limiter:${this.prefix}:`, caller);
  }

  #refusedOf(key: string) {
    const refused = this.#refused.get(key);
    return refused !== undefined && Date.now() < refused.untilMs ? refused : undefined;
  }

  #noteRefused(key: string, resetAt: number): void {
    const count = (this.#refusedOf(key)?.count ?? 0) + 1;
    // Moves the key to the end of the map's order.
    this.#refused.delete(key);
    this.#refused.set(key, { count, untilMs: Math.max(resetAt, Date.now() + REFUSED_MS_MIN) });
    if (this.#refused.size > REFUSED_CALLERS_MAX) this.#refused.delete(this.#refused.keys().next().value as string);
  }
}

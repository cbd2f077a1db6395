// The client, with one method for each function of Halo. It needs only `fetch` and no other package, so it runs in
// Workers, Node, Deno and browsers. `new Halo({ url, token })` uses HTTP, and `new Halo({ binding: env.HALO })` uses
// Worker RPC. values.ts has the methods for one key, many.ts the methods for many keys.

import { OPEN_MS } from "./circuit.ts";
import { Core, callOf, type WriteOptions } from "./core.ts";
import { type HaloError, retryAfterMsOf } from "./errors.ts";
import { jsonBody, parseBody } from "./json.ts";
import { HaloLock, type Held, type LockOptions } from "./lock.ts";
import { ManyClient } from "./many.ts";
import type { LimitFallbackOptions } from "./options/fallback-options.ts";
import { known, knownChoice, LIMIT_CHOICES, WRITE } from "./options/known.ts";
import { createCore, type HaloOptions } from "./options/options.ts";
import type { FetchOptions, RequestLike, ResponseCache } from "./options/response-options.ts";
import { cachedFetch, match, put, remove } from "./responses/client.ts";

/** A rate limit. Each combination of name, `limit`, `windowMs` and `algorithm` is counted separately. */
export interface RateLimit {
  /** The quota of one window, or the size of the token bucket: 1 to 1,000,000,000. */
  readonly limit: number;
  /** The length of the window, or the time in which an empty token bucket refills: up to 31 days. */
  readonly windowMs: number;
  /** Default: 1. With 0, the call only reports what remains. */
  readonly cost?: number | undefined;
  /** Default: `sliding_window`. */
  readonly algorithm?: "fixed_window" | "sliding_window" | "token_bucket" | undefined;
  /**
   * `take` (default) consumes `cost`. `refund` gives back the most recent `cost`, and `reset` the whole quota. An isolate
   * that has refused a caller repeats the refusal until its retry time, unless the refund or reset passes through it.
   */
  readonly action?: "take" | "refund" | "reset" | undefined;
}

export interface RateLimitResult {
  readonly allowed: boolean;
  readonly remaining: number;
  /** When the full quota is available again, or a refused cost will fit, in milliseconds since the Unix epoch. */
  readonly resetMs: number;
  readonly retryAfterMs: number | undefined;
  /** Present if Halo was unavailable, so that the option `onUnavailable` has decided `allowed`. */
  readonly error?: HaloError | undefined;
}

export interface RateLimitOptions extends WriteOptions, LimitFallbackOptions {}

/**
 * The client of a Halo cluster. Values are JSON unless a call has a codec.
 *
 * @example
 * const halo = new Halo({ binding: ctx.exports.HaloEntrypoint, cf: request.cf }); // in a Worker
 * const halo = new Halo({ url: "https://halo.example.workers.dev", token }); // elsewhere
 * await halo.set("user:7", { name: "Ada" });
 */
export class Halo extends ManyClient {
  /** Creates a client. Only clients that derive from another client pass its `Core`, and so share its state. */
  constructor(options: HaloOptions | Core) {
    super(options instanceof Core ? options : createCore(options));
  }

  /**
   * Returns a client for another namespace.
   *
   * @example
   * await halo.namespace("tenant-7").set("theme", "dark");
   */
  namespace(namespace: string): Halo {
    return new Halo(this.core.with({ namespace }));
  }

  /**
   * Returns a client with read-your-writes and monotonic reads. Pass a `bookmark` to resume an earlier session.
   *
   * @example
   * const session = halo.session(cookies.bookmark);
   * await session.set("theme", "dark");
   * cookies.bookmark = session.bookmark;
   */
  session(bookmark?: string): HaloSession {
    return new HaloSession(this.core.with({ session: { bookmark }, consistency: "session" }));
  }

  /**
   * The Cache API, with one cache for all regions.
   *
   * @example
   * await halo.cache.put(request, response.clone());
   * const stored = await halo.cache.match(request);
   */
  get cache(): ResponseCache {
    return {
      match: (...given) => match(this.core, ...given),
      put: (...given) => put(this.core, ...given),
      delete: (...given) => remove(this.core, ...given),
    };
  }

  /**
   * Like `fetch`, through a shared cache (RFC 9111). Concurrent misses are collapsed into one origin request. If Halo
   * is unavailable, the request goes to the origin. The `Cache-Status` header reports the result.
   *
   * @example
   * const response = await halo.fetch("https://api.example.com/prices", { ttlSeconds: 60, tags: ["prices"] });
   */
  async fetch(...given: [request: RequestLike, init?: RequestInit & FetchOptions]): Promise<Response> {
    return await cachedFetch(this.core, ...given);
  }

  /**
   * Returns a lock to acquire, renew and release by hand. `withLock` does all three.
   *
   * @example
   * const lease = await halo.lock("migration").acquire();
   * await lease.release();
   */
  lock(name: string): HaloLock {
    return new HaloLock(this.core, name);
  }

  /**
   * Runs `work` under the lock, and renews the lock until `work` ends. Send `token` to the resource that the lock
   * protects.
   *
   * @example
   * await halo.withLock("nightly-report", async ({ token, signal }) => await writeReport(token, signal));
   */
  async withLock<T>(name: string, work: (held: Held) => T | Promise<T>, options: LockOptions = {}): Promise<T> {
    return await this.lock(name).run(work, options);
  }

  /**
   * Consumes `cost` (default: 1) from the quota, if enough remains, in one round trip. If a reply is lost, the
   * retry may count again. An `idempotencyKey` prevents that, at the price of a write for each call.
   * If Halo is unavailable, rejects unless `onUnavailable` is `allow` or `refuse`. A refund or reset always rejects.
   *
   * @example
   * const { allowed } = await halo.rateLimit(`ip:${ip}`, { limit: 100, windowMs: 60_000 });
   */
  async rateLimit(name: string, limit: RateLimit, options: RateLimitOptions = {}): Promise<RateLimitResult> {
    const { onUnavailable = "throw", idempotencyKey, signal } = known(options, { onUnavailable: true, ...WRITE });
    knownChoice(onUnavailable, LIMIT_CHOICES);
    const isTake = (limit.action ?? "take") === "take";
    // A repeated refund would give back what other requests have taken.
    const kind = idempotencyKey || !isTake ? "keyed" : "repeatable";
    const call = callOf("POST", "/v1/limits/", name, {
      ...jsonBody({ ...limit, windowMs: Math.ceil(limit.windowMs) }),
      kind,
    });
    const found = await this.core.asCache({ ifOpen: "skip" }, (core) => core.send(call, options), {
      signal,
      onUnavailable: isTake && onUnavailable !== "throw" ? "fallback" : "throw",
    });
    if (found.ok)
      return { ...parseBody<RateLimitResult>(found.value.body), retryAfterMs: retryAfterMsOf(found.value.headers) };
    const allowed = onUnavailable === "allow";
    const retryAfterMs = allowed ? undefined : OPEN_MS;
    return { allowed, remaining: 0, resetMs: Date.now() + OPEN_MS, retryAfterMs, error: found.error };
  }

  /** Returns a client with another core. Adapters use it, so that they need not import this class. */
  protected withCore(core: Core): Halo {
    return new Halo(core);
  }
}

/** A client that stores the bookmark of each reply and sends it with the next request. */
export class HaloSession extends Halo {
  /**
   * The session's bookmark. Store it, for instance in a cookie, to continue the session elsewhere. Undefined before the
   * first reply.
   */
  get bookmark(): string | undefined {
    return this.core.options.session?.bookmark;
  }
}

// Pure. Limits a token to its `ratePerSecond`, with a token bucket in each isolate that holds one second's worth.
// Isolates do not know of each other, so n of them allow n times the rate. It stops runaway loops, and costs no call.

import { type Problem, problem } from "../../common/http/problem.ts";
import type { ScopedToken } from "./scoped-tokens.ts";

/**
 * The tolerance for floating-point errors in a bucket. Fractions of a token may add up to slightly less than 1, which
 * would refuse a caller that has waited for Retry-After.
 */
const ROUNDING_ERROR = 1e-9;

interface Limited {
  readonly problem: Problem;
  /** Retry-After, and the fields of draft-ietf-httpapi-ratelimit-headers-11. */
  readonly headers: Record<string, string>;
}

export class TokenLimits {
  /** The buckets by use and token id. The number of tokens in the deployment therefore bounds the size of this map. */
  readonly #buckets = new Map<string, { tokens: number; atMs: number }>();

  /** Counts one request. Returns its refusal, or undefined if the request may pass. */
  take(
    { principal, ratePerSecond }: ScopedToken,
    nowMs: number,
    use: "requests" | "releases" = "requests",
  ): Limited | undefined {
    if (ratePerSecond === undefined) return undefined;
    const id = `${use} ${principal.id}`;
    // Even with a rate below one a second, the bucket must be able to hold one request.
    const burst = Math.max(1, ratePerSecond);
    const bucket = this.#buckets.get(id) ?? { tokens: burst, atMs: nowMs };
    this.#buckets.set(id, bucket);
    const passedMs = Math.max(0, nowMs - bucket.atMs);
    bucket.tokens = Math.min(burst, bucket.tokens + (passedMs / 1_000) * ratePerSecond);
    bucket.atMs = nowMs;
    if (bucket.tokens >= 1 - ROUNDING_ERROR) {
      bucket.tokens -= 1;
      return undefined;
    }
    const seconds = Math.max(1, Math.ceil((1 - bucket.tokens) / ratePerSecond));
    return {
      problem: problem("rate-limited", "the token has exceeded its requests per second; nothing was done"),
      headers: {
        "Retry-After": String(seconds),
        RateLimit: `"rate";r=0;t=${seconds}`,
        "RateLimit-Policy": `"rate";q=${Math.floor(burst)};w=${Math.ceil(burst / ratePerSecond)}`,
      },
    };
  }
}

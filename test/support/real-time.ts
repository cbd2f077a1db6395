// Keeps the machine's speed out of the results of tests in real time. Requests are retried, as a client retries them, and
// timeouts are so long that they only end a test that hangs. This runs in Node and in workerd.

import type { ClientOptions } from "../../client/requests/client-options.ts";
import type { Fetch, HaloBinding } from "../../client/wire/transport.ts";

/** How long a test waits for a condition or retries a request. */
export const TIMEOUT_MS = 100_000;
const RETRY_PAUSE_MS = 50;

/**
 * The highest values of the deployment's timeouts. With the default lease, a pause of the machine causes an election,
 * and the new leader knows no fill lease. Tests that kill a leader keep the defaults.
 */
export const LONG_TIMEOUTS = { HALO_DEADLINE_MS: "30000", HALO_LEASE_MS: "10000" };

/** A client with these options neither gives up on a slow cluster nor runs a loader instead of waiting for it. */
export const LONG_CLIENT_TIMEOUTS = {
  deadlineMs: TIMEOUT_MS,
  attemptMs: TIMEOUT_MS,
  fallbackAfterMs: TIMEOUT_MS,
  waitMs: 30_000,
  leaseMs: 60_000,
  retry: { attemptsMax: 20 },
} satisfies ClientOptions;

/** Wraps a `fetch`, so that it retries after 503. A write gets an idempotency key, and so is applied once. */
export function retrying(send: Fetch): Fetch {
  return async (url, init) => {
    const headers = withIdempotencyKey(init.method ?? "GET", init.headers);
    for (const endMs = Date.now() + TIMEOUT_MS; ; ) {
      const response = await send(url, { ...init, headers });
      // A stream can be sent only once.
      if (response.status !== 503 || init.body instanceof ReadableStream || Date.now() > endMs) return response;
      await response.body?.cancel();
      await new Promise((resolve) => setTimeout(resolve, RETRY_PAUSE_MS));
    }
  };
}

/** Wraps a binding, so that the edge may retry every write. The client itself gives a rate limit no idempotency key. */
export function idempotent(binding: HaloBinding): HaloBinding {
  return { request: (sent) => binding.request({ ...sent, headers: withIdempotencyKey(sent.method, sent.headers) }) };
}

function withIdempotencyKey(method: string, given: RequestInit["headers"]): Record<string, string> {
  const headers = Object.fromEntries(new Headers(given));
  return method === "GET" || method === "HEAD" ? headers : { "idempotency-key": crypto.randomUUID(), ...headers };
}

// Pure. The lifetime that a write asks for.

import { TTL_MS_MAX } from "./limits.ts";

/**
 * Lifetime of an entry, counted from the batch's stamp. Without any field the entry never expires. After the time in
 * which the entry is fresh come the two windows of RFC 5861: during them it exists and is stale.
 */
export interface Lifetime {
  /** Milliseconds for which the value is fresh. */
  readonly ttlMs?: number | undefined;
  /** End of the fresh time in milliseconds since the Unix epoch. Ignored if `ttlMs` is present. */
  readonly expiresAtMs?: number | undefined;
  readonly staleWhileRevalidateMs?: number | undefined;
  readonly staleIfErrorMs?: number | undefined;
  /** Lifetime in milliseconds that starts again with each read. Cannot be combined with the other fields. */
  readonly slidingMs?: number | undefined;
}

/**
 * Detects a number that was probably passed by mistake for an instant in milliseconds. Returns what the number looks
 * like, or undefined if it is plausible.
 * Read as an instant, every duration up to the longest TTL and every date in seconds falls in the 1970s, so the value
 * would silently expire at once. 0 is accepted, because it is the usual way to say that something has expired.
 */
export function mistakenForInstant(ms: number): "seconds" | "a duration" | undefined {
  if (!(ms > 0 && ms <= TTL_MS_MAX)) return undefined;
  // As seconds, these numbers are the years 2001 to 2286.
  return ms >= 1e9 && ms < 1e10 ? "seconds" : "a duration";
}

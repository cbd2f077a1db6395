// Converts between the times of HTTP and those of the store: the retention with which a response is written, and the age
// that it has when it is read.

import type { StoredResponse } from "./record.ts";
import { ttlSeconds } from "./rules/reuse.ts";
import { STALE_SECONDS, wholeSeconds } from "./rules/storing.ts";
import type { Retention, StoredValue } from "./store.ts";

/** The lifetime of a hit-for-pass marker, which turns off request collapsing after an uncacheable response. */
export const PASS_SECONDS = 120;
/** How long a stale response is served without contacting the origin after the origin has failed. */
export const RETRY_SECONDS = 5;
/**
 * The most seconds that the caller's clock may add to a stored age. Each failed refresh stores the age again, and loses
 * up to this much to rounding. The clock adds no more than that, because it may be wrong.
 */
const LOST_SECONDS_MAX = 2;
/** The maximum lifetime and the maximum stale window in the store: one year. */
const RETENTION_SECONDS_MAX = 365 * 86_400;

/** Returns the stored response with its current age. */
export function responseOf(value: StoredValue | undefined): StoredResponse | undefined {
  const stored = value?.record.response;
  if (value === undefined || stored === undefined) return undefined;
  const { freshSeconds, residentSeconds, stale } = value;
  const clockSeconds = wholeSeconds(Date.now() - stored.bornMs);
  const countedSeconds = stored.ageSeconds + residentSeconds;
  const lostSeconds = stored.graceSeconds === undefined ? 0 : Math.max(0, clockSeconds - countedSeconds);
  const storedSeconds = countedSeconds + Math.min(lostSeconds, LOST_SECONDS_MAX);
  // Adds the fresh time that the value lacks to its age, because a restore writes a value with only the rest of that
  // time. A soft purge shortens the fresh time too, so the age of a shortened stale value comes from the clock instead.
  const spentSeconds = Math.max(0, Math.min(ttlSeconds(stored), RETENTION_SECONDS_MAX) - freshSeconds);
  if (!stale) return { ...stored, ageSeconds: storedSeconds + spentSeconds };
  const isShortened = spentSeconds > 0 || freshSeconds === 0;
  const ageSeconds = Math.max(storedSeconds, isShortened ? clockSeconds : 0);
  // Finds the age at which the fresh time ended, because the stale windows begin there. If a restore has left no fresh
  // time, it may have ended at any earlier time, so this assumes the earliest.
  const endSeconds = freshSeconds === 0 ? stored.ageSeconds : ageSeconds - residentSeconds + freshSeconds;
  return { ...stored, ageSeconds, lifetimeSeconds: Math.min(stored.lifetimeSeconds, endSeconds) };
}

/** Computes lifetimes such that the stored value goes stale when one caller should revalidate it for all. */
export function retentionOf(
  response: StoredResponse,
  pauseSeconds = pauseOf(response),
): Retention & { readonly staleIfErrorSeconds: number } {
  const { whileRevalidateSeconds, ifErrorSeconds, graceSeconds, tags } = response;
  const ttl = ttlSeconds(response);
  const left = (staleSeconds: number) => Math.min(Math.max(0, staleSeconds + Math.min(ttl, 0)), RETENTION_SECONDS_MAX);
  const servedSeconds = Math.max(left(whileRevalidateSeconds), Math.min(left(graceSeconds ?? 0), PASS_SECONDS));
  return {
    ttlSeconds: ttl > 0 ? Math.min(ttl, RETENTION_SECONDS_MAX) : pauseSeconds,
    staleWhileRevalidateSeconds: ttl > 0 ? servedSeconds : Math.max(0, servedSeconds - pauseSeconds),
    staleIfErrorSeconds: Math.max(servedSeconds, left(ifErrorSeconds), STALE_SECONDS),
    tags,
  };
}

/** The seconds until the shard grants a fill lease for a response that is already stale when it is stored. */
function pauseOf(response: StoredResponse): number {
  const { whileRevalidateSeconds, ifErrorSeconds, graceSeconds } = response;
  // After a failure, pauses only while the response is served. Otherwise all callers in the rest of the pause would load
  // without a lease, and store nothing.
  if (graceSeconds !== undefined) {
    const servedSeconds = Math.max(whileRevalidateSeconds, graceSeconds) + ttlSeconds(response);
    return Math.max(1, Math.min(servedSeconds, RETRY_SECONDS));
  }
  // Pauses only briefly if a slow origin has used up stale-while-revalidate, because the next response may be in time.
  if (whileRevalidateSeconds > 0) return 1;
  // Pauses for long if each caller must validate the response, because waiting for another caller then gains nothing.
  if (ifErrorSeconds === 0) return PASS_SECONDS;
  // Pauses for half of what is left of stale-if-error, because only the holder of a fill lease can renew that window.
  return Math.max(1, Math.min(Math.ceil((ifErrorSeconds + ttlSeconds(response)) / 2), PASS_SECONDS));
}

// Pure. The headers Age and Cache-Control of a value, computed from the shard's clock and not from the edge's.
// `max-age` is the whole time for which the writer called the value fresh. Age is the part of it that has passed.
// Caches subtract Age from `max-age` (RFC 9111 section 4.2). An entry that never expires is `no-cache`: caches may keep
// it, but must revalidate it by its ETag, because it can be rewritten at any time.

import type { EntryExtras } from "../../durable/wire/commands.ts";

export interface EntryTimes {
  readonly modifiedMs: number;
  /** The time at which the entry expires. Absent: it never expires. */
  readonly expiresMs?: number | undefined;
  readonly extras?: Pick<EntryExtras, "staleMs" | "staleWhileRevalidateMs" | "staleIfErrorMs"> | undefined;
}

/** Returns the whole seconds since the value was written, at least 0. */
export function ageSeconds(entry: EntryTimes, clockMs: number): number {
  const age = Math.floor((clockMs - entry.modifiedMs) / 1_000);
  return Math.max(age, 0);
}

export function replyCacheControl({ modifiedMs, expiresMs, extras }: EntryTimes): string {
  const freshUntilMs = extras?.staleMs ?? expiresMs;
  if (freshUntilMs === undefined) return "no-cache";
  const maxAge = `max-age=${Math.max(0, Math.floor((freshUntilMs - modifiedMs) / 1_000))}`;
  if (extras?.staleMs === undefined) return maxAge;
  const revalidate = window("stale-while-revalidate", extras.staleWhileRevalidateMs);
  return `${maxAge}${revalidate}${window("stale-if-error", extras.staleIfErrorMs)}`;
}

/** Shortens the times of `replyCacheControl`, so that no cache uses the reply beyond this age, not even as a stale one. */
export function endingAtAge(cacheControl: string, lastAgeSeconds: number): string {
  const freshSeconds = Math.min(Number(/max-age=(\d+)/.exec(cacheControl)?.[1] ?? 0), lastAgeSeconds);
  return cacheControl
    .replace(/(?<=max-age=)\d+/, `${freshSeconds}`)
    .replace(/(?<=stale-[a-z-]+=)\d+/g, (seconds) => `${Math.min(Number(seconds), lastAgeSeconds - freshSeconds)}`);
}

function window(name: string, ms: number | undefined): string {
  return ms === undefined ? "" : `, ${name}=${Math.floor(ms / 1_000)}`;
}

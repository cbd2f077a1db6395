// Pure. How long a written value lives, from the headers Cache-Control, Expires and Halo-Sliding-TTL,
// which have whole seconds, or from Halo-Lifetime, which has milliseconds.

import { defined } from "../../client/wire/given.ts";
import {
  parseStorageDirectives,
  type StorageDirectives,
  splitList,
  TTL_SECONDS_MAX,
} from "../../common/http/cache-control.ts";
import { parseHttpDateMs } from "../../common/http/http-date.ts";
import { type Parsed, parsed, refused } from "../../common/http/problem.ts";
import { type Lifetime, mistakenForInstant } from "../../common/keys/lifetime.ts";
import { TIME_MS_MAX, TTL_MS_MAX } from "../../common/keys/limits.ts";

export interface LifetimeHeaders {
  readonly cacheControl: string | null;
  readonly expires: string | null;
  readonly slidingTtl: string | null;
}

const SECONDS = /^[0-9]{1,9}$/;

/** Parses the headers of a lifetime. Without any of them, returns `{}`: the value never expires. */
export function parseLifetime({ cacheControl, expires, slidingTtl }: LifetimeHeaders, nowMs: number): Parsed<Lifetime> {
  const directives = cacheControl === null ? parsed<StorageDirectives>({}) : parseStorageDirectives(cacheControl);
  if (!directives.ok) return directives;
  const { ttlMs, staleWhileRevalidateMs, staleIfErrorMs } = directives.value;
  // RFC 9111 section 5.3: max-age overrides Expires.
  const expiry = expires === null || ttlMs !== undefined ? parsed(undefined) : parseExpires(expires, nowMs);
  if (!expiry.ok) return expiry;
  const expiresAtMs = expiry.value;
  const isTimed = ttlMs !== undefined || expiresAtMs !== undefined;
  const hasWindows = staleWhileRevalidateMs !== undefined || staleIfErrorMs !== undefined;
  if (hasWindows && !isTimed) {
    return refused("malformed-ttl", "Cache-Control: stale-while-revalidate and stale-if-error need max-age or Expires");
  }
  if (slidingTtl === null) return parsed(defined({ ttlMs, expiresAtMs, staleWhileRevalidateMs, staleIfErrorMs }));
  if (isTimed) return refused("malformed-ttl", "Halo-Sliding-TTL: cannot be combined with max-age or Expires");
  const seconds = SECONDS.test(slidingTtl) ? Number(slidingTtl) : 0;
  if (seconds >= 1 && seconds <= TTL_SECONDS_MAX) return parsed({ slidingMs: seconds * 1_000 });
  return refused("malformed-ttl", `Halo-Sliding-TTL: expected whole seconds from 1 to ${TTL_SECONDS_MAX}`);
}

/** The members of Halo-Lifetime, with their least and greatest values. They are the fields of an operation in a batch. */
const EXACT_RANGES = new Map<string, readonly [number, number]>([
  ["ttlMs", [1, TTL_MS_MAX]],
  ["expiresAt", [0, TIME_MS_MAX]],
  ["staleWhileRevalidateMs", [0, TTL_MS_MAX]],
  ["staleIfErrorMs", [0, TTL_MS_MAX]],
  ["slidingMs", [1, TTL_MS_MAX]],
]);

/** Parses Halo-Lifetime, such as `ttlMs=1500, staleIfErrorMs=250`. */
export function parseExactLifetime(header: string): Parsed<Lifetime> {
  const malformed = (detail: string): Parsed<never> => refused("malformed-ttl", `Halo-Lifetime: ${detail}`);
  const members: Record<string, number> = {};
  for (const member of splitList(header)) {
    const [, name = "", digits] = /^(\w+)=([0-9]{1,15})$/.exec(member) ?? [];
    const range = EXACT_RANGES.get(name);
    if (range === undefined || name in members) {
      const names = [...EXACT_RANGES.keys()].join(", ");
      return malformed(`found "${member.slice(0, 40)}"; expected <name>=<milliseconds>, once each for any of ${names}`);
    }
    const ms = Number(digits);
    if (ms < range[0] || ms > range[1]) return malformed(`${name} is ${ms}; expected ${range[0]} to ${range[1]}`);
    const mistake = name === "expiresAt" ? mistakenForInstant(ms) : undefined;
    if (mistake !== undefined)
      return malformed(`expiresAt is ${ms}; expected milliseconds since the Unix epoch, not ${mistake}`);
    members[name] = ms;
  }
  const { ttlMs, expiresAt, staleWhileRevalidateMs, staleIfErrorMs, slidingMs } = members;
  const isTimed = (ttlMs ?? expiresAt) !== undefined;
  if (slidingMs === undefined ? !isTimed : Object.keys(members).length > 1)
    return malformed("expected ttlMs or expiresAt, with or without stale windows, or only slidingMs");
  const expiresAtMs = ttlMs === undefined ? expiresAt : undefined;
  return parsed(defined({ ttlMs, expiresAtMs, staleWhileRevalidateMs, staleIfErrorMs, slidingMs }));
}

function parseExpires(header: string, nowMs: number): Parsed<number> {
  const expiresAtMs = parseHttpDateMs(header, nowMs);
  // Replaces a date before the Unix epoch by the epoch itself, which has passed as well.
  if (expiresAtMs !== undefined && expiresAtMs <= TIME_MS_MAX) return parsed(Math.max(expiresAtMs, 0));
  return refused("malformed-ttl", "Expires: expected a date before 2255, such as Sun, 06 Nov 1994 08:49:37 GMT");
}

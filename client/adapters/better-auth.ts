// Secondary storage and rate limits for Better Auth: `betterAuth({ secondaryStorage: haloStorage(halo) })`.
//
// Better Auth refreshes a session by reading it and writing it back. Race: the user signs out in between, and the write
// restores the session. So deleting a session leaves a tombstone, which no later write of that session replaces. Other
// keys get none, because Better Auth uses them again after deleting them.
//
// A full database refuses all writes but deletes, and Better Auth reports a failed sign-out as a success. So neither of
// the two writes of a sign-out may stop it: the shorter list of the user's sessions, and the tombstone.

import { fromUtf8 } from "../codec.ts";
import { bytes, type Halo, HaloFullError, type Lifetime, type LimitFallbackOptions, op, text } from "../index.ts";
import { knownChoice, LIMIT_CHOICES } from "../options/known.ts";
import { hitCounter } from "./hit-counter.ts";
import { hashedKey } from "./keys.ts";
import { lifetimeOf } from "./lifetime.ts";
import { OwnClient } from "./own-client.ts";
import { asStore } from "./roles.ts";

/** Better Auth's `SecondaryStorage` and `BetterAuthRateLimitStorage`. Lifetimes and windows are in seconds. */
export interface HaloAuthStorage {
  get(key: string): Promise<string | null>;
  getAndDelete(key: string): Promise<string | null>;
  /** Adds 1 and returns the sum. Only a new counter gets the lifetime. */
  increment(key: string, ttl: number): Promise<number>;
  set(key: string, value: string, ttl?: number): Promise<void>;
  delete(key: string): Promise<void>;
  /** Counts a request against a rate limit. `retryAfter`: the seconds until a refused request would be allowed. */
  consume(key: string, rule: { window: number; max: number }): Promise<{ allowed: boolean; retryAfter: number | null }>;
}

const STORE = "better-auth";
/** The prefix of the key under which Better Auth lists the sessions of a user. */
const SESSION_LIST = "active-sessions-";
/** The value of a deleted session. It is not UTF-8, so it equals no text. */
const TOMBSTONE = Uint8Array.of(0xff);
/** How long a tombstone stays: far longer than the request that may still write the session. */
const TOMBSTONE_SECONDS = 3_600;

/**
 * Returns a `secondaryStorage`, which is also a `rateLimit.customStorage`. Keys are hashed, because they contain session
 * tokens. Reads are strong. The data is in the namespace `kv.better-auth`, or `kv.better-auth.<name>` if the client has a
 * namespace, and is never evicted. All methods reject with the client's errors. `onUnavailable` applies only to
 * `consume`, the rate limit.
 *
 * @example
 * const storage = haloStorage(halo);
 * const auth = betterAuth({ secondaryStorage: storage, rateLimit: { enabled: true, customStorage: storage } });
 */
export function haloStorage(halo: Halo, { onUnavailable }: LimitFallbackOptions = {}): HaloAuthStorage {
  knownChoice(onUnavailable, LIMIT_CHOICES);
  const client = new OwnClient(asStore(halo), STORE);
  const keyOf = (name: string) => hashedKey(`${STORE}:`, name);
  return {
    get: async (name) => textOf(await client.get(await keyOf(name), bytes)),
    getAndDelete: async (name) => textOf(await client.getAndDelete(await keyOf(name), bytes)),
    increment: async (name, ttl) => Number(await client.increment(await keyOf(name), 1, { ttlMs: ttl * 1_000 })),
    async set(name, value, ttl) {
      const key = await keyOf(name);
      // Better Auth rounds down, so 0 means that less than a second is left. It must not mean "for ever".
      const lifetime: Lifetime = typeof ttl === "number" ? lifetimeOf(Math.max(ttl, 1) * 1_000) : {};
      if (isSession(name, value)) {
        const compare = [{ key, ifValue: TOMBSTONE }];
        await client.transaction({ compare, onSuccess: [], onFailure: [op.set(key, value, text, lifetime)] });
        return;
      }
      await client.set(key, value, text, lifetime).catch(async (error) => {
        // Better Auth skips the listed sessions that no longer exist, so the longer list may stay.
        const mayStay = error instanceof HaloFullError && name.startsWith(SESSION_LIST);
        if (!mayStay || !isSublist(value, textOf(await client.get(key, bytes)))) throw error;
      });
    },
    async delete(name) {
      const key = await keyOf(name);
      const value = textOf(await client.get(key, bytes));
      if (value === null) return;
      if (!isSession(name, value)) return void (await client.delete(key));
      await client.set(key, TOMBSTONE, bytes, { ttlSeconds: TOMBSTONE_SECONDS }).catch(async (error) => {
        // While the database is full, it refuses a racing refresh too.
        if (!(error instanceof HaloFullError)) throw error;
        await client.delete(key);
      });
    },
    async consume(name, { window, max }) {
      const counter = hitCounter(halo, STORE, { limit: max, windowMs: window * 1_000, onUnavailable });
      const { count, resetMs } = await counter.add(await keyOf(name), 1);
      if (count <= max) return { allowed: true, retryAfter: null };
      return { allowed: false, retryAfter: Math.max(1, Math.ceil((resetMs - Date.now()) / 1_000)) };
    },
  };
}

function textOf(stored: Uint8Array | undefined): string | null {
  return stored === undefined || stored[0] === TOMBSTONE[0] ? null : fromUtf8(stored);
}

/** Better Auth stores `{ session, user }` under the session's token. */
function isSession(name: string, value: string): boolean {
  try {
    return JSON.parse(value).session.token === name;
  } catch {
    return false;
  }
}

/** Whether the JSON array `stored` has every item of the JSON array `list`. */
function isSublist(list: string, stored: string | null): boolean {
  return stored !== null && JSON.parse(list).every((item: unknown) => stored.includes(JSON.stringify(item)));
}

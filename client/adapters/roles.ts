// An adapter uses Halo either as a cache, which falls back to a miss while Halo is unavailable, or as a store, which
// fails promptly (docs/use/outages.md). Invalidations always use it as a store, so that their failure is never hidden.
// A cache writes evictable values, and a store writes kept ones.
//
// This file imports only the types of the client, so that an adapter does not bundle a second client.

import type { Halo } from "../halo.ts";
import type { CacheOptions, Core } from "../requests/core.ts";
import type { CacheResult } from "../requests/fallback.ts";
import { PACKAGE_COPY } from "../requests/package-copy.ts";
import type { EntryInfo } from "../wire/entry.ts";
import type { HaloError } from "../wire/errors.ts";

/** The protected members of `Halo` that adapters use. */
interface Internals {
  readonly core: Core;
  withCore(core: Core): Halo;
  info(key: string): Promise<EntryInfo | undefined>;
}

/**
 * Returns `halo`. Throws a TypeError if it is something else, such as the binding from which a client is made.
 *
 * It also refuses a client from another copy of the package. That copy has its own error classes, so an adapter would
 * seem to work until it had to recognize an error, such as a refused fill or a full shard.
 */
export function requireClient(halo: Halo): Halo {
  // Checks for an own property, because a binding answers every property access with a stub.
  if (typeof halo !== "object" || halo === null || !Object.hasOwn(halo, "core"))
    throw new TypeError("expected a Halo client, as in new Halo({ binding })");
  if ((halo as unknown as Partial<Internals>).core?.packageCopy === PACKAGE_COPY) return halo;
  throw new TypeError(
    "the client comes from another copy of halo-cache than this adapter: " +
      "make sure that the bundle has only one copy, or create the client in the module that uses the adapter",
  );
}

function internalsOf(halo: Halo): Internals {
  return requireClient(halo) as unknown as Internals;
}

/** Returns the core of `halo`. Throws a TypeError if it is not a client. */
export function coreOf(halo: Halo): Core {
  return internalsOf(halo).core;
}

/** Returns what Halo stores about a value. Unlike `head`, it also works behind a proxy that removes the `ETag`. */
export function infoAt(halo: Halo, key: string): Promise<EntryInfo | undefined> {
  return internalsOf(halo).info(key);
}

/** Whether an adapter in the role "cache" is a cache with this client. `onUnavailable: "throw"` makes it a store. */
export function isCache(halo: Halo): boolean {
  return coreOf(halo).options.onUnavailable !== "throw";
}

/**
 * Returns `halo`, or throws a TypeError if it comes from `near`. `user` names the adapter in that error. Such an
 * adapter keeps data that every visitor must see, and a change in one home would not reach the visitors of other homes.
 */
export function requireFixedHome(halo: Halo, user: string): Halo {
  if (!coreOf(halo).options.home?.selector.startsWith("nearest")) return halo;
  throw new TypeError(`${user} needs a fixed home: pass halo or halo.at(home), not halo.near(request)`);
}

/**
 * Returns a client whose purges cover only the home of its other calls. An adapter has no data in the other homes, so
 * their keys are not its own, and their outages must not fail it. A client from `near` has data in all homes, and
 * purges them all.
 */
export function inOwnHome(halo: Halo): Halo {
  const client = internalsOf(halo);
  return client.withCore(client.core.with({ home: client.core.options.home ?? { selector: "main" } }));
}

/** Returns a client whose calls fail promptly while Halo is unavailable. */
export function asStore(halo: Halo): Halo {
  const client = internalsOf(halo);
  return client.withCore(client.core.asStore());
}

/** Returns a client without the application's default lifetime, for records that must outlast the values they concern. */
export function withoutDefaultTtl(halo: Halo): Halo {
  const client = internalsOf(halo);
  return client.withCore(client.core.with({ ttlMs: undefined }));
}

/** Returns a client whose reads are strong. */
export function withStrongReads(halo: Halo): Halo {
  const client = internalsOf(halo);
  return client.withCore(client.core.with({ consistency: "strong" }));
}

/**
 * Returns a client with strong reads for data that anonymous requests create. It uses the namespace `anon.<store>` or
 * `anon.<store>.<namespace of halo>`, which has a bounded share of the storage.
 */
export function asAnonymous(halo: Halo, store: string): Halo {
  const client = internalsOf(halo);
  const namespace = ["anon", store, client.core.options.namespace].filter(Boolean).join(".");
  return client.withCore(client.core.with({ namespace, consistency: "strong" }));
}

/** Returns a client that calls `onClock` with the shard's time for each reply that states it. */
export function withClock(halo: Halo, onClock: (clockMs: number) => void): Halo {
  const client = internalsOf(halo);
  return client.withCore(client.core.with({ onClock }));
}

/** Runs `read`, unless Halo has just failed. Rejects only with errors that are not an outage. */
export function readCache<T>(
  halo: Halo,
  read: (halo: Halo) => Promise<T>,
  options?: CacheOptions,
): Promise<CacheResult<T>> {
  const client = internalsOf(halo);
  return client.core.asCache({ ifOpen: "skip" }, (core) => read(client.withCore(core)), options);
}

/** Like `readCache`, but returns undefined in an outage. */
export async function readOrMiss<T>(
  halo: Halo,
  read: (halo: Halo) => Promise<T>,
  options?: CacheOptions,
): Promise<T | undefined> {
  const found = await readCache(halo, read, options);
  return found.ok ? found.value : undefined;
}

/**
 * Runs `write`. The result is `ok` if Halo has confirmed it in time. It is sent even if Halo has just failed, because it
 * may replace an outdated value, or follow a cold start.
 */
export function writeCache<T>(
  halo: Halo,
  write: (halo: Halo) => Promise<T>,
  options?: CacheOptions,
): Promise<CacheResult<T>> {
  const client = internalsOf(halo);
  return client.core.asCache({ ifOpen: "send" }, (core) => write(client.withCore(core)), options);
}

/** Passes an error that is not thrown to the client's `onError`. */
export function reportTo(halo: Halo, error: HaloError): void {
  coreOf(halo).report(error);
}

/**
 * Awaits a step of an invalidation. If it fails, passes the error to the client's `onError`, and rejects too. It is for
 * libraries that may catch the rejection and tell their caller nothing.
 */
export function reportingFailure<T>(halo: Halo, invalidation: Promise<T>): Promise<T> {
  return invalidation.catch((error: HaloError) => {
    reportTo(halo, error);
    throw error;
  });
}

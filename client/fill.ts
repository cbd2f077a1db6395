// getOrSet loads a missing value. The edge's fill lease lets only one caller load a key at a time (docs/use/api.md,
// "Stampede protection").
//
//   GET Halo-Fill: lease ─▶ fresh ───────────────────────▶ return it
//                        ─▶ stale, held ─────────────────▶ return it stale: another caller is loading
//                        ─▶ stale or early, granted ─────▶ return it and load in `waitUntil`; without one, load first
//                        ─▶ miss, granted ───────────────▶ load, PUT with the token, return it
//                        ─▶ miss, held (wait has ended) ─▶ load without storing, or throw
//
// A value that cannot be decoded counts as a miss. A caller without the lease deletes this value first, so that one
// caller gets the lease. If the loader fails or its value cannot be stored, the client releases the lease (DELETE
// /v1/fills/{key}). If the reply to the GET is lost, the client repeats the GET with the same Idempotency-Key and gets
// the same lease.
//
// Calls in one process do not share a promise. In Workers, a promise that waits for the I/O of another request is
// cancelled with that request. Elsewhere, all callers would get the same mutable object. The lease has the same effect
// for all processes, and costs a round trip.

import { type Codec, encodeWith } from "./codec.ts";
import { type BytesReply, type Core, callOf } from "./core.ts";
import { type Entry, entryOf } from "./entry.ts";
import { HaloError, HaloFillRefusedError, HaloTimeoutError, numberOf, settled } from "./errors.ts";
import { withDefaults, writeHeaders } from "./headers.ts";
import type { CallOptions } from "./options/call-options.ts";
import type { Filled, GetOrSetOptions, Loader, StoreOptions } from "./options/fill-options.ts";
import { known, STORE } from "./options/known.ts";
import { withDeadline } from "./retry.ts";

/** The method of the client that a fill calls. */
interface Cache {
  delete(key: string, options: CallOptions & { readonly ifVersion: number }): Promise<boolean>;
}

/** Deadline of the request with which the client releases its own lease. */
const RELEASE_MS = 1_000;

/**
 * Makes one call of `getOrSet`. The steps are inner functions, because they share the options that the loader may
 * change.
 */
export async function fill<T>(
  client: Cache,
  core: Core,
  key: string,
  loader: Loader<T>,
  codec: Codec<T>,
  options: GetOrSetOptions,
): Promise<Filled<T>> {
  const { signal, deadlineMs, waitUntil, onRefreshError } = options;
  const leaseMs = Math.ceil(options.leaseMs ?? 0);
  const waitMs = options.waitMs && Math.ceil(options.waitMs);
  let storeOptions: StoreOptions = options;
  let isSkipped = false;
  // Checks the options before the load. An error after the load would lose the value.
  writeHeaders(options);

  async function ask() {
    const headers = {
      "Halo-Fill": `lease=${leaseMs}`,
      "Halo-Fill-Wait": waitMs,
      "Halo-Fill-Early": options.earlyRefresh,
      "Idempotency-Key": core.newKey(),
    };
    const call = callOf("GET", "/v1/kv/", key, { headers, kind: "read", waitMs, mayMiss: true });
    const reply = await core.send(call, options);
    return {
      found: entryOf(key, codec, reply),
      token: reply.headers["halo-fill-token"],
      // `accepted` means that the value is too old for staleWhileRevalidate. It is returned only if loading fails.
      isFallback: reply.headers["halo-stale"] === "accepted",
    };
  }

  /**
   * Runs the loader for at most the length of the lease. The shard's lease began before its reply arrived, so it ends a
   * little earlier than this deadline. If the lease has ended, the shard refuses the loaded value.
   */
  async function load(outer: AbortSignal | undefined): Promise<T> {
    return await withDeadline(
      leaseMs,
      outer,
      () => timeout("loader", `the loader took longer than leaseMs, ${leaseMs}`),
      async (signal) =>
        await loader({
          key,
          signal,
          setOptions: (changed) => {
            storeOptions = withDefaults(storeOptions, known(changed, STORE));
          },
          skip: () => {
            isSkipped = true;
            return undefined;
          },
        }),
    );
  }

  async function store(token: string, value: T): Promise<BytesReply> {
    const body = encodeWith(codec, value);
    const headers = { ...writeHeaders(storeOptions), "Content-Type": codec.contentType, "Halo-Fill-Token": token };
    return await core.send(callOf("PUT", "/v1/kv/", key, { headers, body }), { deadlineMs });
  }

  /** Releases the lease, so that the next caller can load at once. If that fails, the lease ends by itself. */
  async function releaseLease(token: string, outer: AbortSignal | undefined): Promise<void> {
    const headers = { "Halo-Fill-Token": token };
    const call = callOf("DELETE", "/v1/fills/", key, { headers, kind: "repeatable" });
    const given = settled(core.send(call, { deadlineMs: RELEASE_MS }));
    if (waitUntil !== undefined) waitUntil(given.then(() => undefined));
    // Waits for the reply only if the caller has not given up.
    else if (!outer?.aborted) await given;
  }

  /** Loads and stores the value. If storing fails, the value is still returned. */
  async function loadAndStore(token: string, outer?: AbortSignal): Promise<Filled<T>> {
    let value: T;
    try {
      value = await load(outer);
    } catch (error) {
      await releaseLease(token, outer);
      throw error;
    }
    const stored = isSkipped ? undefined : await settled(store(token, value));
    if (stored !== undefined && !(stored instanceof HaloError))
      return { value, source: "loaded", version: numberOf(stored.headers.etag) };
    // After `HaloFillRefusedError`, there is no lease to release.
    if (!(stored instanceof HaloFillRefusedError)) await releaseLease(token, undefined);
    return { value, source: "unstored", version: undefined, storeError: stored };
  }

  let { found, token, isFallback } = await ask();
  if (found?.error !== undefined && token === undefined) {
    // Deletes the value that cannot be decoded. Race: if another client has just replaced it, the condition fails, and
    // the next request returns the new value.
    await settled(client.delete(key, { signal, deadlineMs, ifVersion: found.version }));
    ({ found, token, isFallback } = await ask());
  }
  const readable = found?.error === undefined ? found : undefined;
  if (token === undefined) {
    if (readable !== undefined) return fromCache(readable);
    if (options.onWaitTimeout === "throw")
      throw timeout("fill-wait", "another caller's loader took longer than waitMs");
    return { value: await load(signal), source: "unstored", version: undefined };
  }
  if (readable !== undefined && waitUntil !== undefined && !isFallback) {
    // The refresh ignores the caller's signal, because that signal often belongs to a request that ends with the reply.
    waitUntil(
      loadAndStore(token).then(
        ({ storeError }) => storeError && onRefreshError?.(storeError),
        (error) => onRefreshError?.(error),
      ),
    );
    return fromCache(readable);
  }
  try {
    return await loadAndStore(token, signal);
  } catch (error) {
    if (signal?.aborted || readable === undefined) throw error;
    onRefreshError?.(error);
    return fromCache(readable);
  }
}

function timeout(slug: string, detail: string): HaloTimeoutError {
  return new HaloTimeoutError({ slug: `${slug}-timeout`, detail });
}

function fromCache<T>({ value, isStale, version }: Entry<T>): Filled<T> {
  return { value, source: isStale ? "stale" : "cache", version };
}

// getOrSet loads a missing value. The edge's fill lease lets only one caller load a key at a time (docs/use/api.md,
// "Stampede protection").
//
//   GET Halo-Fill: lease ─▶ fresh ───────────────────────▶ return it
//                        ─▶ stale, held ─────────────────▶ return it stale: another caller is loading
//                        ─▶ stale or early, granted ─────▶ return it and load in `waitUntil`; without one, load first
//                        ─▶ miss, granted ───────────────▶ load and return it; PUT with the token in `waitUntil`, or else first
//                        ─▶ miss, held (wait has ended) ─▶ load without storing, or throw
//                        ─▶ no reply in time ────────────▶ load without storing; the isolate's callers share the load
//
// A value that cannot be decoded counts as a miss. A caller without the lease deletes this value first, so that one
// caller gets the lease. If the loader fails or its value cannot be stored, the client releases the lease (DELETE
// /v1/fills/{key}). If the reply to the GET is lost, the client repeats the GET with the same Idempotency-Key and gets
// the same lease.
//
// Invariant: a value is stored only if its loader began after the lease was granted. Only then does a purge during the
// load revoke the lease. So if a lease arrives after the fallback has begun, the loader runs again in the background.

import { type Codec, encodeWith, tryDecode } from "./codec.ts";
import { type Core, callOf } from "./core.ts";
import { type Entry, entryOf, type FoundEntry } from "./entry.ts";
import { HaloError, HaloFillRefusedError, HaloTimeoutError, numberOf, settled } from "./errors.ts";
import { type CacheResult, type Outage, report } from "./fallback.ts";
import type { Filled, GetOrSetOptions, Loader, StoreOptions } from "./fill-options.ts";
import { withDefaults, writeHeaders } from "./headers.ts";
import { known, STORE } from "./known.ts";
import { onAbort, withDeadline } from "./retry.ts";
import { type Shared, SharedLoad } from "./shared-loads.ts";
import type { Bytes } from "./transport.ts";

/** Deadline of the request with which the client releases its own lease. */
const RELEASE_MS = 1_000;

/** Halo's reply to a request for the value or its lease. */
interface Lookup<T> {
  readonly found: FoundEntry<T> | undefined;
  readonly token: string | undefined;
  /** Whether the value is too old for staleWhileRevalidate. It is returned only if loading fails. */
  readonly isOnlyForErrors: boolean;
}

/** The result of one run of the loader. */
interface Loaded<T> {
  readonly value: T;
  /** Undefined: the loader has called `skip`. */
  readonly storeOptions: StoreOptions | undefined;
}

interface Encoded {
  readonly body: Bytes;
  readonly storeOptions: StoreOptions;
}

/** `answer`: the caller waits for the work. `refresh`: the call has already returned. */
type Purpose = "answer" | "refresh";

/** Makes one call of `getOrSet`. */
export async function fill<T>(
  core: Core,
  key: string,
  loader: Loader<T>,
  codec: Codec<T>,
  options: GetOrSetOptions,
): Promise<Filled<T>> {
  return await new Fill(core, key, loader, codec, options).run();
}

class Fill<T> {
  readonly #core: Core;
  readonly #key: string;
  readonly #loader: Loader<T>;
  readonly #codec: Codec<T>;
  readonly #options: GetOrSetOptions;
  readonly #leaseMs: number;
  readonly #waitMs: number;
  /** The Idempotency-Key that identifies this caller as the holder of the lease. Undefined: none was sent. */
  #holder: string | undefined;
  readonly #sharedLoad: SharedLoad;
  /** The cached value, which replaces the result of a failed loader. */
  #cached: Entry<T> | undefined;

  constructor(core: Core, key: string, loader: Loader<T>, codec: Codec<T>, given: GetOrSetOptions) {
    this.#core = core;
    this.#key = key;
    this.#loader = loader;
    this.#codec = codec;
    // Without a deadline in the call, each request takes that of its core.
    this.#options = { ...withDefaults(core.options, given), deadlineMs: given.deadlineMs };
    // Checks the options before the load. An error after the load would lose the value.
    writeHeaders(this.#options);
    this.#leaseMs = Math.ceil(this.#options.leaseMs ?? 0);
    this.#waitMs = Math.ceil(this.#options.waitMs ?? 0);
    this.#sharedLoad = new SharedLoad(core.circuit, key);
  }

  async run(): Promise<Filled<T>> {
    const { signal, waitUntil, onRefreshError } = this.#options;
    const asked = await this.#lookUp();
    const cached = this.#cached;
    const token = asked.ok ? asked.value.token : undefined;
    if (asked.ok && cached !== undefined) {
      if (token === undefined) return fromCache(cached);
      if (waitUntil !== undefined && !asked.value.isOnlyForErrors) {
        await handOver(this.#refresh(token), waitUntil);
        return fromCache(cached);
      }
    }
    try {
      if (!asked.ok) return await this.#fallBack(asked);
      return token === undefined ? await this.#loadAfterWait() : await this.#loadAndStore(token, "answer");
    } catch (error) {
      if (signal?.aborted || cached === undefined) throw error;
      onRefreshError?.(error);
      return fromCache(cached);
    }
  }

  /**
   * Gets the value or the lease. The first request waits only briefly for another caller's loader, because a long wait
   * could not be told from an outage.
   */
  async #lookUp(): Promise<CacheResult<Lookup<T>>> {
    const briefMs = Math.min(this.#waitMs, Math.floor((this.#options.fallbackAfterMs ?? 0) / 3));
    let asked = await this.#ask(briefMs);
    if (asked.ok && asked.value.token === undefined && asked.value.found?.error !== undefined)
      asked = await this.#ask(briefMs, asked.value.found.version);
    if (!asked.ok || asked.value.token !== undefined || briefMs === this.#waitMs) return asked;
    const isHeld = asked.value.found === undefined || asked.value.isOnlyForErrors;
    return isHeld ? await this.#ask(this.#waitMs - briefMs) : asked;
  }

  /** `undecodable`: the version of a value to delete first. */
  async #ask(waitMs: number, undecodable?: number): Promise<CacheResult<Lookup<T>>> {
    const [key, options] = [this.#key, this.#options];
    const headers = {
      "Halo-Fill": `lease=${this.#leaseMs}`,
      "Halo-Fill-Wait": waitMs,
      "Halo-Fill-Early": options.earlyRefresh,
    };
    const call = callOf("GET", "/v1/kv/", key, { kind: "read", waitMs, mayMiss: true });
    // The request follows the caller's signal only while the caller waits. That signal often ends with the reply.
    const controller = options.signal && new AbortController();
    const unlisten = onAbort(options.signal, (reason) => controller?.abort(reason));
    const sent = { ...options, signal: controller?.signal };
    const lookUp = async (core: Core): Promise<Lookup<T>> => {
      // Race: if another client has just replaced the value, the condition fails, and the GET returns the new value.
      if (undecodable !== undefined)
        await settled(
          core.send(callOf("DELETE", "/v1/kv/", key, { headers: writeHeaders({ ifVersion: undecodable }) }), sent),
        );
      this.#holder ??= core.circuit.adoptLease(key) ?? core.newKey();
      const reply = await core.send({ ...call, headers: { ...headers, "Idempotency-Key": this.#holder } }, sent);
      const { "halo-fill-token": token, "halo-stale": stale } = reply.headers;
      return { found: entryOf(key, this.#codec, reply), token, isOnlyForErrors: stale === "accepted" };
    };
    const asked = await this.#core.asCache({ ifOpen: "skip", waitMs }, lookUp, options).finally(unlisten);
    if (asked.ok) this.#cached = asked.value.found?.error === undefined ? asked.value.found : undefined;
    return asked;
  }

  /** Loads without Halo. */
  async #fallBack({ error, late }: Outage<Lookup<T>>): Promise<Filled<T>> {
    const { signal, waitUntil } = this.#options;
    // Without `waitUntil`, the end of the request may cancel the wait for a late lease.
    if (late === undefined || waitUntil === undefined) this.#core.circuit.abandonLease(this.#key, this.#holder);
    const load = () => this.#load(signal);
    const loading = this.#sharedLoad.run(this.#waitMs, signal, load, (loaded) => this.#share(loaded));
    const stored = late?.then(async (lookup) => {
      if (lookup?.token === undefined) return;
      // A loader that has just failed or skipped its value does not run again.
      const isLoaded = await loading.then(
        (got) => !(got !== undefined && "own" in got && got.own.storeOptions === undefined),
        () => false,
      );
      await (isLoaded ? this.#refresh(lookup.token) : this.#release(lookup.token));
    });
    if (stored !== undefined) waitUntil?.(stored);
    const got = await loading;
    if (got === undefined) return { ...(await this.#loadAfterWait()), storeError: error };
    if ("own" in got) return unstored(got.own.value, error);
    // The other caller may have used another codec.
    const decoded = tryDecode(this.#codec, got.bytes.slice(), got.contentType, this.#key);
    return unstored(decoded.error === undefined ? decoded.value : (await load()).value, error);
  }

  /** Returns the value as the cache would have stored it, or undefined if it would not have. */
  #share({ value, storeOptions }: Loaded<T>): Shared | undefined {
    try {
      return storeOptions && { bytes: encodeWith(this.#codec, value), contentType: this.#codec.contentType };
    } catch {
      return undefined;
    }
  }

  /** Handles the end of the wait for another caller's loader. */
  async #loadAfterWait(): Promise<Filled<T>> {
    const { onWaitTimeout, signal } = this.#options;
    if (onWaitTimeout === "throw") throw timeout("fill-wait", "another caller's loader took longer than waitMs");
    return unstored((await this.#load(signal)).value, undefined);
  }

  /**
   * Runs the loader for at most the length of the lease. The shard's lease began before its reply arrived, so it ends a
   * little earlier than this deadline. If the lease has ended, the shard refuses the loaded value.
   */
  async #load(outer: AbortSignal | undefined): Promise<Loaded<T>> {
    const loader = this.#loader;
    let storeOptions: StoreOptions = this.#options;
    let isSkipped = false;
    const setOptions = (changed: StoreOptions) => {
      storeOptions = withDefaults(storeOptions, known(changed, STORE));
    };
    const skip = () => {
      isSkipped = true;
      return undefined;
    };
    const value = await withDeadline(
      this.#leaseMs,
      outer,
      () => timeout("loader", `the loader took longer than leaseMs, ${this.#leaseMs}`),
      async (signal) => await loader({ key: this.#key, signal, setOptions, skip }),
    );
    return { value, storeOptions: isSkipped ? undefined : storeOptions };
  }

  /** Loads and stores the value after the call has returned. It ignores the caller's signal, and never rejects. */
  #refresh(token: string): Promise<void> {
    return this.#reported(this.#loadAndStore(token, "refresh"));
  }

  /** Passes the failure of work that continues after the call to `onRefreshError`. */
  async #reported(work: Promise<Filled<T>>): Promise<void> {
    const onError = this.#options.onRefreshError;
    const error = await work.then(
      ({ storeError }) => storeError,
      (thrown) => thrown,
    );
    if (error !== undefined && onError !== undefined) report({ onError }, error);
  }

  /** Loads and stores the value. If Halo does not store it, the value is still returned. */
  async #loadAndStore(token: string, purpose: Purpose): Promise<Filled<T>> {
    const { waitUntil, onUnavailable } = this.#options;
    const signal = purpose === "answer" ? this.#options.signal : undefined;
    const { value, storeOptions } = await this.#load(signal).catch(async (error) => {
      await this.#release(token, !signal?.aborted);
      throw error;
    });
    // Encodes before the call returns, because the caller may then change the value.
    const encode = async () => storeOptions && { body: encodeWith(this.#codec, value), storeOptions };
    const encoded = await settled(encode());
    // With "throw", only the result can report a failed store.
    const mustWait = purpose === "refresh" || onUnavailable === "throw";
    if (waitUntil === undefined || mustWait || encoded === undefined || encoded instanceof HaloError)
      return await this.#store(token, value, encoded, purpose);
    await handOver(this.#reported(this.#store(token, value, encoded, "refresh")), waitUntil);
    return { value, source: "loaded", version: undefined };
  }

  /** Stores the value, or else releases the lease. `encoded` is undefined if the loader has called `skip`. */
  async #store(
    token: string,
    value: T,
    encoded: Encoded | HaloError | undefined,
    purpose: Purpose,
  ): Promise<Filled<T>> {
    const stored =
      encoded instanceof HaloError ? encoded : encoded && (await settled(this.#put(token, encoded, purpose)));
    if (stored === undefined || stored instanceof HaloError) {
      // After `HaloFillRefusedError`, there is no lease to release.
      if (stored instanceof HaloFillRefusedError) return unstored(value, stored);
      // The codec would refuse such a value in every call, so the key would never be cached. `undefined` only means
      // that the loader has found nothing.
      const isMistake = stored?.slug === "unencodable" && value !== undefined && purpose === "answer";
      if (stored !== undefined && !isMistake && this.#options.onUnavailable !== "throw") report(this.#options, stored);
      await this.#release(token);
      if (isMistake) throw stored;
      return unstored(value, stored);
    }
    if (stored.ok) return { value, source: "loaded", version: numberOf(stored.value.headers.etag) };
    if (stored.late === undefined || this.#options.waitUntil === undefined)
      this.#core.circuit.abandonLease(this.#key, this.#holder);
    // Race: a release could overtake a write that is still running, and Halo would then refuse the value.
    if (stored.late === undefined) await this.#release(token, false);
    return unstored(value, stored.error);
  }

  async #put(token: string, { body, storeOptions }: Encoded, purpose: Purpose) {
    const [codec, options] = [this.#codec, this.#options];
    const headers = { ...writeHeaders(storeOptions), "Content-Type": codec.contentType, "Halo-Fill-Token": token };
    const call = callOf("PUT", "/v1/kv/", this.#key, { headers, body });
    const isAwaited = purpose === "answer";
    return await this.#core.asCache(
      { ifOpen: isAwaited ? "send" : "wait", retriesLate: true },
      (core) => core.send(call, { deadlineMs: options.deadlineMs }),
      { ...options, signal: undefined, ...(!isAwaited && { fallbackAfterMs: Number.POSITIVE_INFINITY }) },
    );
  }

  /** Releases the lease, so that the next caller can load at once. If that fails, the lease ends by itself. */
  async #release(token: string, mayWait = true): Promise<void> {
    const { waitUntil } = this.#options;
    const call = callOf("DELETE", "/v1/fills/", this.#key, {
      headers: { "Halo-Fill-Token": token },
      kind: "repeatable",
    });
    const released = settled(this.#core.send(call, { deadlineMs: RELEASE_MS }));
    if (waitUntil !== undefined) waitUntil(released.then(() => undefined));
    else if (mayWait) await released;
  }
}

function timeout(slug: string, detail: string): HaloTimeoutError {
  return new HaloTimeoutError({ slug: `${slug}-timeout`, detail });
}

function fromCache<T>({ value, isStale, version }: Entry<T>): Filled<T> {
  return { value, source: isStale ? "stale" : "cache", version };
}

function unstored<T>(value: T, storeError: HaloError | undefined): Filled<T> {
  return { value, source: "unstored", version: undefined, storeError };
}

/**
 * Passes work that holds a fill lease to `waitUntil`. If that throws, as an unbound `ctx.waitUntil` does, the work ends
 * first. Otherwise the failed request would cancel it, and other callers would wait for its lease.
 */
async function handOver(work: Promise<void>, waitUntil: (work: Promise<void>) => void): Promise<void> {
  try {
    waitUntil(work);
  } catch (error) {
    await work;
    throw error;
  }
}

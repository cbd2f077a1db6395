// getOrSet loads a missing value. The edge's fill lease lets only one caller load a key at a time
// (docs/use/http/fills.md).
//
//   GET Halo-Fill: lease ─▶ fresh ───────────────────────▶ return it
//                        ─▶ stale, held or backoff ──────▶ return it stale: another caller is loading, or loads fail
//                        ─▶ stale, from a weaker read ───▶ return it; after a pause, ask at `strong` in `waitUntil`, or else first
//                        ─▶ stale or early, granted ─────▶ return it and load in `waitUntil`; without one, load first
//                        ─▶ miss, granted ───────────────▶ load and return it; PUT with the token in `waitUntil`, or else first
//                        ─▶ miss, held (wait has ended) ─▶ load without storing, or throw
//                        ─▶ miss, pass ──────────────────▶ load without storing: the last load has stored nothing
//                        ─▶ no reply in time ────────────▶ load without storing; the isolate's callers share the load
//
// A value that cannot be decoded counts as a miss. A caller without the lease deletes this value first, so that one
// caller gets the lease. If the loader fails or its value cannot be stored, the client releases the lease (DELETE
// /v1/fills/{key}). If the reply to the GET is lost, the client repeats the GET with the same Idempotency-Key and gets
// the same lease.
//
// Invariant: a value is stored only if its loader began after the lease was granted. Only then does a purge during the
// load revoke the lease. So if a lease arrives after the fallback has begun, the loader runs again in the background.
//
// Invariant: each returned value has passed through the codec, so a miss returns what a hit would.

import type { Filled, GetOrSetOptions, Loader, StoreOptions } from "../options/fill-options.ts";
import { known, STORE } from "../options/known.ts";
import { type Consistency, type Core, callOf } from "../requests/core.ts";
import { type CacheResult, type Outage, report } from "../requests/fallback.ts";
import { localEntry } from "../requests/local-hits.ts";
import { nowMs, withDeadline } from "../requests/retry.ts";
import { type Codec, encodeWith, tryDecode } from "../wire/codec.ts";
import { type Entry, entryOf, type FoundEntry } from "../wire/entry.ts";
import { HaloError, HaloFillRefusedError, HaloTimeoutError, numberOf, settled } from "../wire/errors.ts";
import { wireWrite, withDefaults, writeHeaders } from "../wire/headers.ts";
import type { Bytes } from "../wire/transport.ts";
import { keptAlive, LeaseWait, RELEASE_MS, STALE_WAIT_MS, unlessAborted, within } from "./leases.ts";
import { SharedLoad } from "./shared-loads.ts";

/** Halo's reply to a request for the value or its lease. */
interface Lookup<T> {
  readonly found: FoundEntry<T> | undefined;
  readonly token: string | undefined;
  /** The value of Halo-Fill, and when that state ends. */
  readonly state: string | undefined;
  readonly untilMs: number;
  /** Whether the value is too old for staleWhileRevalidate. It is returned only if loading fails. */
  readonly isOnlyForErrors: boolean;
}

/** The result of one run of the loader. */
interface Loaded<T> {
  readonly value: T;
  /** The encoded value. Undefined: the loader has found nothing. */
  readonly body: Bytes | undefined;
  readonly storeOptions: StoreOptions;
  readonly isSkipped: boolean;
  /** When the loader began, on the clock of `nowMs`. */
  readonly startMs: number;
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
  const { ttlMs, staleWhileRevalidateMs, staleIfErrorMs } = core.options;
  // Checks the options before the load. An error after the load would lose the value.
  wireWrite(withDefaults({ ttlMs, staleWhileRevalidateMs, staleIfErrorMs }, options));
  const hit = localEntry(key, codec, core.options.local?.fill(core, key, options));
  if (hit && !hit.error) return fromCache(hit);
  const call = new Fill(core, key, loader, codec, options);
  // Race: the visitor leaves while the lease is on its way, or while the loader runs.
  return await keptAlive(options.waitUntil ?? core.options.waitUntil, () => call.run(hit?.version));
}

class Fill<T> {
  readonly #core: Core;
  readonly #key: string;
  readonly #loader: Loader<T>;
  readonly #codec: Codec<T>;
  #options: GetOrSetOptions;
  readonly #leaseMs: number;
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
    this.#leaseMs = Math.ceil(this.#options.leaseMs ?? 0);
    this.#sharedLoad = new SharedLoad(core, key);
  }

  /** `undecodable`: the version of a local hit that the codec has refused. */
  async run(undecodable?: number): Promise<Filled<T>> {
    const { signal, waitUntil, waitMs = 0 } = this.#options;
    const asked = await this.#lookUp(undecodable);
    if (this.#cached === undefined) return await this.#answer(asked, signal);
    const cached = fromCache(this.#cached);
    if (asked.ok && asked.value.state !== "pass") {
      if (asked.value.token === undefined) return cached;
      if (waitUntil !== undefined && !asked.value.isOnlyForErrors) {
        waitUntil(this.#refresh(asked.value));
        return cached;
      }
    }
    // With `waitUntil`, the load may outlast the call, whose signal often ends with the reply.
    const loadSignal = waitUntil === undefined ? signal : undefined;
    const answered = this.#answer(asked, loadSignal).catch((error) => {
      if (loadSignal?.aborted) throw error;
      this.#reportLoad(error);
      return cached;
    });
    if (waitUntil === undefined) return await answered;
    waitUntil(answered.then(() => undefined));
    return (await within(answered, Math.max(waitMs, STALE_WAIT_MS), signal)) ?? cached;
  }

  /** Runs the loader for this caller, or shares the load of another during an outage. */
  async #answer(asked: CacheResult<Lookup<T>>, signal: AbortSignal | undefined): Promise<Filled<T>> {
    if (!asked.ok) return await this.#fallBack(asked, signal);
    if (asked.value.token !== undefined) return await this.#loadAndStore(asked.value, "answer", signal);
    if (asked.value.state !== "pass") this.#endWait();
    return unstored((await this.#load(signal)).value, undefined);
  }

  /**
   * Gets the value or the lease. The first request waits only briefly for another caller's loader, because a long wait
   * could not be told from an outage. Only that request has the caller's level: a later one must not get the same answer
   * again from a near cache.
   */
  async #lookUp(undecodable?: number): Promise<CacheResult<Lookup<T>>> {
    const wait = new LeaseWait(Math.floor((this.#options.fallbackAfterMs ?? 0) / 3), this.#options.waitMs);
    const adopted = this.#core.homeState.adoptLease(this.#key);
    this.#holder = adopted;
    let asked = await this.#ask(wait.nextMs, undecodable ? "strong" : this.#options.consistency, undecodable);
    if (!undecodable && asked.ok && asked.value.token === undefined && asked.value.found?.error !== undefined)
      asked = await this.#ask(wait.nextMs, "strong", asked.value.found.version);
    if (asked.ok && asked.value.state === undefined && this.#cached?.isStale) {
      const { waitUntil } = this.#options;
      // Race: a hit during the pause has adopted a lease, which the next refresh needs.
      if (!this.#core.homeState.claimRefresh(this.#key, this.#cached.version))
        this.#core.homeState.abandonLease(this.#key, adopted);
      else if (waitUntil === undefined) asked = await this.#ask(wait.nextMs, "strong");
      else waitUntil(this.#revalidate().catch((error) => this.#reportLoad(error)));
    }
    while (asked.ok && mustWait(asked.value) && wait.continues(asked.value.untilMs, this.#cached !== undefined))
      asked = await this.#ask(wait.nextMs, "strong");
    return asked;
  }

  /** Asks for the lease of a stale value that the call returns, and refreshes it. During an outage, no loader runs. */
  async #revalidate(): Promise<void> {
    // Race: the caller's signal ends with its reply, while the lease is on its way.
    this.#options = { ...this.#options, signal: undefined };
    const asked = await this.#ask(0, "strong");
    const lease = asked.ok ? asked.value : await asked.late;
    if (lease === undefined) this.#core.homeState.abandonLease(this.#key, this.#holder);
    else if (lease.token !== undefined) await this.#refresh(lease);
  }

  /** `undecodable`: the version of a value to delete first. */
  async #ask(
    waitMs: number,
    consistency: Consistency | undefined,
    undecodable?: number,
  ): Promise<CacheResult<Lookup<T>>> {
    const key = this.#key;
    const options = this.#options;
    const headers = {
      "Halo-Fill": `lease=${this.#leaseMs}`,
      "Halo-Fill-Wait": waitMs,
      "Halo-Fill-Early": options.earlyRefresh ?? 0,
      // `fetch` adds `no-cache` only if the header is absent. Without it, a cache on the way could answer.
      "Cache-Control": "no-cache, max-stale",
    };
    const call = callOf("GET", "/v1/kv/", key, { kind: "read", waitMs, mayMiss: true });
    const sent = { ...options, consistency, signal: undefined };
    const lookUp = async (core: Core): Promise<Lookup<T>> => {
      // Race: if another client has just replaced the value, the condition fails, and the GET returns the new value.
      if (undecodable !== undefined)
        await settled(
          core.send(callOf("DELETE", "/v1/kv/", key, { headers: writeHeaders({ ifVersion: undecodable }) }), sent),
        );
      this.#holder ??= core.newKey();
      const reply = await core.send({ ...call, headers: { ...headers, "Idempotency-Key": this.#holder } }, sent);
      const { "halo-fill": state, "halo-fill-token": token, "halo-fill-until": until } = reply.headers;
      const isOnlyForErrors = reply.headers["halo-stale"] === "accepted";
      return { found: entryOf(key, this.#codec, reply), token, state, untilMs: Number(until), isOnlyForErrors };
    };
    let running: Promise<Lookup<T>> | undefined;
    const start = (core: Core) => {
      running = lookUp(core);
      return running;
    };
    const asked = await unlessAborted(
      options.signal,
      () => this.#core.asCache({ ifOpen: "skip", waitMs }, start, options),
      async () => await this.#release((await running)?.token),
      options.waitUntil,
    );
    if (asked.ok) this.#cached = asked.value.found?.error === undefined ? asked.value.found : undefined;
    return asked;
  }

  /** Loads without Halo. */
  async #fallBack({ error, late }: Outage<Lookup<T>>, signal: AbortSignal | undefined): Promise<Filled<T>> {
    const { waitUntil, waitMs } = this.#options;
    // Without `waitUntil`, the end of the request may cancel the wait for a late lease.
    if (late === undefined || waitUntil === undefined) this.#core.homeState.abandonLease(this.#key, this.#holder);
    const load = () => this.#load(signal);
    const { contentType } = this.#codec;
    const share = ({ body, isSkipped }: Loaded<T>) => (isSkipped ? undefined : body && { bytes: body, contentType });
    const loading = this.#sharedLoad.run(waitMs, signal, load, share);
    const stored = late?.then(async (lookup) => {
      if (lookup?.token === undefined) return;
      // A loader that has just failed, or has nothing to write, does not run again.
      const result = await loading.then(
        (got) => (got !== undefined && "own" in got && !needsWrite(got.own, lookup) ? "unstored" : undefined),
        () => "failed" as const,
      );
      await (result === undefined ? this.#refresh(lookup) : this.#release(lookup.token, result));
    });
    if (stored !== undefined) waitUntil?.(stored);
    const got = await loading;
    if (got === undefined) {
      this.#endWait();
      return unstored((await load()).value, error);
    }
    if ("own" in got) return unstored(got.own.value, error);
    // The other caller may have used another codec.
    const decoded = tryDecode(this.#codec, got.bytes.slice(), got.contentType, this.#key);
    return unstored(decoded.error === undefined ? decoded.value : (await load()).value, error);
  }

  /** Throws if the caller must not load after it has waited in vain for another caller's loader. */
  #endWait(): void {
    if (this.#options.onWaitTimeout === "throw")
      throw new HaloTimeoutError({ slug: "fill-wait-timeout", detail: "another caller's loader took too long" });
  }

  /**
   * Runs the loader for at most the length of the lease. The shard's lease began before its reply arrived, so it ends a
   * little earlier than this deadline. If the lease has ended, the shard refuses the loaded value.
   */
  async #load(outer: AbortSignal | undefined): Promise<Loaded<T>> {
    const loader = this.#loader;
    const { staleWhileRevalidateMs, staleIfErrorMs } = this.#core.options;
    let storeOptions: StoreOptions = this.#options;
    let isSkipped = false;
    const startMs = nowMs();
    const setOptions = (changed: StoreOptions) => {
      // A call without a lifetime has not taken the default stale windows.
      storeOptions = withDefaults({ staleWhileRevalidateMs, staleIfErrorMs, ...storeOptions }, known(changed, STORE));
    };
    const skip = () => {
      isSkipped = true;
      return undefined;
    };
    const value = await withDeadline(
      this.#leaseMs,
      outer,
      () =>
        new HaloTimeoutError({
          slug: "loader-timeout",
          detail: `the loader took longer than leaseMs, ${this.#leaseMs}`,
        }),
      async (signal) => await loader({ key: this.#key, signal, setOptions, skip }),
    );
    if (value === undefined) return { value, body: undefined, storeOptions, isSkipped, startMs };
    const body = encodeWith(this.#codec, value);
    // Decodes a copy, because the caller may change the value before it is stored.
    const decoded = tryDecode(this.#codec, body.slice(), this.#codec.contentType, this.#key);
    if (decoded.error !== undefined) throw decoded.error;
    return { value: decoded.value, body, storeOptions, isSkipped, startMs };
  }

  /** Loads and stores the value after the call has returned. It ignores the caller's signal, and never rejects. */
  #refresh(lease: Lookup<T>): Promise<void> {
    return this.#reported(this.#loadAndStore(lease, "refresh"));
  }

  /** Passes the failure of work that continues after the call to `onRefreshError`. */
  #reported(work: Promise<Filled<T>>): Promise<void> {
    return work.then(
      ({ storeError }) => storeError && this.#reportRefresh(storeError),
      (error) => this.#reportLoad(error),
    );
  }

  /** Reports a failed load that the call does not throw. */
  #reportLoad(error: HaloError): void {
    this.#logRefresh(error instanceof HaloError ? error.slug : "loader-error");
    this.#reportRefresh(error);
  }

  #logRefresh(reason: string): void {
    if (this.#options.onRefreshError === undefined) this.#core.state.logRefresh(reason);
  }

  #reportRefresh(error: HaloError): void {
    const onError = this.#options.onRefreshError;
    if (onError !== undefined) report({ onError }, error);
  }

  /** Loads and stores the value. If Halo does not store it, the value is still returned. */
  async #loadAndStore(lease: Lookup<T>, purpose: Purpose, signal?: AbortSignal): Promise<Filled<T>> {
    const { waitUntil, onUnavailable } = this.#options;
    const { token } = lease;
    const loaded = await this.#load(signal).catch(async (error) => {
      await this.#release(token, signal?.aborted ? undefined : "failed", !signal?.aborted);
      throw error;
    });
    if (!needsWrite(loaded, lease)) {
      await this.#release(token, "unstored");
      return unstored(loaded.value, undefined);
    }
    // With "throw", only the result can report a failed store. And a read may miss a write in the background, so the
    // application must ask for that with a `waitUntil` of its own.
    const isAwaited = onUnavailable === "throw" || waitUntil === this.#core.options.bindingWaitUntil;
    if (waitUntil === undefined || isAwaited || purpose === "refresh" || loaded.body === undefined)
      return await this.#store(token, loaded, purpose);
    waitUntil(this.#reported(this.#store(token, loaded, "refresh")));
    return { value: loaded.value, source: "loaded", version: undefined };
  }

  /** Writes the result of the load, or else releases the lease. */
  async #store(token: string | undefined, loaded: Loaded<T>, purpose: Purpose): Promise<Filled<T>> {
    const { value, body } = loaded;
    const stored = await settled(this.#write(token, loaded, purpose));
    // After `HaloFillRefusedError`, there is no lease to release.
    if (stored instanceof HaloFillRefusedError) {
      // Race: the lease ends while the value is on its way. An earlier refusal follows a write or a purge, as it should.
      if (nowMs() - loaded.startMs >= this.#leaseMs) this.#logRefresh(stored.slug);
      return unstored(value, stored);
    }
    if (stored instanceof HaloError) {
      if (this.#options.onUnavailable !== "throw") report(this.#options, stored);
      else if (this.#cached !== undefined) this.#logRefresh(stored.slug);
      await this.#release(token, "unstored");
      return unstored(value, stored);
    }
    if (stored.ok) return { value, source: body ? "loaded" : "unstored", version: numberOf(stored.value.headers.etag) };
    if (stored.late === undefined || this.#options.waitUntil === undefined)
      this.#core.homeState.abandonLease(this.#key, this.#holder);
    // Race: a release could overtake a write that is still running, and Halo would then refuse the value.
    const released = Promise.resolve(stored.late).then(async (reply) => {
      if (reply === undefined) await this.#release(token, "unstored");
    });
    this.#options.waitUntil?.(released);
    return unstored(value, stored.error);
  }

  /** Stores the value, or deletes the old one if the loader has found nothing. */
  async #write(token: string | undefined, { body, storeOptions }: Loaded<T>, purpose: Purpose) {
    const options = this.#options;
    const ofValue = body && { ...writeHeaders(storeOptions), "Content-Type": this.#codec.contentType };
    const headers = { ...ofValue, "Halo-Fill-Token": token };
    const call = callOf(body ? "PUT" : "DELETE", "/v1/kv/", this.#key, { headers, body });
    const isAwaited = purpose === "answer";
    return await this.#core.asCache(
      { ifOpen: isAwaited ? "send" : "wait", retriesLate: true },
      (core) => core.send(call, { deadlineMs: options.deadlineMs }),
      { ...options, signal: undefined, ...(!isAwaited && { fallbackAfterMs: Number.POSITIVE_INFINITY }) },
    );
  }

  /** Releases the lease, if there is one, so that no caller waits for it. If that fails, the lease ends by itself. */
  async #release(token: string | undefined, result?: "failed" | "unstored", mayWait = true): Promise<void> {
    if (token === undefined) return;
    const { waitUntil } = this.#options;
    const call = callOf("DELETE", "/v1/fills/", this.#key, {
      headers: { "Halo-Fill-Token": token, "Halo-Fill-Result": result },
      kind: "repeatable",
    });
    const released = settled(this.#core.send(call, { deadlineMs: RELEASE_MS }));
    if (waitUntil !== undefined) waitUntil(released.then(() => undefined));
    else if (mayWait) await released;
  }
}

function fromCache<T>({ value, isStale, version, tier }: Entry<T>): Filled<T> {
  return { value, source: isStale ? "stale" : "cache", version, ...(tier && { tier }) };
}

function unstored<T>(value: T, storeError: HaloError | undefined): Filled<T> {
  return { value, source: "unstored", version: undefined, storeError };
}

function mustWait<T>({ state, found, isOnlyForErrors }: Lookup<T>): boolean {
  return state === "held" && (found === undefined || isOnlyForErrors);
}

/** Whether there is a value to store, or an old one to delete. */
function needsWrite<T>({ body, isSkipped }: Loaded<T>, { found }: Lookup<T>): boolean {
  return !isSkipped && (body ?? found) !== undefined;
}

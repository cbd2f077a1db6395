// The place of one request in the store: finds its variant, and changes what is stored there.
//
// Invariant: a fetched response is stored only under a right that was granted before the fetch began. The shard refuses
// it if the key or one of its tags was purged in between.

import type { ResponsePolicy } from "../client/response-policy.ts";
import {
  type CacheRecord,
  encodeRecord,
  INLINE_BYTES_MAX,
  keyOf,
  type StoredResponse,
  type VariantIndex,
  variantKey,
  variantName,
} from "./record.ts";
import { type Fields, type Head, namesIn } from "./rules/fields.ts";
import { variantText } from "./rules/forwarding.ts";
import { ttlSeconds } from "./rules/reuse.ts";
import { STALE_SECONDS } from "./rules/storing.ts";
import type { Look, Retention, Store } from "./store.ts";

/** How long callers do not wait for each other after a response that they could not share. */
export const PASS_SECONDS = 120;
/** How long an origin that has failed is left alone, if a stale response replaces its answers. */
export const RETRY_SECONDS = 5;
/** How long a body outlives its response, for callers that are still reading it. */
const REPLACED_BODY_SECONDS = 60;
/** The lifetime of an index without a variant of its own: 30 days. */
const INDEX_SECONDS = 30 * 86_400;
/** The longest lifetime and the longest stale time in the store: a year. */
const KEPT_SECONDS_MAX = 365 * 86_400;

/** What selects the response to a request. */
export interface Selector {
  readonly url: string;
  readonly fields: Fields;
  /** The fields that the origin gets. */
  readonly shared: Fields;
  readonly policy: ResponsePolicy;
}

interface Place extends Look {
  readonly urlKey: string;
  readonly key: string;
  readonly index: VariantIndex | undefined;
}

/** Finds the entry. Takes one call for the first variant of a URL, and two for the others. */
export async function findEntry(store: Store, selector: Selector, how: "read" | "fill"): Promise<Entry> {
  const urlKey = await keyOf(selector.url);
  const { value, token } = await store[how](urlKey);
  const index = value?.record.index;
  const first = new Entry(store, selector, { value, token, urlKey, key: urlKey, index });
  if (index === undefined) return first;
  const variant = await variantOf(selector, index);
  if (variant === index.first) return first;
  if (token !== undefined) await first.vacate(first.response);
  const key = variantKey(urlKey, index, variant);
  return new Entry(store, selector, { ...(await store[how](key)), urlKey, key, index });
}

export class Entry {
  readonly #store: Store;
  readonly #selector: Selector;
  readonly place: Place;
  /** The stored response, with its current age. */
  readonly response: StoredResponse | undefined;

  constructor(store: Store, selector: Selector, place: Place) {
    this.#store = store;
    this.#selector = selector;
    this.place = place;
    const { value } = place;
    const stored = value?.record.response;
    if (value === undefined || stored === undefined) return;
    // The writer of the record may have rights to fewer keys than this reader.
    if (typeof stored.body === "string" && !stored.body.startsWith(`${place.urlKey} `)) return;
    const ageSeconds = stored.ageSeconds + value.residentSeconds;
    // A soft purge ends the lifetime early.
    const lifetimeSeconds = value.stale ? Math.min(stored.lifetimeSeconds, ageSeconds) : stored.lifetimeSeconds;
    this.response = { ...stored, ageSeconds, lifetimeSeconds };
  }

  get hasRight(): boolean {
    return this.place.token !== undefined;
  }

  get isFirst(): boolean {
    return this.place.key === this.place.urlKey;
  }

  /** The stale time in which the response is served while one caller loads the next. */
  get staleSeconds(): number {
    const { response } = this;
    if (response === undefined || this.place.value?.stale === "accepted") return 0;
    return Math.max(response.whileRevalidateSeconds, response.graceSeconds ?? 0);
  }

  /** Whether the index of the URL tells apart all requests that must not share this response. */
  fits({ fields }: Head, isStrict: boolean): boolean {
    const { index } = this.place;
    return index?.isStrict === isStrict && namesIn(fields.get("vary")).every((name) => index.vary.includes(name));
  }

  /** Stores a response. One that does not fit the index replaces all variants. */
  async save(response: StoredResponse, isStrict: boolean): Promise<void> {
    const { urlKey, key, index } = this.place;
    if (this.fits(response, isStrict)) return await this.#write(key, response, this.isFirst ? index : undefined);
    if (this.hasRight && !this.isFirst) {
      // The right is not for the key of the index, so only the next caller can store a response there.
      await this.#store.delete(urlKey);
      return await this.markPass("vary");
    }
    const next = { generation: crypto.randomUUID(), vary: namesIn(response.fields.get("vary")), isStrict };
    await this.#write(urlKey, response, { ...next, first: await variantOf(this.#selector, next) });
  }

  /** Notes that the origin has failed. Waiting and later callers then get the stale response at once. */
  async grantGrace(stale: StoredResponse, graceSeconds: number): Promise<void> {
    const { key, index } = this.place;
    if (this.hasRight) await this.#write(key, { ...stale, graceSeconds }, this.isFirst ? index : undefined);
  }

  /** Sends waiting and later callers to the origin. `isRightLost`: a failed write has ended the right. */
  async markPass(reason: string, isRightLost = false): Promise<void> {
    const { key, token } = this.place;
    if (token === undefined) return;
    const marker = encodeRecord({ pass: reason });
    if (await this.#store.put(key, marker, { ttlSeconds: PASS_SECONDS }, isRightLost ? {} : { token }))
      await this.#retire(this.response?.body);
  }

  /**
   * Leaves the key of the URL to the index alone, and stores `stale` like any other variant. A stale first variant would
   * make the callers of all others wait for each other's right to load it.
   */
  async vacate(stale?: StoredResponse): Promise<void> {
    const { urlKey, index, token, value } = this.place;
    if (index === undefined) return;
    if (stale !== undefined && index.first !== undefined) {
      // Race: a purge may reach the shard of the copy before this write. The index keeps the tags, so the purge removes
      // the index too, and no caller finds the copy.
      const retention = { ...retentionOf(stale), ttlSeconds: 1 };
      await this.#store.put(variantKey(urlKey, index, index.first), encodeRecord({ response: stale }), retention);
    }
    const record: CacheRecord = { index: { ...index, first: undefined } };
    await this.#store.put(
      urlKey,
      encodeRecord(record),
      { ttlSeconds: INDEX_SECONDS, tags: stale?.tags },
      { token, version: value?.version },
    );
  }

  async release(): Promise<void> {
    const { key, token } = this.place;
    if (token !== undefined) await this.#store.release(key, token);
  }

  /** Removes what this caller has read, but nothing newer. The next caller then gets the right to load. */
  async remove(): Promise<void> {
    const { key, value } = this.place;
    if (value !== undefined) await this.#store.delete(key, value.version);
  }

  async #write(key: string, response: StoredResponse, index: VariantIndex | undefined): Promise<void> {
    const retention = retentionOf(response);
    const keptSeconds = retention.ttlSeconds + retention.staleIfErrorSeconds;
    let { body } = response;
    if (typeof body === "string") await this.#store.touch(body, keptSeconds);
    else if (body.byteLength > INLINE_BYTES_MAX) {
      const bodyKey = `${this.place.urlKey} ${crypto.randomUUID()}`;
      await this.#store.put(bodyKey, body, { ttlSeconds: keptSeconds, tags: response.tags });
      body = bodyKey;
    }
    const record = encodeRecord({ index, response: { ...response, body } });
    const isStored = await this.#store.put(key, record, retention, { token: this.place.token });
    if (body !== this.response?.body) await this.#retire(isStored ? this.response?.body : body);
  }

  /** Shortens the life of a large body that no record names. If this fails, the body expires later. */
  async #retire(body: StoredResponse["body"] | undefined): Promise<void> {
    if (typeof body === "string") await this.#store.touch(body, REPLACED_BODY_SECONDS).catch(() => undefined);
  }
}

function variantOf({ fields, shared, policy }: Selector, { vary, isStrict }: VariantIndex): string | Promise<string> {
  return variantName(isStrict ? variantText(shared, vary, policy) : variantText(fields, vary, undefined));
}

/** Makes the value stale in the store when one caller should load the next response for all. */
function retentionOf(response: StoredResponse): Retention & { readonly staleIfErrorSeconds: number } {
  const { whileRevalidateSeconds, ifErrorSeconds, graceSeconds, tags } = response;
  const ttl = ttlSeconds(response);
  const left = (staleSeconds: number) => Math.min(Math.max(0, staleSeconds + Math.min(ttl, 0)), KEPT_SECONDS_MAX);
  const servedSeconds = Math.max(left(whileRevalidateSeconds), Math.min(left(graceSeconds ?? 0), PASS_SECONDS));
  // If each caller must validate the response, waiting for another caller gains nothing.
  const pauseSeconds = graceSeconds !== undefined ? RETRY_SECONDS : servedSeconds > 0 ? 1 : PASS_SECONDS;
  return {
    ttlSeconds: ttl > 0 ? Math.min(ttl, KEPT_SECONDS_MAX) : pauseSeconds,
    staleWhileRevalidateSeconds: ttl > 0 ? servedSeconds : Math.max(0, servedSeconds - pauseSeconds),
    staleIfErrorSeconds: Math.max(servedSeconds, left(ifErrorSeconds), STALE_SECONDS),
    tags,
  };
}

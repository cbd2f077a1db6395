// An L2 driver for BentoCache: `bentostore().useL2Layer(haloDriver({ halo }))`.

import { type Halo, text } from "../index.ts";
import { known } from "../options/known.ts";
import { CHECKED_BY_CALLER, STRING } from "../options/option-types.ts";
import { getAndDeleteIn, KeyValueStore } from "./key-value-store.ts";
import { lifetimeOf } from "./lifetime.ts";
import { reportingFailure, requireClient } from "./roles.ts";

/**
 * Begins the keys under which BentoCache records when a tag was invalidated. They are kept, because the invalidated
 * entries would be valid again without them.
 */
const TAG_RECORD_PREFIX = "___bc:t:";

/**
 * Returns a record that says that a tag was invalidated just now, in the format of BentoCache's default serializer. It
 * stands in for a record that cannot be read. A miss would mean that the tag was never invalidated, and an error would
 * fail `getOrSet`.
 */
function invalidatedNow(): string {
  return JSON.stringify({ value: Date.now() });
}

/** The options of the driver for BentoCache. */
export interface HaloDriverOptions {
  /** The client. The driver uses its namespace and consistency level. */
  readonly halo: Halo;
  /** The prefix of all stored keys. A colon is appended. Default: BentoCache's prefix. */
  readonly prefix?: string | undefined;
}

/**
 * Creates the L2 driver for BentoCache. While Halo is unavailable, reads miss and writes return false. Deletes, `clear`
 * and `deleteByTag` reject, and also pass their error to the client's `onError`, because BentoCache may hide it.
 * Its values are evictable, unless the client has `onUnavailable: "throw"`. The records of `deleteByTag` are always kept.
 *
 * @throws {HaloInvalidRequestError} If an option is unknown or invalid.
 * @throws {TypeError} If `halo` is not a client.
 * @example
 * ```ts
 * import { BentoCache, bentostore } from "bentocache";
 * import { haloDriver } from "halo-cache/bentocache";
 *
 * const bento = new BentoCache({
 *   default: "halo",
 *   stores: { halo: bentostore().useL2Layer(haloDriver({ halo })) },
 * });
 * await bento.set({ key: "user:7", value: { name: "Ada" }, ttl: "1m" });
 * ```
 */
export function haloDriver(options: HaloDriverOptions) {
  requireClient(options.halo);
  return {
    options: known(options, { halo: CHECKED_BY_CALLER, prefix: STRING }),
    factory: (config: HaloDriverOptions) => new HaloDriver(config),
  };
}

/** The driver that {@link haloDriver} gives to BentoCache, which calls its methods. */
export class HaloDriver {
  /** Tells BentoCache that this is a shared cache. */
  readonly type = "l2";
  readonly #halo: Halo;
  readonly #store: KeyValueStore;
  /** Writes the records of tags, which are invalidations. */
  readonly #tagRecords: KeyValueStore;
  /** The prefix of all stored keys. It is empty or ends in a colon. */
  readonly #prefix: string;

  /**
   * Creates the driver. BentoCache does this through {@link haloDriver}.
   *
   * @throws {TypeError} If `halo` is not a client.
   */
  constructor({ halo, prefix = "" }: HaloDriverOptions) {
    this.#halo = halo;
    this.#store = new KeyValueStore(halo, "cache");
    this.#tagRecords = new KeyValueStore(halo, "store");
    this.#prefix = prefix.replace(/(?<!:):*$/, prefix === "" ? "" : ":");
  }

  /** Returns a driver whose keys have a further prefix. */
  namespace(namespace: string): HaloDriver {
    return new HaloDriver({ halo: this.#halo, prefix: `${this.#prefix}${namespace}` });
  }

  /**
   * Returns the value, or `undefined` if there is none or Halo is unavailable. A tag whose record cannot be read counts
   * as invalidated.
   */
  async get(key: string): Promise<string | undefined> {
    const inOutage = key.startsWith(TAG_RECORD_PREFIX) ? invalidatedNow() : undefined;
    return await this.#store.get(`${this.#prefix}${key}`, text, inOutage);
  }

  /** Removes the value and returns it. Rejects with a `HaloError` if Halo is unavailable. */
  async pull(key: string): Promise<string | undefined> {
    return await reportingFailure(this.#halo, getAndDeleteIn(this.#halo, `${this.#prefix}${key}`));
  }

  /**
   * Stores a value. `ttl`: its lifetime in milliseconds. Returns false if Halo is unavailable. For the record of a tag,
   * it rejects with a `HaloError` instead, because BentoCache ignores the result.
   */
  async set(key: string, value: string, ttl?: number): Promise<boolean> {
    const setIn = (store: KeyValueStore) => store.set(`${this.#prefix}${key}`, value, text, lifetimeOf(ttl));
    if (key.startsWith(TAG_RECORD_PREFIX)) return await reportingFailure(this.#halo, setIn(this.#tagRecords));
    return await setIn(this.#store);
  }

  /**
   * Removes all keys with the driver's prefix. It needs the scope `purge`. Rejects with a `HaloError` if Halo is
   * unavailable, or if it would empty the default namespace because the prefix is empty.
   */
  async clear(): Promise<void> {
    await reportingFailure(this.#halo, this.#store.clear(this.#prefix));
  }

  /** Removes the value, and returns whether there was one. Rejects with a `HaloError` if Halo is unavailable. */
  async delete(key: string): Promise<boolean> {
    return await reportingFailure(this.#halo, this.#store.delete(`${this.#prefix}${key}`));
  }

  /** Removes the values in one request. Rejects with a `HaloError` if Halo is unavailable. */
  async deleteMany(keys: string[]): Promise<boolean> {
    await reportingFailure(this.#halo, this.#store.deleteMany(keys.map((key) => `${this.#prefix}${key}`)));
    return true;
  }

  /** Does nothing, because the client keeps no connection open. */
  async disconnect(): Promise<void> {}
}

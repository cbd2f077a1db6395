// Pure. Several caches with one limit and one order of eviction. A cache that is cleared or abandoned needs no cleanup:
// nothing uses its entries any more, so they go first.

import { LruCache } from "./lru-cache.ts";

export type CachePart<Value> = Pick<LruCache<string, Value>, "get" | "peek" | "set" | "delete" | "clear">;

export class CachePool {
  readonly #entries: LruCache<string, unknown>;
  #scopes = 0;

  /** An entry above `entryBytesMax` is not kept. */
  constructor(bytesMax: number, entryBytesMax = bytesMax) {
    this.#entries = new LruCache(bytesMax, undefined, entryBytesMax);
  }

  /** Returns an empty cache. No other part sees its entries. */
  part<Value>(bytesOf: (value: Value, key: string) => number): CachePart<Value> {
    const entries = this.#entries as LruCache<string, Value>;
    let scope = this.#scopes++;
    return {
      get: (key) => entries.get(`${scope} ${key}`),
      peek: (key) => entries.peek(`${scope} ${key}`),
      set: (key, value, bytes = bytesOf(value, key)) => entries.set(`${scope} ${key}`, value, bytes),
      delete: (key) => entries.delete(`${scope} ${key}`),
      clear: () => {
        scope = this.#scopes++;
      },
    };
  }
}

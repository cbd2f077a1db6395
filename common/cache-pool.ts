// Pure. Several caches that share one size limit and one eviction order. A cache that is cleared or abandoned needs no
// cleanup: its entries are never read again, so the pool evicts them first.

import { LruCache } from "./lru-cache.ts";

export interface CachePart<Value> extends Pick<LruCache<string, Value>, "get" | "peek" | "set" | "delete" | "clear"> {
  /** Like `set`, but a new key is on probation until its first `get`. So keys that are read once cannot flush the pool. */
  offer(key: string, value: Value): void;
}

/** The share of the pool that entries on probation may take. */
const PROBATION_SHARE = 0.5;

export class CachePool {
  readonly #entries: LruCache<string, unknown>;
  /** The bytes of each entry on probation, oldest first. */
  readonly #probation = new Map<string, number>();
  #probationSpareBytes: number;
  #scopes = 0;

  /** An entry above `entryBytesMax` is not kept. */
  constructor(bytesMax: number, entryBytesMax = bytesMax) {
    this.#entries = new LruCache(bytesMax, undefined, entryBytesMax);
    this.#probationSpareBytes = PROBATION_SHARE * bytesMax;
  }

  /** Returns an empty cache. No other part sees its entries. */
  part<Value>(bytesOf: (value: Value, key: string) => number): CachePart<Value> {
    const entries = this.#entries as LruCache<string, Value>;
    let scope = this.#scopes++;
    return {
      get: (key) => {
        const name = `${scope} ${key}`;
        this.#endProbation(name);
        return entries.get(name);
      },
      offer: (key, value) => this.#offer(`${scope} ${key}`, value, bytesOf(value, key)),
      peek: (key) => entries.peek(`${scope} ${key}`),
      set: (key, value, bytes = bytesOf(value, key)) => entries.set(`${scope} ${key}`, value, bytes),
      delete: (key) => entries.delete(`${scope} ${key}`),
      clear: () => {
        scope = this.#scopes++;
      },
    };
  }

  #offer(name: string, value: unknown, bytes: number): void {
    if (this.#endProbation(name) || this.#entries.peek(name) === undefined) {
      for (const oldest of this.#probation.keys()) {
        if (bytes <= this.#probationSpareBytes && this.#entries.peek(oldest) !== undefined) break;
        this.#endProbation(oldest);
        this.#entries.delete(oldest);
      }
      this.#probation.set(name, bytes);
      this.#probationSpareBytes -= bytes;
    }
    this.#entries.set(name, value, bytes);
  }

  /** Returns whether the entry was on probation. */
  #endProbation(name: string): boolean {
    this.#probationSpareBytes += this.#probation.get(name) ?? 0;
    return this.#probation.delete(name);
  }
}

// Pure. The keys that replies have lately marked as crowded (durable/wire/hot-flows.ts). Their reads go to a relay.

import { LruCache } from "../../common/lru-cache.ts";

/** How long a mark counts. It spans the pause between two calls of an isolate whose near cache serves the key. */
export const CROWDED_MS = 15_000;
/** A key that is forgotten costs one direct call, whose reply marks it again. */
const CROWDED_KEYS_MAX = 128;

export class CrowdedKeys {
  readonly #markedMs = new LruCache<string, number>(CROWDED_KEYS_MAX);

  note(key: string, nowMs: number): void {
    this.#markedMs.set(key, nowMs);
  }

  has(key: string, nowMs: number): boolean {
    const markedMs = this.#markedMs.peek(key);
    return markedMs !== undefined && Math.abs(nowMs - markedMs) < CROWDED_MS;
  }
}

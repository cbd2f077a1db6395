// Limits how long one request waits for the store of responses (../requests/fallback.ts).

import type { CacheCall, CacheResult } from "../requests/fallback.ts";
import { ignore } from "./exchange.ts";
import { type Store, StoreOutage } from "./store.ts";

/** Runs `task` on the store as one cache call. `isUnbounded`: no caller waits for it, so it may take its time. */
export type StoreCaller = <T>(
  call: CacheCall,
  task: (store: Store) => Promise<T>,
  isUnbounded?: boolean,
) => Promise<CacheResult<T>>;

/** Returns a store whose methods reject with `StoreOutage` in an outage. `hasWaitUntil`: writes end after the reply. */
export function fallbackStore(caller: StoreCaller, hasWaitUntil: boolean): Store {
  const run = async <T>(call: CacheCall, task: (store: Store) => Promise<T>, isUnbounded?: boolean) => {
    const result = await caller(call, task, isUnbounded);
    if (result.ok) return result.value;
    throw new StoreOutage(result.error, result.late !== undefined);
  };
  const write = <T>(task: (store: Store) => Promise<T>, isAwaited = !hasWaitUntil) =>
    run({ ifOpen: isAwaited ? "send" : "wait", retriesLate: true }, task, !isAwaited);
  const store: Store = {
    read: (key, level) => run({ ifOpen: "skip" }, (inner) => inner.read(key, level)),
    async fill(key, waitMs) {
      const result = await caller({ ifOpen: "skip", waitMs }, (inner) => inner.fill(key, waitMs));
      if (result.ok) return result.value;
      // Race: the fill lease arrives after its caller has gone to the origin. Other callers must not wait for it to
      // expire.
      const released = result.late?.then(async (lookup) => {
        if (lookup?.token === undefined) return false;
        await store.release(key, lookup.token);
        return true;
      });
      throw new StoreOutage(
        result.error,
        released !== undefined,
        released?.catch(() => false),
      );
    },
    async open(key, range) {
      const result = await caller({ ifOpen: "wait" }, (inner) => inner.open(key, range));
      if (result.ok) return result.value;
      result.late?.then((body) => (body instanceof ReadableStream ? body.cancel() : undefined)).catch(ignore);
      throw new StoreOutage(result.error, result.late !== undefined);
    },
    put: (...given) => write((inner) => inner.put(...given)),
    release: (...given) => write((inner) => inner.release(...given)),
    touch: (...given) => write((inner) => inner.touch(...given)),
    // An invalidation is always sent. Without `waitUntil`, the end of the request would cancel it, so the caller waits.
    delete: (...given) =>
      run({ ifOpen: hasWaitUntil ? "send" : "wait", retriesLate: true }, (inner) => inner.delete(...given)),
    get awaited() {
      return hasWaitUntil ? fallbackStore(caller, false) : store;
    },
  };
  return store;
}

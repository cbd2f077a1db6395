// Limits how long one request waits for the store of responses (../requests/fallback.ts).

import type { Leases } from "../fills/leases.ts";
import type { CacheCall, CacheResult } from "../requests/fallback.ts";
import { ignore } from "./exchange.ts";
import { FILL_LEASE_MS, type Store, StoreOutage } from "./store.ts";

/**
 * Runs `task` on the store as one cache call. `isUnbounded` lifts the time limit, because no caller waits for the task.
 */
export type StoreCaller = <T>(
  call: CacheCall,
  task: (store: Store) => Promise<T>,
  isUnbounded?: boolean,
) => Promise<CacheResult<T>>;

/** Returns a store whose methods reject with `StoreOutage` in an outage. `hasWaitUntil`: writes end after the reply. */
export function fallbackStore(caller: StoreCaller, leases: Leases, hasWaitUntil: boolean): Store {
  const write = <T>(task: (store: Store) => Promise<T>) =>
    caller({ ifOpen: hasWaitUntil ? "wait" : "send", retriesLate: true }, task, hasWaitUntil);
  const store: Store = {
    read: (...given) => caller({ ifOpen: "skip" }, (inner) => inner.read(...given)).then(orThrow),
    fill: (key, waitMs, label) =>
      leases
        .ask(key, (holderOf) =>
          caller({ ifOpen: "skip", waitMs }, (inner) => inner.fill(key, waitMs, label, holderOf())),
        )
        .then(orThrow),
    async open(key, range) {
      const result = await caller({ ifOpen: "wait" }, (inner) => inner.open(key, range));
      if (!result.ok)
        result.late?.then((body) => (body instanceof ReadableStream ? body.cancel() : undefined)).catch(ignore);
      return orThrow(result);
    },
    put: (key, bytes, retention, guard) =>
      leases.write(key, guard?.token, () => write((inner) => inner.put(key, bytes, retention, guard))).then(orThrow),
    release: (...given) => leases.release(...given),
    keepLease: (key, lookup) => leases.keep(key, lookup, FILL_LEASE_MS),
    touch: (...given) => write((inner) => inner.touch(...given)).then(orThrow),
    // An invalidation is always sent. Without `waitUntil`, the end of the request would cancel it, so the caller waits.
    delete: (...given) =>
      caller({ ifOpen: hasWaitUntil ? "send" : "wait", retriesLate: true }, (inner) => inner.delete(...given)).then(
        orThrow,
      ),
    get awaited() {
      return hasWaitUntil ? fallbackStore(caller, leases, false) : store;
    },
  };
  return store;
}

function orThrow<T>(result: CacheResult<T>): T {
  if (result.ok) return result.value;
  throw new StoreOutage(result.error, result.late !== undefined);
}

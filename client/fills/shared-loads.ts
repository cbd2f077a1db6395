// Lets the callers of one isolate share a load while Halo cannot grant fill leases. It behaves like a lease: one caller
// loads, and if it fails, the next one does. If that fails too, or a load has nothing to share, all load together.
//
// Invariant: only bytes pass from one caller to another. Workers cannot use the streams of another request, and callers
// must not get the same mutable object.
//
// If Halo acknowledges a purge or write while a load runs, later callers do not get that load's value, as with a lease.
//
// The loading caller records heartbeats, and a waiting caller takes over when they stop. This is needed because Workers
// may cancel the loading request, which stops its timers. Newer runtimes then reject its promise, but older ones leave
// it pending.

import { LruCache } from "../../common/lru-cache.ts";
import { LOADS_BYTES_MAX } from "../../common/memory-limits.ts";
import type { HomeState } from "../requests/isolate-state.ts";
import { nowMs } from "../requests/retry.ts";
import { within } from "../requests/waiting.ts";
import { pathOf } from "../wire/headers.ts";
import type { Bytes } from "../wire/transport.ts";
import { AWAITED_LOADS_MAX } from "./lease-wait.ts";

const HEARTBEAT_MS = 200;
/** A load without a heartbeat for this long belongs to a cancelled request. */
export const ABANDONED_MS = 1_000;
/** The estimated memory of a load, beside its key and value. */
const LOAD_OVERHEAD_BYTES = 512;

export interface Shared {
  readonly bytes: Bytes;
  readonly contentType: string;
}

interface Load {
  readonly ended: Promise<void>;
  heartbeatMs: number;
  /** The value of the counter `events` when the load ended. Absent while the load runs. */
  endEvent?: number;
  /** The value for other callers, or `unshared` if there is none. Absent while the load runs, and after a failure. */
  result?: Shared | "unshared";
}

const loads = /* @__PURE__ */ new LruCache<string, Load>(LOADS_BYTES_MAX);
/** Orders calls and the ends of loads. The clock cannot, because it stands still while a Worker computes. */
let events = 0;

/** Returns a load's key in `loads`. The state's ID stands for the home, the namespace, the token and the deployment. */
function nameOf({ id, generation }: HomeState, encodedKey: string): string {
  return `${id} ${generation} ${encodedKey}`;
}

function revokerOf(state: HomeState): HomeState["revokeLoad"] {
  return (encodedKey) => loads.delete(nameOf(state, encodedKey));
}

interface Home {
  /** Returns the state that all callers of the home have in common. */
  sharedState(signal: AbortSignal | undefined): Promise<HomeState>;
}

/** One caller's part in the loads of a key. Create it when the call begins. */
export class SharedLoad {
  readonly #home: Home;
  readonly #encodedKey: string;
  readonly #startEvent = ++events;

  constructor(home: Home, key: string) {
    this.#home = home;
    this.#encodedKey = pathOf("", key);
  }

  /**
   * Returns the result of a load that overlaps this call, or else calls `load` and shares the bytes that `share` makes
   * of its value. Returns undefined if another caller is still loading after `waitMs`.
   */
  async run<T>(
    waitMs: number | undefined,
    signal: AbortSignal | undefined,
    load: () => Promise<T>,
    share: (value: T) => Shared | undefined,
  ): Promise<{ readonly own: T } | Shared | undefined> {
    const state = await this.#home.sharedState(signal);
    state.revokeLoad ??= revokerOf(state);
    const name = nameOf(state, this.#encodedKey);
    const endMs = nowMs() + (waitMs ?? Number.POSITIVE_INFINITY);
    const awaited = new Set<Load>();
    for (let other = loads.get(name); ; ) {
      // Also uses a finished load, if it ended after this call began. Concurrent callers give up on Halo at different
      // times, and a short load may have ended in between.
      if (other?.result !== undefined && (other.endEvent ?? 0) > this.#startEvent)
        return other.result === "unshared" ? { own: await load() } : other.result;
      if (other === undefined || other.endEvent !== undefined || nowMs() - other.heartbeatMs >= ABANDONED_MS)
        return { own: await this.#lead(name, load, share) };
      if (awaited.add(other).size > AWAITED_LOADS_MAX) return { own: await load() };
      if (nowMs() >= endMs) return undefined;
      // Waits with a timer of this request. Workers fail a request that waits only for the promise of another.
      const ended = other.ended.catch(() => new Promise(() => {}));
      await within(ended, Math.min(HEARTBEAT_MS, endMs - nowMs()), signal);
      // Looks the load up again only if it has no result, because `loads` drops a result that is too large.
      if (other.result === undefined) other = loads.get(name);
    }
  }

  async #lead<T>(name: string, load: () => Promise<T>, share: (value: T) => Shared | undefined): Promise<T> {
    let end = () => {};
    const own: Load = { ended: new Promise((resolve) => (end = resolve)), heartbeatMs: nowMs() };
    let size = 2 * name.length + LOAD_OVERHEAD_BYTES;
    loads.set(name, own, size);
    const heartbeat = setInterval(() => (own.heartbeatMs = nowMs()), HEARTBEAT_MS);
    try {
      const value = await load();
      const shared = share(value);
      own.result = shared ?? "unshared";
      size += shared?.bytes.length ?? 0;
      return value;
    } finally {
      clearInterval(heartbeat);
      own.endEvent = ++events;
      if (loads.peek(name) === own) loads.set(name, own, size);
      end();
    }
  }
}

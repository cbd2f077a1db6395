// What the clients of an isolate share for each namespace: a circuit breaker (edge-circuit.ts), and some state of each home.
//
// Applications create a client for each request, so this state belongs to the isolate. It is plain data without a timer,
// because Workers may cancel a request at any point.

import { LruCache } from "../../common/lru-cache.ts";
import { EdgeCircuit } from "./edge-circuit.ts";
import { type RefreshLog, refreshLog } from "./refresh-log.ts";
import { nowMs } from "./retry.ts";

/** The most namespaces of one binding or `fetch`. The least recently used one is forgotten, which closes its circuit. */
const NAMESPACES_MAX = 1_000;
/** The most homes and locations of visitors that one namespace remembers. */
const SELECTORS_MAX = 256;
/** The most abandoned fill leases that are remembered for one home. */
const HOLDERS_MAX = 100;
/** The most stale values whose pauses are remembered for one home. */
const PAUSES_MAX = 256;
/** The pause between two requests for the lease of a stale value, which doubles each time. */
const PAUSE_MS_MIN = 1_000;
const PAUSE_MS_MAX = 4_000;

let stateCount = 0;

export class HomeState {
  /** Unique in the isolate. */
  readonly id = ++stateCount;
  /** The number of acknowledged requests that may have changed many keys (shared-loads.ts). */
  generation = 0;
  #holders: LruCache<string, string> | undefined;
  /** By version and key. */
  pauses: LruCache<string, readonly [startMs: number, lengthMs: number]> | undefined;

  /** The selector of the home for which the state was created. Empty: requests that name no home. */
  readonly home: string;

  constructor(home = "") {
    this.home = home;
  }

  /**
   * Remembers the Idempotency-Key under which Halo may have granted a fill lease that no caller will use. Otherwise the
   * next caller would wait for that lease to expire.
   */
  abandonLease(key: string, holder: string | undefined): void {
    this.#holders ??= new LruCache(HOLDERS_MAX);
    // Of several concurrent callers, the first has most likely got the lease.
    if (holder !== undefined && this.#holders.peek(key) === undefined) this.#holders.set(key, holder);
  }

  /** Returns the Idempotency-Key of an abandoned lease, to one caller only. */
  adoptLease(key: string): string | undefined {
    const holder = this.#holders?.peek(key);
    this.#holders?.delete(key);
    return holder;
  }

  /**
   * Whether this caller should ask for the lease of a stale value. Race: Workers cancel the request that refreshes it.
   * So the others pause for a time, and not until that refresh ends.
   */
  claimRefresh(key: string, version: number): boolean {
    this.pauses ??= new LruCache(PAUSES_MAX);
    const name = `${version} ${key}`;
    const [startMs = 0, lengthMs = 0] = this.pauses.get(name) ?? [];
    if (Math.abs(nowMs() - startMs) < lengthMs) return false;
    this.pauses.set(name, [nowMs(), Math.min(2 * lengthMs || PAUSE_MS_MIN, PAUSE_MS_MAX)]);
    return true;
  }
}

/** The state of one namespace, and of each home by its selector (home.ts). All selectors of a home share one state. */
export class NamespaceState extends LruCache<string, HomeState> {
  readonly edge = new EdgeCircuit();
  /** Whether the deployment has several homes, by its last reply. Undefined: there has been none. */
  hasSeveralHomes: boolean | undefined;
  readonly logRefresh: RefreshLog;

  constructor(namespace: string) {
    super(SELECTORS_MAX);
    this.logRefresh = refreshLog(namespace);
  }

  of(selector = ""): HomeState {
    const state = this.get(selector) ?? new HomeState(selector);
    if (this.peek(selector) === undefined) this.set(selector, state);
    return state;
  }
}

const states = new WeakMap<object, LruCache<string, NamespaceState>>();

/**
 * Returns a function that finds the state of a namespace. `connection` is the binding, transport or `fetch`; Workers
 * pass the same binding object to every request. `account` tells apart the URLs and tokens that share a `fetch`.
 */
export function stateOf(connection: object, account: string): (namespace: string | undefined) => NamespaceState {
  return (namespace = "") => {
    const known = states.get(connection) ?? new LruCache<string, NamespaceState>(NAMESPACES_MAX);
    states.set(connection, known);
    const name = `${account}\n${namespace}`;
    let homes = known.get(name);
    if (homes === undefined) {
      homes = new NamespaceState(namespace);
      known.set(name, homes);
    }
    return homes;
  };
}

/** Forgets the state of a connection, which closes its circuits. */
export function resetState(connection: object): void {
  states.delete(connection);
}

/** Ends the pauses of `claimRefresh`, because they do not follow the clock of a test Halo. */
export function endPauses(connection: object): void {
  for (const homes of states.get(connection)?.values() ?? [])
    for (const home of homes.values()) home.pauses = undefined;
}

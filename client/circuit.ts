// What the clients of an isolate share for each namespace: a circuit breaker (edge-circuit.ts), and some state of each home.
//
// Applications create a client for each request, so this state belongs to the isolate. It is plain data without a timer,
// because Workers may cancel a request at any point.

import { LruCache } from "../common/lru-cache.ts";
import { EdgeCircuit } from "./edge-circuit.ts";

/** The most namespaces of one binding or `fetch`. The least recently used one is forgotten, which closes its circuits. */
const NAMESPACES_MAX = 1_000;
/** The most homes and locations of visitors that one namespace remembers. */
const SELECTORS_MAX = 256;
/** The most abandoned fill leases that one circuit remembers. */
const HOLDERS_MAX = 100;

let circuitCount = 0;

export class Circuit {
  /** Unique in the isolate. */
  readonly id = ++circuitCount;
  /** The number of acknowledged requests that may have changed many keys (shared-loads.ts). */
  generation = 0;
  #holders: LruCache<string, string> | undefined;

  /** The selector of the home for which the circuit was created. Empty: requests that name no home. */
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
}

/** The circuits of one namespace, by the selector of their home (home.ts). All selectors of a home lead to its circuit. */
export class HomeCircuits extends LruCache<string, Circuit> {
  readonly edge = new EdgeCircuit();
  /** Whether the deployment has several homes, by its last reply. Undefined: there has been none. */
  hasSeveralHomes: boolean | undefined;

  of(selector = ""): Circuit {
    const circuit = this.get(selector) ?? new Circuit(selector);
    if (this.peek(selector) === undefined) this.set(selector, circuit);
    return circuit;
  }
}

const circuits = new WeakMap<object, LruCache<string, HomeCircuits>>();

/**
 * Returns a function that finds the circuits of a namespace. `connection` is the binding, transport or `fetch`; Workers
 * pass the same binding object to every request. `account` tells apart the URLs and tokens that share a `fetch`.
 */
export function circuitsOf(connection: object, account: string): (namespace: string | undefined) => HomeCircuits {
  return (namespace = "") => {
    const known = circuits.get(connection) ?? new LruCache<string, HomeCircuits>(NAMESPACES_MAX);
    circuits.set(connection, known);
    const name = `${account}\n${namespace}`;
    let homes = known.get(name);
    if (homes === undefined) {
      homes = new HomeCircuits(SELECTORS_MAX);
      known.set(name, homes);
    }
    return homes;
  };
}

/** Closes all circuits of a connection. */
export function resetCircuits(connection: object): void {
  circuits.delete(connection);
}

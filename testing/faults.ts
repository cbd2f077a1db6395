// Fault injection for the test Halo.

import { known } from "../client/options/known.ts";
import { either, kindOf, NUMBER, type OptionType, oneOf, STRING } from "../client/options/option-types.ts";
import { invalid } from "../client/wire/errors.ts";
import type { HaloRequest } from "../client/wire/transport.ts";
import { decodeKey } from "../common/keys/key-path.ts";

/** Selects the requests that a fault affects. By default it affects all requests until `faults.clear()`. */
export interface FaultOptions {
  /** How many requests to affect. Default: all. */
  readonly times?: number | undefined;
  /**
   * Affects only requests for this key, or for keys that match. Names of locks and rate limits count as keys. Default:
   * all keys.
   */
  readonly key?: string | RegExp | undefined;
  /**
   * Affects only requests to this home. A purge of all homes then reaches the others, and rejects. Default: all homes.
   */
  readonly home?: string | undefined;
  /** Affects only reads or only writes. `getOrSet` makes a read, then a write. Default: both. */
  readonly on?: "read" | "write" | undefined;
}

/** Injects faults between a client and the test Halo. */
export interface TestFaults {
  /**
   * Refuses requests: calls reject with `HaloUnavailableError`, caches fall back, and nothing is changed.
   *
   * @throws {HaloInvalidRequestError} If `home` is not a home of the test Halo.
   * @example
   * ```ts
   * import { createTestHalo } from "halo-cache/testing";
   *
   * const halo = createTestHalo();
   * halo.faults.unavailable({ on: "write" });
   * const error = await halo.delete("user:7").catch((error) => error);
   * console.log(error.name); // HaloUnavailableError
   * ```
   */
  unavailable(options?: FaultOptions): void;
  /**
   * Executes requests but drops their replies. Writes reject with `HaloUnknownOutcomeError`, and reads with
   * `HaloNetworkError`.
   *
   * @throws {HaloInvalidRequestError} If `home` is not a home of the test Halo.
   * @example
   * ```ts
   * import { createTestHalo } from "halo-cache/testing";
   *
   * const halo = createTestHalo();
   * halo.faults.loseReply({ times: 1 });
   * const error = await halo.increment("visits").catch((error) => error);
   * console.log(error.name); // HaloUnknownOutcomeError
   * console.log(await halo.get("visits")); // 1
   * ```
   */
  loseReply(options?: FaultOptions): void;
  /**
   * Delays requests by `ms` milliseconds of `halo.clock`. `halo.clock.advance(ms)` ends the delay immediately.
   *
   * @throws {HaloInvalidRequestError} If `home` is not a home of the test Halo.
   * @example
   * ```ts
   * import { createTestHalo } from "halo-cache/testing";
   *
   * const halo = createTestHalo();
   * halo.faults.delay(2_000, { key: /^page:/ });
   * ```
   */
  delay(ms: number, options?: FaultOptions): void;
  /**
   * Removes all faults. Caches that skip Halo because of a fault use it again at once.
   *
   * @example
   * ```ts
   * import { createTestHalo } from "halo-cache/testing";
   *
   * const halo = createTestHalo();
   * halo.faults.unavailable();
   * halo.faults.clear();
   * await halo.set("greeting", "hello");
   * ```
   */
  clear(): void;
}

/** The combined effect of all faults on one request. */
export interface Effect {
  readonly delayMs: number;
  /** The homes that refuse the request. */
  readonly refusing: readonly string[];
  readonly isReplyLost: boolean;
}

interface FaultKind {
  readonly delayMs?: number;
  readonly isRefused?: boolean;
  readonly isReplyLost?: boolean;
}

const PATTERN: OptionType<RegExp> = { expected: "a RegExp", accepts: (value) => kindOf(value) === "RegExp" };
const OPTIONS = { times: NUMBER, key: either(STRING, PATTERN), home: STRING, on: oneOf("read", "write") };

interface Fault extends FaultOptions, FaultKind {
  timesLeft: number;
}

export class Faults implements TestFaults {
  #faults: Fault[] = [];
  readonly #homes: readonly string[];
  readonly #onClear: () => void;

  constructor(homes: readonly string[], onClear: () => void) {
    this.#homes = homes;
    this.#onClear = onClear;
  }

  unavailable(options?: FaultOptions): void {
    this.#add({ isRefused: true }, options);
  }

  loseReply(options?: FaultOptions): void {
    this.#add({ isReplyLost: true }, options);
  }

  delay(ms: number, options?: FaultOptions): void {
    this.#add({ delayMs: ms }, options);
  }

  clear(): void {
    this.#faults = [];
    this.#onClear();
  }

  /** Returns the effect on a request to `homes`, and counts the request against each fault that matches. */
  effectOn(request: HaloRequest, homes: readonly string[]): Effect {
    this.#faults = this.#faults.filter(({ timesLeft }) => timesLeft > 0);
    const met = this.#faults.filter((fault) => isMet(fault, request, homes));
    for (const fault of met) fault.timesLeft--;
    return {
      delayMs: met.reduce((sum, { delayMs = 0 }) => sum + delayMs, 0),
      refusing: homes.filter((one) => met.some(({ isRefused, home = one }) => isRefused && home === one)),
      isReplyLost: met.some(({ isReplyLost }) => isReplyLost),
    };
  }

  #add(effect: FaultKind, given: FaultOptions = {}): void {
    const options = known(given, OPTIONS);
    if (options.home !== undefined && !this.#homes.includes(options.home))
      throw invalid("unknown-home", `the home of a fault is ${options.home}: expected ${this.#homes.join(" or ")}`);
    this.#faults.push({ ...options, ...effect, timesLeft: options.times ?? Number.POSITIVE_INFINITY });
  }
}

function isMet({ key, home, on, times }: FaultOptions, request: HaloRequest, homes: readonly string[]): boolean {
  // The ping of a client's circuit breaker is affected only by a fault without options, which covers the whole edge.
  if (request.path === "/v1/whoami") return (key ?? home ?? on ?? times) === undefined;
  // A fault of one home does not affect /v1/home, because the edge answers that request without calling the home.
  if (home !== undefined && (!homes.includes(home) || request.path === "/v1/home")) return false;
  if (on !== undefined && on !== (isRead(request) ? "read" : "write")) return false;
  if (key === undefined) return true;
  return keysOf(request).some((named) => (typeof key === "string" ? named === key : named.search(key) >= 0));
}

function isRead({ method, path, body }: HaloRequest): boolean {
  if (path !== "/v1/batch") return method === "GET" || method === "HEAD";
  return parsed(body).operations?.every(({ op }) => op === "get") === true;
}

function keysOf({ path, body }: HaloRequest): readonly string[] {
  // A path with a key has the form /v1/kv/<key>.
  const name = /^\/v1\/\w+\/([^?]+)/.exec(path)?.[1];
  if (name !== undefined) return [decodeKey(name) ?? name];
  const { keys = [], operations = [], compare = [], then = [], else: otherwise = [] } = parsed(body);
  return [...keys, ...[operations, compare, then, otherwise].flat().map(({ key }) => key)];
}

type Items = readonly { readonly op?: string; readonly key: string }[];

/** The body of a batch, a transaction or a purge. */
interface ManyBody extends Partial<Record<"operations" | "compare" | "then" | "else", Items>> {
  readonly keys?: readonly string[];
}

function parsed(body: HaloRequest["body"]): ManyBody {
  return body instanceof Uint8Array ? JSON.parse(new TextDecoder().decode(body)) : {};
}

// The faults that a test asks for, and which requests meet them.

import type { HaloRequest } from "../../client/transport.ts";

/** Which requests meet a fault. Without options, all do until `faults.clear()`. */
export interface FaultOptions {
  /** How many requests meet the fault. Default: all. */
  readonly times?: number | undefined;
  /** Only requests for this key, or for a key that matches. Names of locks and rate limits count as keys. */
  readonly key?: string | RegExp | undefined;
  /** Only requests that read, or only those that may change something. `getOrSet` reads first, then writes. */
  readonly on?: "read" | "write" | undefined;
}

/** What goes wrong between a client and the test Halo. */
export interface TestFaults {
  /**
   * Refuses requests: calls reject with `HaloUnavailableError`, and nothing is changed.
   *
   * ```ts
   * halo.faults.unavailable({ on: "write" });
   * await halo.delete("user:7"); // throws HaloUnavailableError
   * ```
   */
  unavailable(options?: FaultOptions): void;
  /**
   * Carries requests out and loses their replies. Changes reject with `HaloUnknownOutcomeError`, reads with
   * `HaloNetworkError`.
   *
   * ```ts
   * halo.faults.loseReply({ times: 1 });
   * await halo.increment("visits"); // throws HaloUnknownOutcomeError, but has counted
   * ```
   */
  loseReply(options?: FaultOptions): void;
  /**
   * Holds requests back for `ms` milliseconds of `halo.clock`. So `halo.clock.advance(ms)` ends the wait at once.
   *
   * ```ts
   * halo.faults.delay(2_000, { key: /^page:/ });
   * ```
   */
  delay(ms: number, options?: FaultOptions): void;
  /** Ends all faults. */
  clear(): void;
}

/** What happens to one request. */
export interface Fate {
  readonly delayMs: number;
  readonly isRefused: boolean;
  readonly isReplyLost: boolean;
}

interface Fault extends FaultOptions, Partial<Fate> {
  timesLeft: number;
}

export class Faults implements TestFaults {
  #faults: Fault[] = [];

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
  }

  /** Returns what happens to this request, and counts it for each fault that it meets. */
  meet(request: HaloRequest): Fate {
    const met = this.#faults.filter((fault) => isMet(fault, request));
    for (const fault of met) fault.timesLeft--;
    this.#faults = this.#faults.filter(({ timesLeft }) => timesLeft > 0);
    return {
      delayMs: met.reduce((sum, { delayMs = 0 }) => sum + delayMs, 0),
      isRefused: met.some(({ isRefused }) => isRefused),
      isReplyLost: met.some(({ isReplyLost }) => isReplyLost),
    };
  }

  #add(fate: Partial<Fate>, options: FaultOptions = {}): void {
    this.#faults.push({ ...options, ...fate, timesLeft: options.times ?? Number.POSITIVE_INFINITY });
  }
}

function isMet({ key, on }: FaultOptions, request: HaloRequest): boolean {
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
  if (name !== undefined) return [decodeURIComponent(name)];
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

// Pure. The order of the writes to one key, derived only from what clients observed. A write takes effect between its
// call and its return, and before any client reads its value. So it is known which states have certainly been replaced
// at a given time.
//
//   write v1  ├──────┤                        v1 is certainly replaced once a write that was called here
//   read  = v1    ├────┤                                   ▼ has been seen or acknowledged
//   write v2                 ├───────────┤

import { type ClientOperation, HistoryError } from "./client-operation.ts";

/** A write, `cas` or deletion that has taken effect or may have. */
interface Change {
  readonly callNs: number;
  /** By this time, the change has taken effect, or it never will. Infinite if the outcome is unknown. */
  latestNs: number;
}

/** An acknowledged change. `latestCallNs` and `version` are the maxima over it and all earlier acknowledged ones. */
interface Acknowledged {
  readonly returnNs: number;
  latestCallNs: number;
  version: number;
}

const NEVER = Number.NEGATIVE_INFINITY;

export class KeyTimeline {
  readonly key: string;
  readonly operations: readonly ClientOperation[];
  /** The write of each value, by value. Refused writes are left out. */
  readonly #writes = new Map<string, Change>();
  readonly #refused = new Set<string>();
  readonly #deletions: Change[] = [];
  /** Acknowledged changes by return time, ascending. */
  readonly #acknowledged: Acknowledged[] = [];

  /** `operations`: all operations on this key. Throws `HistoryError` if a value is written twice. */
  constructor(key: string, operations: readonly ClientOperation[]) {
    this.key = key;
    this.operations = operations;
    for (const operation of operations) if (operation.op !== "read") this.#addChange(operation);
    for (const operation of operations) this.#narrow(operation);
    this.#acknowledged.sort((one, other) => one.returnNs - other.returnNs);
    let [latestCallNs, version] = [NEVER, 0];
    for (const change of this.#acknowledged) {
      latestCallNs = Math.max(latestCallNs, change.latestCallNs);
      version = Math.max(version, change.version);
      Object.assign(change, { latestCallNs, version });
    }
  }

  #addChange({ op, key, value, call_ns, return_ns, outcome, version = 0 }: ClientOperation): void {
    if (value !== undefined && (this.#writes.has(value) || this.#refused.has(value))) {
      throw new HistoryError(`"${value}" is written to ${key} twice; values must be unique`);
    }
    if (outcome === "fail") {
      if (value !== undefined) this.#refused.add(value);
      return;
    }
    const latestNs = return_ns ?? Number.POSITIVE_INFINITY;
    if (op === "delete") this.#deletions.push({ callNs: call_ns, latestNs });
    else if (value !== undefined) this.#writes.set(value, { callNs: call_ns, latestNs });
    if (return_ns !== undefined) this.#acknowledged.push({ returnNs: return_ns, latestCallNs: call_ns, version });
  }

  /** Notes that the write of a value had taken effect when this operation returned the value. */
  #narrow(operation: ClientOperation): void {
    const seen = seenValue(operation);
    const write = typeof seen === "string" ? this.#writes.get(seen) : undefined;
    if (write !== undefined && operation.return_ns !== undefined) {
      write.latestNs = Math.min(write.latestNs, operation.return_ns);
    }
  }

  /** When the write of this value was called. Undefined if no such write can have taken effect. */
  calledNs(value: string): number | undefined {
    return this.#writes.get(value)?.callNs;
  }

  /** The latest time by which the write of this value has taken effect. Infinite if it may never have. */
  latestNs(value: string): number {
    return this.#writes.get(value)?.latestNs ?? Number.POSITIVE_INFINITY;
  }

  isRefused(value: string): boolean {
    return this.#refused.has(value);
  }

  /**
   * The latest call time among the changes that were acknowledged before `timeNs`. By `timeNs`, these changes have
   * replaced every state from before that call.
   */
  floorBefore(timeNs: number): number {
    return this.#lastAcknowledgedBefore(timeNs)?.latestCallNs ?? NEVER;
  }

  /** The highest version that was acknowledged before `timeNs`, or 0. Versions also order writes that overlapped. */
  versionBefore(timeNs: number): number {
    return this.#lastAcknowledgedBefore(timeNs)?.version ?? 0;
  }

  #lastAcknowledgedBefore(timeNs: number): Acknowledged | undefined {
    let [low, high] = [0, this.#acknowledged.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#acknowledged[middle]?.returnNs ?? 0) < timeNs) low = middle + 1;
      else high = middle;
    }
    return this.#acknowledged[low - 1];
  }

  /** Whether the read's result can be the key's state after a change that was called at `floorNs` has taken effect. */
  isPossibleAfter({ result, return_ns = Number.POSITIVE_INFINITY }: ClientOperation, floorNs: number): boolean {
    if (typeof result === "string") return this.latestNs(result) >= floorNs;
    const explains = ({ callNs, latestNs }: Change) => latestNs >= floorNs && callNs <= return_ns;
    return floorNs === NEVER || this.#deletions.some(explains);
  }
}

/**
 * Returns the value that a read or a successful `cas` found, or null if the key had none. Returns undefined if the
 * operation does not reveal the key's state.
 */
export function seenValue({ op, outcome, expected, result }: ClientOperation): string | null | undefined {
  if (outcome !== "ok") return undefined;
  if (op === "read") return result ?? null;
  return op === "cas" ? expected : undefined;
}

// Pure. Finds the flows (wire/hot-flow.ts) that take a large share of a replica's capacity. It counts every call, also those
// that are refused, because a flood fills the platform's queue within a second. hot-keys.ts only estimates rates for operators.

import { OBJECT_CALLS_PER_SECOND } from "../../../routing/autopilot/thresholds.ts";

const WINDOW_MS = 1_000;
/** A flow is hot once its calls in this window and the last would take this share of one window's capacity. */
const HOT_SHARE = 0.2;
/** Fewer calls may be chance, however low the capacity is. */
const HOT_CALLS_MIN = 12;
/** A window counts its first flows only. A hot one is very probably among them, at the latest in its second window. */
export const COUNTED_FLOWS_MAX = 256;

export class HotFlows {
  readonly #hotCalls: number;
  #window = Number.NEGATIVE_INFINITY;
  #current = new Map<string, number>();
  #previous = new Map<string, number>();

  /** `perSecondMax`: the replica's limit of requests, which may be infinite. */
  constructor(perSecondMax: number) {
    this.#hotCalls = Math.max(HOT_CALLS_MIN, HOT_SHARE * Math.min(perSecondMax, OBJECT_CALLS_PER_SECOND));
  }

  /** Counts a call, and returns whether its flow is hot. */
  note(flow: string, nowMs: number): boolean {
    const window = Math.floor(nowMs / WINDOW_MS);
    if (window !== this.#window) {
      this.#previous = window === this.#window + 1 ? this.#current : new Map();
      this.#current = new Map();
      this.#window = window;
    }
    const calls = (this.#current.get(flow) ?? 0) + 1;
    if (calls > 1 || this.#current.size < COUNTED_FLOWS_MAX) this.#current.set(flow, calls);
    return calls + (this.#previous.get(flow) ?? 0) >= this.#hotCalls;
  }
}

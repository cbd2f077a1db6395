// Pure. Finds the flows (wire/hot-flow.ts) that take a large share of a replica's capacity. It counts every call, also those
// that are refused, because a flood fills the platform's queue within a second. hot-keys.ts only estimates rates for operators.

import { OBJECT_CALLS_PER_SECOND } from "../../../routing/autopilot/thresholds.ts";

const WINDOW_MS = 1_000;
/** A flow is hot once its calls in this window and the last would take this share of one window's capacity. */
const HOT_SHARE = 0.2;
/** Fewer calls may be chance, however low the capacity is. */
const HOT_CALLS_MIN = 12;
/** The same measure for all other flows together. An object that writes may be at its capacity from this rate on. */
const BUSY_CALLS = Math.max(HOT_CALLS_MIN, 0.5 * OBJECT_CALLS_PER_SECOND);
/** A window counts its first flows only. A hot one is very probably among them, at the latest in its second window. */
export const COUNTED_FLOWS_MAX = 256;

export class HotFlows {
  readonly #hotCalls: number;
  #window = Number.NEGATIVE_INFINITY;
  #current = new Map<string, number>();
  #previous = new Map<string, number>();
  /** The calls outside hot flows. */
  #others = { current: 0, previous: 0 };

  /** `perSecondMax`: the replica's limit of requests, which may be infinite. */
  constructor(perSecondMax: number) {
    this.#hotCalls = Math.max(HOT_CALLS_MIN, HOT_SHARE * Math.min(perSecondMax, OBJECT_CALLS_PER_SECOND));
  }

  /** Counts a call, and returns whether its flow is hot. */
  note(flow: string, nowMs: number): boolean {
    const window = Math.floor(nowMs / WINDOW_MS);
    if (window !== this.#window) {
      const isNext = window === this.#window + 1;
      this.#others = { current: 0, previous: isNext ? this.#others.current : 0 };
      this.#previous = isNext ? this.#current : new Map();
      this.#current = new Map();
      this.#window = window;
    }
    const calls = (this.#current.get(flow) ?? 0) + 1;
    if (calls > 1 || this.#current.size < COUNTED_FLOWS_MAX) this.#current.set(flow, calls);
    const isHot = calls + (this.#previous.get(flow) ?? 0) >= this.#hotCalls;
    if (!isHot) this.#others.current++;
    return isHot;
  }

  /** Whether the calls outside hot flows, up to the last one, are enough to explain a queue. */
  get isBusy(): boolean {
    return this.#others.current + this.#others.previous >= BUSY_CALLS;
  }
}

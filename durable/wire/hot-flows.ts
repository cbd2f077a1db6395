// Pure. Finds the flows (hot-flow.ts) that take a large share of an object's capacity. It counts every call, also those that
// are refused, because a flood fills the platform's queue within a second. hot-keys.ts only estimates rates for operators.
//
// A hot flow is crowded if its calls come from many isolates. Only then does a relay help: each isolate has about one call
// in flight for a key, so a few isolates cause no long queue, however often they read.

import { OBJECT_CALLS_PER_SECOND } from "../../routing/autopilot/thresholds.ts";

const WINDOW_MS = 1_000;
/** A flow is hot once its calls in this window and the last would take this share of one window's capacity. */
const HOT_SHARE = 0.2;
/** Fewer calls may be chance, however low the capacity is. */
const HOT_CALLS_MIN = 12;
/** A hot flow is crowded once one call from each of its isolates would make a queue of this length. A relay adds as much. */
const CROWD_QUEUE_MS = 30;
/** One isolate is never a crowd, however low the capacity is. */
const CROWD_ISOLATES_MIN = 2;
/** The same measure as `HOT_SHARE` for all other flows together. An object that writes may be at its capacity from this rate on. */
const BUSY_CALLS = Math.max(HOT_CALLS_MIN, 0.5 * OBJECT_CALLS_PER_SECOND);
/** A window counts its first flows only. A hot one is very probably among them, at the latest in its second window. */
export const COUNTED_FLOWS_MAX = 256;

export type Heat = "cold" | "hot" | "crowded";

/** The calls of one flow in one window. */
interface Tally {
  calls: number;
  /** The senders since the flow is hot, up to the size of a crowd. */
  isolates?: Set<string>;
}

export class HotFlows {
  readonly #hotCalls: number;
  readonly #crowdIsolates: number;
  #window = Number.NEGATIVE_INFINITY;
  #current = new Map<string, Tally>();
  #previous = new Map<string, Tally>();
  /** The calls outside hot flows. */
  #others = { current: 0, previous: 0 };

  /** `perSecondMax`: the object's limit of requests, which may be infinite. */
  constructor(perSecondMax: number) {
    const capacity = Math.min(perSecondMax, OBJECT_CALLS_PER_SECOND);
    this.#hotCalls = Math.max(HOT_CALLS_MIN, HOT_SHARE * capacity);
    this.#crowdIsolates = Math.max(CROWD_ISOLATES_MIN, (CROWD_QUEUE_MS * capacity) / 1_000);
  }

  /** Counts a call, and returns the state of its flow. A call without `isolate` is never part of a crowd. */
  note(flow: string, nowMs: number, isolate?: string): Heat {
    this.#turn(nowMs);
    const [tally = { calls: 0 }, before] = [this.#current.get(flow), this.#previous.get(flow)];
    if (++tally.calls === 1 && this.#current.size < COUNTED_FLOWS_MAX) this.#current.set(flow, tally);
    if (tally.calls + (before?.calls ?? 0) < this.#hotCalls) {
      this.#others.current++;
      return "cold";
    }
    if (isolate === undefined) return "hot";
    if (!this.#isCrowd(tally)) tally.isolates = (tally.isolates ?? new Set()).add(isolate);
    return this.#isCrowd(tally) || this.#isCrowd(before) ? "crowded" : "hot";
  }

  /** Whether the calls outside hot flows, up to the last one, are enough to explain a queue. */
  get isBusy(): boolean {
    return this.#others.current + this.#others.previous >= BUSY_CALLS;
  }

  #isCrowd(tally: Tally | undefined): boolean {
    return (tally?.isolates?.size ?? 0) >= this.#crowdIsolates;
  }

  #turn(nowMs: number): void {
    const window = Math.floor(nowMs / WINDOW_MS);
    if (window === this.#window) return;
    const isNext = window === this.#window + 1;
    this.#others = { current: 0, previous: isNext ? this.#others.current : 0 };
    this.#previous = isNext ? this.#current : new Map();
    this.#current = new Map();
    this.#window = window;
  }
}

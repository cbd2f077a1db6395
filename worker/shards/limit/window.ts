// Pure. The one limit on an isolate's calls in flight: a congestion window, for each replica and for each hot key. With
// thousands of isolates, even one call from each is too much. So the window can fall below one call, which puts pauses
// between the calls (Kumar et al., "Swift: Delay is simple and effective for congestion control in the datacenter", 2020).
//
//   unlimited ─▶ a refusal or a long queue ─▶ limited: it halves, once in a round trip ─▶ paced: below one call
//             ◀─ neither for `MEMORY_MS`  ◀─ each success adds up to one call         ◀─ a reply that has met no queue
//
// Invariant: an unlimited window holds no call back, and one refusal or one stall never causes a pause.

import { InFlight } from "./in-flight.ts";
import { HOT_KEY_QUEUE_MS_MAX, REPLICA_QUEUE_MS_MAX } from "./queue-lengths.ts";

/**
 * A call is overdue after this time: four times the shortest timeout, and three times the longest round trip between
 * two regions.
 */
export const OVERDUE_MS = 1_000;
/**
 * The size after an overdue call. Slowness alone shrinks the window no further, because it may come from a stall or
 * from the network.
 */
export const STALLED_SIZE = 16;
/**
 * How long an isolate remembers a refusal or a long queue. That is longer than a pause plus the call after it, so a paced
 * window does not become unlimited between two calls.
 */
export const MEMORY_MS = 15_000;
/** The first pause after a refusal. Each halving about doubles it. */
export const PAUSE_MS_MIN = 300;
/**
 * If a queue exceeds its limit by more than this, the pause grows with the queue. Replies are then too rare to adjust
 * the pause in small steps.
 */
const FLOOD_MS = 2_000;
/** A queue causes a pause of at most this many times the time by which it exceeds `queueMsMax`. */
const EXCESS_FACTOR = 3;
const SIZE_MIN = 1 / 8;

export interface WindowPolicy {
  /** The longest acceptable wait in the platform's queue. */
  readonly queueMsMax: number;
  readonly pauseMsMax: number;
}

export const HOT_KEY_WINDOW: WindowPolicy = { queueMsMax: HOT_KEY_QUEUE_MS_MAX, pauseMsMax: 10_000 };
export const REPLICA_WINDOW: WindowPolicy = { queueMsMax: REPLICA_QUEUE_MS_MAX, pauseMsMax: 3_000 };

export class Window {
  readonly #policy: WindowPolicy;
  readonly #random: () => number;
  readonly #inFlight = new InFlight(2 * OVERDUE_MS);
  /** How many calls may be in flight. It is ignored while the window is unlimited. */
  #size = 0;
  #isStalled = false;
  /**
   * When the window last shrank. Calls that left before then do not shrink it again, because all calls that were in
   * flight together have met the same queue.
   */
  #shrunkMs = Number.NEGATIVE_INFINITY;
  /** Whether a refusal has shrunk the window. Even a short queue may then be full, so it does not end the pauses. */
  #wasRefused = false;
  #enteredMs = Number.NEGATIVE_INFINITY;
  #pauseMs = 0;
  #resumeAtMs = Number.NEGATIVE_INFINITY;

  constructor(policy: WindowPolicy, random: () => number) {
    this.#policy = policy;
    this.#random = random;
  }

  state(nowMs: number): "unlimited" | "limited" | "paced" {
    // A clock that was set back must not prolong a pause.
    if (nowMs >= this.#shrunkMs + MEMORY_MS || nowMs < this.#shrunkMs - OVERDUE_MS)
      return this.#isStalled ? "limited" : "unlimited";
    return this.#size < 1 ? "paced" : "limited";
  }

  /** The rest of the present pause in milliseconds. 0: there is none. */
  pauseMs(nowMs: number): number {
    return this.state(nowMs) === "paced" ? Math.max(0, this.#resumeAtMs - nowMs) : 0;
  }

  isFull(nowMs: number, sizeMax = Number.POSITIVE_INFINITY): boolean {
    // If a refusal has shrunk the window, another call may leave `PAUSE_MS_MIN` after the last call took a place, as
    // with TCP's persist timer. Otherwise a lost call could keep the only place. This does not apply if a queue
    // explains the wait.
    const isStuck = this.#wasRefused && Math.abs(nowMs - this.#enteredMs) >= PAUSE_MS_MIN;
    return this.#inFlight.count(nowMs) >= (isStuck ? sizeMax : Math.min(this.#sizeAt(nowMs), sizeMax));
  }

  /** Notes that a call leaves. Returns the function that frees its place, if it keeps one. */
  enter(nowMs: number, keepsPlace: boolean): (() => void) | undefined {
    // A call that need not obey the pause does not prolong it.
    if (nowMs >= this.#resumeAtMs) this.#resumeAtMs = nowMs + this.#pauseMs;
    if (keepsPlace) this.#enteredMs = nowMs;
    return keepsPlace ? this.#inFlight.begin(nowMs) : undefined;
  }

  /**
   * Adjusts the window to a reply. `queuedMs` is how long the call has waited in front of the replica. With `isPrompt`,
   * the window grows by a whole call, so it may double in a round trip.
   */
  onReply(startedMs: number, nowMs: number, queuedMs: number, isPrompt: boolean): void {
    const { queueMsMax } = this.#policy;
    if (queuedMs > queueMsMax) this.shrink(startedMs, nowMs, queuedMs - queueMsMax);
    else if (this.#size >= 1) this.#size += isPrompt ? 1 : 1 / this.#size;
    else if (!this.#wasRefused || queuedMs < queueMsMax / 2) [this.#size, this.#pauseMs] = [1, 0];
  }

  /** Called for a call that the platform has refused, or that has waited `excessMs` too long. */
  shrink(startedMs: number, nowMs: number, excessMs = 0): void {
    const size = this.#sizeAt(nowMs);
    this.#wasRefused = excessMs === 0 || (this.#wasRefused && size < 1);
    if (startedMs < this.#shrunkMs && Number.isFinite(size)) return;
    const halved = Math.floor(Math.min(size, this.#inFlight.count(nowMs)) / 2);
    this.#size = size > 1 ? Math.max(1, halved) : Math.max(SIZE_MIN, size / 2);
    const wantedMs = Math.max(PAUSE_MS_MIN, excessMs - FLOOD_MS) * Math.max(0, 1 / this.#size - 1);
    // A queue that is only a little too long must not starve the calls.
    const limitMs = excessMs > 0 ? Math.max(this.#wasRefused ? this.#pauseMs : 0, EXCESS_FACTOR * excessMs) : wantedMs;
    this.#pauseMs = Math.min(wantedMs, limitMs, this.#policy.pauseMsMax);
    // Adds jitter, so that the isolates do not all return together.
    this.#resumeAtMs = nowMs + this.#pauseMs * (0.75 + this.#random() / 2);
    this.#shrunkMs = nowMs;
  }

  /** Called if a call is overdue while the replica has answered no other promptly. */
  onStall(nowMs: number): void {
    this.#size = Math.min(this.#sizeAt(nowMs), STALLED_SIZE);
    this.#isStalled = true;
  }

  /**
   * Ends a stall once the backlog of requests is small. Otherwise one cold start would split a later burst into parts,
   * each of which costs a commit.
   */
  onRequest(backlog: number): void {
    if (backlog < STALLED_SIZE) this.#isStalled = false;
  }

  #sizeAt(nowMs: number): number {
    return this.state(nowMs) === "unlimited" ? Number.POSITIVE_INFINITY : this.#size;
  }
}

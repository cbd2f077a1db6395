// Keeps a hot key's calls out of its replica's queue. The platform queues all calls in order, and a refusal costs an object
// about as much as a read. So only the edges can make room for other keys. As in LEDBAT (RFC 6817), the hot flow yields as
// soon as it measures a queue, long before the congestion window of all keys (call-window.ts) reacts.
//
// Invariant: a call is held back only after a replica has called its flow hot, and a call of that flow has met a queue.
// Neither a slow shard nor a popular key is enough by itself.
//
//   a long queue ─▶ the flow's window halves, once in a round trip ─▶ at one call, pauses follow
//   a short one, or the flow is no longer hot ─▶ the window grows by one call, and the pause ends

import { LruCache } from "../../../common/lru-cache.ts";
import { inTime, pause } from "../../../common/time/in-time.ts";
import type { Timers } from "../ports.ts";

/** The longest acceptable wait in the queue. It is above the pauses of a garbage collector, and below any timeout. */
export const QUEUE_TARGET_MS = 200;
/** A call that cannot leave within this time is refused. The rest of its deadline is enough for the call itself. */
export const HOLD_MS_MAX = 2_000;
/** With thousands of isolates, one call from each is too much. A pause is this many times the excess of the queue. */
const PAUSE_PER_EXCESS = 3;
/** A pause exceeds the last one by at most this. Race: all isolates meet the same burst, and would leave the replica idle. */
export const PAUSE_STEP_MS = 300;
/** A queue of this length is a flood. Replies are then too rare for small steps, so pauses grow by a factor. */
export const FLOOD_MS = 2_000;
const FLOOD_FACTOR = 4;
/** Shorter than `HOT_MEMORY_MS`, so that a flow is not forgotten during its pause. */
const PAUSE_MS_MAX = 15_000;
/** A call in flight keeps its place for as long as its request may last. */
export const IN_FLIGHT_MS_MAX = 5_000;
/** The most calls of one flow that wait, and the most that count as in flight. */
export const CALLS_MAX = 1_024;
/** A flow is forgotten this long after a replica last called it hot. */
export const HOT_MEMORY_MS = 20_000;
const FLOWS_MAX = 64;

interface Deps {
  readonly timers: Timers;
  now(): number;
  random(): number;
}

interface Call {
  /** Belongs to the call's own request (../following.ts). */
  readonly ended: Promise<true>;
  /** Race: its request may end without notice. The call loses its place at this time. */
  untilMs: number;
}

export class HotKeyThrottle {
  readonly #deps: Deps;
  readonly #flows = new LruCache<string, { readonly window: FlowWindow; readonly hotMs: number }>(FLOWS_MAX);

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Undefined: the flow is not hot. */
  windowOf(flow: string | undefined): FlowWindow | undefined {
    const known = flow === undefined ? undefined : this.#flows.peek(flow);
    return known !== undefined && Math.abs(this.#deps.now() - known.hotMs) < HOT_MEMORY_MS ? known.window : undefined;
  }

  /** `queuedMs`: how long the call waited in front of the replica. Undefined: the reply does not call the flow hot. */
  onReply(flow: string, startedMs: number, queuedMs: number | undefined): void {
    let window = this.windowOf(flow);
    if (queuedMs !== undefined) {
      window ??= new FlowWindow(this.#deps);
      this.#flows.set(flow, { window, hotMs: this.#deps.now() });
    }
    window?.onQueued(startedMs, queuedMs ?? 0);
  }
}

class FlowWindow {
  readonly #deps: Deps;
  /** In order of arrival. The first `#size` of them may be in flight. */
  #calls: Call[] = [];
  #size = CALLS_MAX;
  #shrunkMs = Number.NEGATIVE_INFINITY;
  #pauseMs = 0;
  #pausedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  onQueued(startedMs: number, queuedMs: number): void {
    if (queuedMs < QUEUE_TARGET_MS / 2) {
      this.#size = Math.min(CALLS_MAX, this.#size + 1);
      this.#pauseMs = 0;
      this.#pausedUntilMs = Number.NEGATIVE_INFINITY;
    }
    if (queuedMs > QUEUE_TARGET_MS)
      this.#backOff(startedMs, PAUSE_PER_EXCESS * (queuedMs - QUEUE_TARGET_MS), queuedMs >= FLOOD_MS);
  }

  /** Called when the platform has shed a call. Its error does not say how long the queue is, so a long pause stays. */
  onShed(startedMs: number): void {
    this.#backOff(startedMs, Math.max(this.#pauseMs, 2 * PAUSE_STEP_MS), false);
  }

  #backOff(startedMs: number, wantedMs: number, isFlood: boolean): void {
    // Race: the calls that were in flight together have all met the same queue, or the same stall. They count once.
    if (startedMs < this.#shrunkMs) return;
    this.#shrunkMs = this.#deps.now();
    // A flood's first pause refuses no call, because a single stall looks the same.
    const limitMs = isFlood ? Math.max(HOLD_MS_MAX, FLOOD_FACTOR * this.#pauseMs) : this.#pauseMs + PAUSE_STEP_MS;
    const halved = Math.max(1, Math.floor(Math.min(this.#size, this.#calls.length) / 2));
    const mayPause = (isFlood ? halved : this.#size) === 1;
    this.#pauseMs = mayPause ? Math.min(wantedMs, limitMs, PAUSE_MS_MAX) : 0;
    // The isolates must not all return together.
    this.#pausedUntilMs = this.#shrunkMs + this.#pauseMs * (isFlood ? (1 + this.#deps.random()) / 2 : 1);
    this.#size = halved;
  }

  /** Whether the flow has met a queue, and its window has not grown back yet. */
  get isLimited(): boolean {
    return this.#size < CALLS_MAX;
  }

  get isFlooded(): boolean {
    return this.#pauseMs >= HOLD_MS_MAX;
  }

  /** Waits for the call's turn. Returns the function that ends the call, or undefined if the call is refused. */
  async enter(): Promise<(() => void) | undefined> {
    const nowMs = this.#deps.now();
    this.#dropLost(nowMs);
    if (this.#size === CALLS_MAX && this.#calls.length >= CALLS_MAX) return () => {};
    if (this.#calls.length >= this.#size + CALLS_MAX) return undefined;
    const { promise: ended, resolve } = Promise.withResolvers<true>();
    const call = { ended, untilMs: nowMs + HOLD_MS_MAX };
    this.#calls.push(call);
    const leave = () => {
      this.#calls = this.#calls.filter((other) => other !== call);
      resolve(true);
    };
    if (await this.#awaitTurn(call, nowMs)) return leave;
    leave();
    return undefined;
  }

  async #awaitTurn(call: Call, startedMs: number): Promise<boolean> {
    const { now, timers } = this.#deps;
    for (let nowMs = startedMs; Math.max(nowMs, this.#pausedUntilMs) < call.untilMs; nowMs = Math.max(nowMs, now())) {
      this.#dropLost(nowMs);
      // Following a call halfway ahead notices a window that has grown, without waking all calls at each end.
      const ahead = this.#calls[Math.floor((this.#calls.indexOf(call) - this.#size) / 2)];
      if (ahead === undefined && nowMs >= this.#pausedUntilMs) {
        call.untilMs = nowMs + IN_FLIGHT_MS_MAX;
        return true;
      }
      const dueMs = ahead === undefined ? this.#pausedUntilMs : Math.min(ahead.untilMs, call.untilMs);
      const waited = ahead === undefined ? pause(dueMs - nowMs, timers) : inTime(ahead.ended, dueMs - nowMs, timers);
      // After a timer, the clock may still show a slightly earlier time.
      if ((await waited) !== true) nowMs = dueMs;
    }
    return false;
  }

  #dropLost(nowMs: number): void {
    this.#calls = this.#calls.filter(({ untilMs }) => nowMs < untilMs);
  }
}

// Tracks the bytes that one request holds of the isolate's memory budget (common/memory-budget.ts), and limits how long
// a slow peer can make it hold them.
//
// A request reserves bytes before it reads them. If they do not fit, it waits, and reads nothing meanwhile. While it
// holds bytes, a timer renews its reservation and checks the progress of its peer. The timer ends with the request, so
// the reservation of a request that the runtime has dropped expires.
//
// A waiting request polls with a timer of its own. A queue could grant bytes to a request that no longer exists.

import { type Problem, problem } from "../../common/http/problem.ts";
import { type MemoryBudget, type MemoryReservation, SMALL_BYTES_MAX } from "../../common/memory-budget.ts";
import type { Timers } from "../shards/ports.ts";

/** Bytes that are read or written at once. A peer that has moved this many has made progress. */
export const CHUNK_BYTES = 64 * 1024;
/** How long a peer may go without progress. The shorter limit applies while another request needs the memory. */
export const STALL_MS_MAX = 30_000;
export const CONTENDED_STALL_MS_MAX = 3_000;
/** How long a request waits for memory. This outlasts a stalled peer and the reservation of a dropped request. */
export const WAIT_MS_MAX = 5_000;
export const HEARTBEAT_MS = 1_000;
export const RESERVATION_MS = 3 * HEARTBEAT_MS;
/** The first and the longest pause of a waiting request. */
const POLL_MS_MIN = 4;
const POLL_MS_MAX = 64;

export const NO_MEMORY: Problem = problem(
  "overloaded",
  "the edge has no memory for this request now; nothing was done",
);

/** `body`: the request's body and its parsed form. `reply`: values for the reply. `recording`: a body from the origin. */
export type Use = "body" | "reply" | "recording";

export interface MemoryDeps {
  readonly budget: MemoryBudget;
  readonly timers: Timers;
}

export interface MemoryTimeouts {
  readonly waitMs: number;
  readonly contendedStallMs: number;
}

const DEFAULT_TIMEOUTS: MemoryTimeouts = { waitMs: WAIT_MS_MAX, contendedStallMs: CONTENDED_STALL_MS_MAX };

export class RequestMemory {
  readonly #deps: MemoryDeps;
  readonly #reservation: MemoryReservation;
  readonly #timeouts: MemoryTimeouts;
  readonly #held: Record<Use, number> = { body: 0, reply: 0, recording: 0 };
  /** Whether the handler has returned its reply. */
  hasReply = false;
  #stopHeartbeat: (() => void) | undefined;
  /** Defined while the request waits for its peer. */
  #onStall: (() => void) | undefined;
  /** The time spent waiting for the peer, and the bytes that it has moved, since its last progress. */
  #stalledMs = 0;
  #movedBytes = 0;

  constructor(deps: MemoryDeps, caller: string, timeouts = DEFAULT_TIMEOUTS) {
    this.#deps = deps;
    this.#reservation = { caller, durationMs: RESERVATION_MS };
    this.#timeouts = timeouts;
  }

  /** The bytes that are reserved for this use. Absent: for all uses. */
  held(use?: Use): number {
    const { body, reply, recording } = this.#held;
    return use === undefined ? body + reply + recording : this.#held[use];
  }

  /** The bytes that the request may reserve for a reply of unknown size without delaying others. */
  get spareBytes(): number {
    return this.#deps.budget.spareBytes(this.#reservation);
  }

  /** Reserves more bytes if they fit now. */
  tryReserve(use: Use, bytes: number): boolean {
    // A request that already holds its body gets priority, and so does a small reply. Otherwise requests could fill the
    // share with their bodies, and all wait for the further memory that they need to finish.
    const hasPriority = this.#held.body > 0 || (use !== "body" && this.held() + bytes <= SMALL_BYTES_MAX);
    if (!this.#deps.budget.tryResize(this.#reservation, this.held() + bytes, hasPriority)) return false;
    this.#held[use] += bytes;
    this.#updateHeartbeat();
    return true;
  }

  /**
   * Reserves more bytes, and waits until they fit. Returns false if they do not fit in time, or if too many requests
   * wait.
   */
  async reserve(use: Use, bytes: number): Promise<boolean> {
    const { budget, timers } = this.#deps;
    let waitedMs = 0;
    for (let pauseMs = POLL_MS_MIN; !this.tryReserve(use, bytes); pauseMs = Math.min(2 * pauseMs, POLL_MS_MAX)) {
      if (waitedMs >= this.#timeouts.waitMs || !budget.tryWait(this.#reservation)) {
        budget.resize(this.#reservation, this.held());
        return false;
      }
      await new Promise<void>((resolve) => timers.after(pauseMs, resolve));
      waitedMs += pauseMs;
    }
    return true;
  }

  /** Replaces the reservation for this use by the bytes that the request really holds. 0 releases it. */
  settle(use: Use, bytes: number): void {
    if (this.#held[use] === bytes) return;
    this.#held[use] = bytes;
    this.#deps.budget.resize(this.#reservation, this.held());
    this.#updateHeartbeat();
  }

  /** Begins to wait for the peer to send or take bytes. `onStall` is called if the peer makes no progress in time. */
  awaitPeer(onStall: () => void): void {
    this.#onStall = onStall;
    this.#updateHeartbeat();
  }

  /** Ends the wait for the peer, which has sent or taken `bytes`. */
  peerMoved(bytes: number): void {
    this.#onStall = undefined;
    this.#movedBytes += bytes;
    if (this.#movedBytes >= CHUNK_BYTES) [this.#movedBytes, this.#stalledMs] = [0, 0];
    this.#updateHeartbeat();
  }

  #updateHeartbeat(): void {
    if (this.held() > 0 || this.#onStall !== undefined) {
      this.#stopHeartbeat ??= this.#deps.timers.after(HEARTBEAT_MS, () => this.#beat());
      return;
    }
    this.#stopHeartbeat?.();
    this.#stopHeartbeat = undefined;
  }

  /**
   * Renews the reservation, and checks whether the peer has stalled. It counts heartbeats instead of reading the clock,
   * so that a pause of the isolate is not blamed on the peer.
   */
  #beat(): void {
    const { budget } = this.#deps;
    this.#stopHeartbeat = undefined;
    // Renews the reservation even if it has expired during a pause of the isolate, because the bytes are still held.
    budget.resize(this.#reservation, this.held());
    const onStall = this.#onStall;
    if (onStall !== undefined) {
      this.#stalledMs += HEARTBEAT_MS;
      if (this.#stalledMs >= (budget.isContended(this.#reservation) ? this.#timeouts.contendedStallMs : STALL_MS_MAX)) {
        this.#onStall = undefined;
        onStall();
      }
    }
    this.#updateHeartbeat();
  }
}

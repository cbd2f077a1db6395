// Limits the calls to a member of the group that is late. A call cannot be cancelled, and the platform may allow an
// object only six open calls. Calls to one stalled member must not use up those that the other members need.
// Platform-free.
//
// Invariant: while two calls to a late peer are open, only a probe starts. Any other call waits for the peer's next
// answer, so a short delay loses no message. It fails once the peer has been silent for CALL_DEADLINE_MS.
//
// One call in each interval is sent as a probe. Otherwise, if the open calls at both ends of a link were lost and never
// ended, each end would wait for the other. The interval is short only if this replica cannot work without a late peer.
//
// When a late peer calls this replica, the open calls to it stop counting. The peer is running again, and those calls
// may be waiting at a stalled instance that the platform has replaced. This happens only once per silence, because the
// link may work in one direction only.

import type { ReplicaTimers } from "../../../common/time/port.ts";
import { ANSWER_DUE_MS_MIN } from "../../raft/config.ts";
import { RecentMinimum } from "../../raft/recent-minimum.ts";
import type { ReplicaTransport } from "../host/ports.ts";
import { CALL_DEADLINE_MS } from "./peer-calls.ts";

export const LATE_CALLS_MAX = 2;
/** The time between two probes. The longest reported stall, of 80 s, then adds only one call. */
export const PROBE_MS = 60_000;
/**
 * Replaces PROBE_MS while this replica needs its late peers. Two of these intervals and an election take less than five
 * seconds.
 */
export const URGENT_PROBE_MS = 1_500;
/** Maximum number of open urgent probes to one peer in one outage. They last for a minute and a half. */
export const URGENT_PROBES_MAX = 60;
/** With this many open and waiting calls to one peer, only probes start. Otherwise a frozen peer could fill the memory. */
export const OPEN_CALLS_MAX = 64;

class Peer {
  readonly #timers: ReplicaTimers;
  readonly #isNeeded: () => boolean;
  /**
   * The open calls that are newer than the newest answered call. Older calls do not count, because they may have been
   * lost although the peer is healthy.
   */
  #open: object[] = [];
  /** Since when the peer owes an answer. */
  #silentSinceMs = 0;
  #lastCallMs = 0;
  #urgentProbes = 0;
  /**
   * The open calls that stopped counting when the peer called this replica. The list is emptied when any call is
   * answered, or when a call outside the list fails.
   */
  #cleared: object[] = [];
  readonly #roundTripMs = new RecentMinimum();
  /** One function for each waiting call, in order of arrival. It starts the call, or fails it with `error`. */
  readonly #waiting: ((error?: unknown) => void)[] = [];

  constructor(timers: ReplicaTimers, isNeeded: () => boolean) {
    this.#timers = timers;
    this.#isNeeded = isNeeded;
  }

  call<T>(start: () => Promise<T>): Promise<T> {
    const nowMs = this.#timers.now();
    if (this.#open.length === 0) this.#silentSinceMs = nowMs;
    const isSilent = nowMs - this.#silentSinceMs >= CALL_DEADLINE_MS;
    if (isSilent && this.#waiting.length > 0) this.#release(new Error("the replica does not answer"));
    const isFull = this.#open.length + this.#waiting.length >= OPEN_CALLS_MAX;
    if (!isFull && !this.#isAtLimit(nowMs)) return this.#send(start, nowMs);
    if (this.#maybeProbe(nowMs)) return this.#send(start, nowMs);
    if (isFull || isSilent) return Promise.reject(new Error("the replica does not answer"));
    return new Promise((resolve, reject) => {
      this.#waiting.push((error) => (error === undefined ? resolve(this.call(start)) : reject(error)));
    });
  }

  #maybeProbe(nowMs: number): boolean {
    this.checkNeed();
    const isUrgent = this.#isNeeded() && this.#urgentProbes < URGENT_PROBES_MAX;
    // Uses the absolute difference, because the clock may have jumped back.
    const isDue = Math.abs(nowMs - this.#lastCallMs) >= (isUrgent ? URGENT_PROBE_MS : PROBE_MS);
    if (isDue && isUrgent) this.#urgentProbes++;
    return isDue;
  }

  /**
   * Resets the count of urgent probes once this peer is not needed, so that the next outage has all of them. The answer
   * that would reset the count may never come: an outage can end without this peer, and two followers never call each
   * other.
   */
  checkNeed(): void {
    if (this.#urgentProbes > 0 && !this.#isNeeded()) this.#urgentProbes = 0;
  }

  #send<T>(start: () => Promise<T>, nowMs: number): Promise<T> {
    this.#lastCallMs = nowMs;
    const open = {};
    const call = start();
    this.#open.push(open);
    call.then(
      () => {
        this.#cleared = [];
        this.#urgentProbes = 0;
        this.#silentSinceMs = this.#timers.now();
        this.#roundTripMs.note(this.#silentSinceMs - nowMs);
        this.#open.splice(0, this.#open.indexOf(open) + 1);
        this.#release();
      },
      () => {
        // A cleared call that fails removes only itself from the list. If it emptied the list, each such failure would
        // allow two new calls, and the number of open calls would keep doubling.
        this.#cleared = this.#cleared.includes(open) ? this.#cleared.filter((other) => other !== open) : [];
        this.#open = this.#open.filter((other) => other !== open);
        this.#urgentProbes = Math.min(this.#urgentProbes, this.#open.length + this.#cleared.length);
        this.#release(new Error("the connection to the replica broke"));
      },
    );
    return call;
  }

  calledUs(nowMs: number): void {
    if (this.#cleared.length > 0 || !this.#isAtLimit(nowMs)) return;
    this.#cleared = this.#open;
    this.#open = [];
    this.#release(new Error("the replica has left earlier calls unanswered"));
  }

  #isAtLimit(nowMs: number): boolean {
    const usualMs = Number.isFinite(this.#roundTripMs.value) ? this.#roundTripMs.value : 0;
    const dueMs = Math.min(usualMs + ANSWER_DUE_MS_MIN, CALL_DEADLINE_MS);
    return this.#open.length >= LATE_CALLS_MAX && nowMs - this.#silentSinceMs >= dueMs;
  }

  #release(error?: Error): void {
    for (const proceed of this.#waiting.splice(0)) proceed(error);
  }
}

export interface LimitedTransport extends ReplicaTransport {
  /** Records that a call from the member `from` has arrived. */
  calledBy(from: string): void;
}

/**
 * Wraps `transport` with the limit on calls to late peers. `isNeeded` returns whether this replica needs a late peer,
 * because the peers that answer are not enough for it to work.
 */
export function limitLateCalls(
  transport: ReplicaTransport,
  timers: ReplicaTimers,
  isNeeded: (peer: string) => boolean = () => false,
): LimitedTransport {
  const peers = new Map<string, Peer>();
  const call = <T>(to: string, start: () => Promise<T>): Promise<T> => {
    const peer = peers.get(to) ?? new Peer(timers, () => isNeeded(to));
    peers.set(to, peer);
    return peer.call(start);
  };
  return {
    send: (message) => call(message.to, () => transport.send(message)),
    sendSnapshotPart: (part) => call(part.to, () => transport.sendSnapshotPart(part)),
    ping: (to) => call(to, () => transport.ping(to)),
    calledBy(from) {
      peers.get(from)?.calledUs(timers.now());
      for (const peer of peers.values()) peer.checkNeed();
    },
  };
}

// Decides which calls of one step of a transaction a follower forwards to its leader. Platform-free.

import { inTime } from "../../../common/time/in-time.ts";
import type { ReplicaTimers } from "../../../common/time/port.ts";
import type { ReplicaView } from "../../../routing/topology/topology-view.ts";
import type { WriteReply } from "../../wire/protocol.ts";

/**
 * A step is forwarded after this many failed calls to the leader. One failure is not enough: if calls are only lost at
 * random, a route with two hops loses more of them.
 */
const FAILURES_BEFORE_DETOUR = 2;
/** How long later steps go through the same follower, before the direct route is tried again. */
const DETOUR_MS = 5_000;

/** The route to a leader through one of its followers. */
export interface Detour {
  readonly via: ReplicaView;
  /** Until this time, later steps take this route too. */
  untilMs: number;
}

export interface Heard {
  readonly from: ReplicaView;
  readonly detour: Detour | undefined;
  /** Undefined if the call has failed. */
  readonly reply: WriteReply | undefined;
}

export class StepRoutes {
  readonly #timers: ReplicaTimers;
  readonly #timeoutMs: number;
  /** By name: the route of the next call to that replica. */
  readonly #planned = new Map<string, Detour>();
  readonly #failed: ReplicaView[] = [];
  /** The names of the followers that have been asked to forward this step. */
  readonly #forwarders = new Set<string>();
  #hasCopy = false;
  #overloads = 0;

  /**
   * `known` is the leader that answered the last step, with the detour that the step took. This step begins with the
   * same detour. Otherwise, if only the leader's direct replies are lost, each direct `prepare` would lock the keys,
   * and its forwarded copy would get a conflict.
   */
  constructor(
    known: { name: string; detour: Detour | undefined } | undefined,
    timers: ReplicaTimers,
    timeoutMs: number,
  ) {
    this.#timers = timers;
    this.#timeoutMs = timeoutMs;
    if (known?.detour && timers.now() < known.detour.untilMs) this.#planned.set(known.name, known.detour);
  }

  /** Returns the detour for the next call to the replica, or undefined if the call goes directly. */
  next({ name }: ReplicaView): Detour | undefined {
    const detour = this.#planned.get(name);
    this.#planned.delete(name);
    if (detour !== undefined) this.#forwarders.add(detour.via.name);
    return detour;
  }

  /**
   * Turns a refusal that may be the follower's own into a failed call, because another route may still work. A follower
   * refuses if it is busy or has an older release. A second `overloaded` counts as the leader's.
   */
  filter(heard: Heard): Heard {
    const status = heard.detour && heard.reply?.status;
    const isFollowers = status === "unavailable" || (status === "overloaded" && this.#overloads++ === 0);
    return isFollowers ? { ...heard, reply: undefined } : heard;
  }

  /** `reply` is undefined if the call has failed. */
  note(from: ReplicaView, reply: WriteReply | undefined): void {
    if (reply === undefined) this.#failed.push(from);
    if (reply?.status !== "not_leader") return;
    const failures = this.#failed.filter((one) => one !== from && one.replica === reply.leader);
    const leader = failures[FAILURES_BEFORE_DETOUR - 1];
    if (leader !== undefined) this.#planned.set(leader.name, this.#through(from));
  }

  /**
   * Sends a copy of an unanswered call through a follower, and resolves with the first reply. If the original call
   * fails, waits one more timeout for the copy. A step has only one copy at a time, because the leader may only be
   * waiting for a lock.
   */
  hedge(first: Promise<Heard>, follower: ReplicaView, send: (detour: Detour) => Promise<Heard>): Promise<Heard> {
    if (this.#hasCopy || this.#forwarders.has(follower.name)) return first;
    this.#hasCopy = true;
    this.#forwarders.add(follower.name);
    const detour = this.#through(follower);
    const copy = send(detour);
    return Promise.race([
      first.then((heard) => {
        if (heard.reply === undefined) return inTime(copy, this.#timeoutMs, this.#timers, () => heard);
        // The direct call was answered, so later steps need no detour. A slow leader answers both calls, and if the
        // copy's reply came first, they would otherwise keep using the detour.
        detour.untilMs = this.#timers.now();
        return heard;
      }),
      copy.then((heard) => {
        this.#hasCopy = heard.reply !== undefined;
        return this.#hasCopy ? heard : first;
      }),
    ]);
  }

  #through(via: ReplicaView): Detour {
    return { via, untilMs: this.#timers.now() + DETOUR_MS };
  }
}

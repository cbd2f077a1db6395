// Decides which calls of one step of a transaction a follower forwards to its leader. Platform-free.

import { inTime } from "../../../common/time/in-time.ts";
import type { ReplicaTimers } from "../../../common/time/port.ts";
import type { ReplicaView } from "../../../routing/topology/topology-view.ts";
import type { WriteReply } from "../../wire/protocol.ts";

/** A step is forwarded after this many failed calls to the leader. If only some calls are lost, a second hop loses more. */
const FAILURES_BEFORE_DETOUR = 2;
/** How long later steps go through the same follower, before the direct route is tried again. */
const DETOUR_MS = 5_000;

/** The route to a leader through one of its followers. */
export interface Detour {
  readonly via: ReplicaView;
  /** Until this time, later steps take it too. */
  untilMs: number;
}

export interface Heard {
  readonly from: ReplicaView;
  readonly detour: Detour | undefined;
  /** Undefined: the call has failed. */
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
   * `known`: the leader that has answered the last step, and by which route. Race: if only its replies are lost, a direct
   * `prepare` locks the keys, and its forwarded copy is a conflict. So the next attempt must begin with the detour.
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

  /** The route of the next call. Undefined: it goes directly. */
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
   * Sends a copy of an unanswered call through a follower. Resolves with the first reply. If the call fails, its copy has
   * one more timeout. A step has one copy at a time, because the leader may only be waiting for a lock.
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
        // Race: a slow leader answers both calls, and the copy's reply arrives first. Later steps need no detour.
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

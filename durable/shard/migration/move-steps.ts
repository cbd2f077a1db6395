// The steps of one move, as its source takes them. Each is an entry in the source's own log or in the target's log.
// Platform-free.

import type { SlotMove } from "../../../routing/topology/topology.ts";
import type { Mutation, Outcome } from "../../store/command.ts";
import type { MoveMutation, MoveStep } from "../../store/slots/slot-mutation.ts";
import { slotBitmap } from "../../store/slots/slots.ts";
import type { StepReply, TargetStep } from "../../wire/protocol.ts";
import type { ReplicaContext } from "../replica-context.ts";
import type { WritePath } from "../writes/write-path.ts";
import type { MoveCalls } from "./move-calls.ts";

/** Longest time for one step, in the source's log or the target's. */
export const STEP_MS_MAX = 2_000;
/** How many times a step is sent to the target before the move starts again. */
const SENDS_MAX = 3;
/** Pause before a step is sent again. */
const RESEND_MS = 20;

/** A step has failed, or its result is unknown. The task ends, and is planned again from what the logs say. */
export class BrokenOff extends Error {}

/** The target has no room for the slot, and `message` says why. The move is tried again much later. */
export class NoCapacity extends BrokenOff {}

export type MoveOutcome = Extract<Outcome, { kind: "move" }>;

/** The steps of one move. They throw BrokenOff if a step fails or the leadership ends. */
export class Steps {
  readonly #context: ReplicaContext;
  readonly #writes: WritePath;
  readonly #calls: MoveCalls;
  readonly #move: SlotMove;
  readonly #isCurrent: () => boolean;
  /** When the writers of the frozen slot stop waiting. No step takes longer than that. Undefined: no writer waits. */
  frozenUntilMs: number | undefined;
  /** Whether writers wait for the steps. */
  isUrgent = false;

  constructor(context: ReplicaContext, writes: WritePath, calls: MoveCalls, move: SlotMove, isCurrent: () => boolean) {
    this.#context = context;
    this.#writes = writes;
    this.#calls = calls;
    this.#move = move;
    this.#isCurrent = isCurrent;
  }

  /**
   * Writes a step into this shard's own log. The step is queued before the promise is returned. The outcome may be a
   * refusal.
   */
  async own(step: MoveStep): Promise<MoveOutcome> {
    this.#check();
    const { ports } = this.#context;
    const mutations = withBootstrap(this.#context, [{ kind: "move", ...step }]);
    const results = await Promise.all(
      this.#writes.submit(mutations, ports.timers.now() + this.#stepMs, {
        step: this.isUrgent ? "urgent" : "bulk",
      }),
    );
    this.#check();
    const result = results.at(-1);
    if (result?.status !== "applied" || result.outcome.kind !== "move") throw new BrokenOff();
    this.#gotOn();
    return result.outcome;
  }

  async ownDone(step: MoveStep): Promise<MoveOutcome> {
    const outcome = await this.own(step);
    if (!outcome.isDone) throw new BrokenOff();
    return outcome;
  }

  /**
   * Has the target's leader write a step into its log. Sends the step up to SENDS_MAX times. Throws if the target
   * refuses it.
   */
  async targetDone(step: TargetStep): Promise<void> {
    for (let sent = 1; ; sent++) {
      const reply = await this.#ask(step);
      this.#check();
      if (reply?.status === "full") throw new NoCapacity(reply.reason);
      if (reply?.status === "ok") {
        if (reply.outcome.kind !== "move" || !reply.outcome.isDone) throw new BrokenOff();
        this.#gotOn();
        return;
      }
      if (sent >= SENDS_MAX) throw new BrokenOff();
      await this.pause(RESEND_MS);
    }
  }

  /** Has the target's leader write a step into its log. Sends the step once. The target may refuse it. */
  async target(mutation: MoveMutation): Promise<void> {
    const reply = await this.#ask({ mutation });
    this.#check();
    if (reply?.status !== "ok") throw new BrokenOff();
    this.#gotOn();
  }

  async pause(ms: number): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#context.ports.timers.after(ms, resolve);
    });
    this.#check();
  }

  get #stepMs(): number {
    const leftMs = (this.frozenUntilMs ?? Number.POSITIVE_INFINITY) - this.#context.ports.timers.now();
    return Math.max(0, Math.min(STEP_MS_MAX, leftMs));
  }

  #ask(step: TargetStep): Promise<StepReply | undefined> {
    this.#check();
    return this.#calls.ask(this.#move.to, step, this.isUrgent, this.#stepMs);
  }

  /**
   * Throws if the leadership has ended, which may happen during a step. The next leader continues from what the logs
   * say.
   */
  #check(): void {
    if (!this.#isStill()) throw new BrokenOff();
  }

  #isStill(): boolean {
    return this.#isCurrent() && this.#context.core.status.role === "leader";
  }

  /**
   * Progress keeps the group awake. Race: the group became quiescent while this step waited, for the leases of read
   * replicas or for a slow target. Without a wake-up, the finished move would not be reported.
   */
  #gotOn(): void {
    const { core, driver, ports } = this.#context;
    if (core.status.quiescent) driver.turn((nowMs) => core.wake(nowMs));
    else core.noteActivity("work", ports.timers.now());
  }
}

/**
 * Puts the list of the shard's slots before the first step in its log. The topology provides this list. Until a shard
 * takes part in a move, its log does not mention slots.
 */
export function withBootstrap(
  { options, ports, store }: ReplicaContext,
  mutations: readonly Mutation[],
): readonly Mutation[] {
  if (store.shardMetadata.slots.isBootstrapped) return mutations;
  const { slots } = ports.ownership.view.topology;
  const own = [...slots.keys()].filter((slot) => slots[slot] === options.shard);
  return [{ kind: "bootstrap_slots", slots: slotBitmap(own) }, ...mutations];
}

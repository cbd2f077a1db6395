// The steps of one move, as its source takes them. Each is an entry in the source's own log or in the target's log.
// Platform-free.

import { pause } from "../../../common/time/in-time.ts";
import type { SlotMove } from "../../../routing/topology/topology.ts";
import type { Outcome } from "../../store/command.ts";
import type { MoveStep } from "../../store/commands/slot-mutation.ts";
import type { StepReply, TargetStep } from "../../wire/move-protocol.ts";
import type { CommitPipeline } from "../commit/commit-pipeline.ts";
import type { Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";
import type { MoveCalls } from "./move-calls.ts";

/**
 * Longest time for one step, in the source's log or the target's. It doubles when a step is sent again, because calls
 * wait for seconds in the queue of an overloaded target.
 */
export const STEP_MS_MAX = 2_000;
/** How many times a step is sent to the target before the move starts again. */
const SENDS_MAX = 3;
/** Pause before a step is sent again. */
const RESEND_MS = 20;

/** A step has failed, or its result is unknown. The task ends, and is planned again from what the logs say. */
export class MoveInterrupted extends Error {}

/**
 * The target has not taken a step that was sent SENDS_MAX times. Not thrown during a freeze, which shortens the wait.
 */
export class TargetSilent extends MoveInterrupted {}

/** The target has no capacity for the slot, and `message` says why. The move is cancelled. */
export class NoCapacity extends MoveInterrupted {}

export type MoveOutcome = Extract<Outcome, { kind: "move" }>;

interface StepsDeps extends Ports<"timers">, Services<"core" | "driver" | "guard"> {
  readonly commits: Pick<CommitPipeline, "submit">;
}

/** The steps of one move. They throw MoveInterrupted if a step fails or the leadership ends. */
export class Steps {
  readonly #deps: StepsDeps;
  readonly #calls: MoveCalls;
  readonly #move: SlotMove;
  readonly #isCurrent: () => boolean;
  /** When the writers of the frozen slot stop waiting. No step runs beyond this time. Undefined if no writer waits. */
  frozenUntilMs: number | undefined;
  /** Whether writers wait for the steps. */
  isUrgent = false;
  /** How long the target took for the last step that it has answered. */
  answerMs = 0;
  /** How long this shard took to commit the last step in its own log. */
  commitMs = 0;

  constructor(deps: StepsDeps, calls: MoveCalls, move: SlotMove, isCurrent: () => boolean) {
    this.#deps = deps;
    this.#calls = calls;
    this.#move = move;
    this.#isCurrent = isCurrent;
  }

  /**
   * Writes a step into this shard's own log. The step is queued before the promise is returned. The outcome may be a
   * refusal.
   */
  async own(step: MoveStep): Promise<MoveOutcome> {
    this.check();
    const { ports } = this.#deps;
    const mutations = this.#deps.guard.withBootstrap([{ kind: "move", ...step }]);
    const lane = { step: this.isUrgent ? "urgent" : "bulk" } as const;
    const sentAt = ports.timers.now();
    const results = await Promise.all(this.#deps.commits.submit(mutations, sentAt + this.#within(STEP_MS_MAX), lane));
    this.check();
    const result = results.at(-1);
    if (result?.status !== "applied" || result.outcome.kind !== "move") throw new MoveInterrupted();
    this.commitMs = ports.timers.now() - sentAt;
    this.noteProgress();
    return result.outcome;
  }

  async ownDone(step: MoveStep): Promise<MoveOutcome> {
    const outcome = await this.own(step);
    if (!outcome.isDone) throw new MoveInterrupted();
    return outcome;
  }

  /**
   * Has the target's leader write a step into its log. Sends the step up to SENDS_MAX times. Throws if the target
   * refuses it.
   */
  async targetDone(step: TargetStep): Promise<void> {
    for (let sent = 1; ; sent++) {
      const sentAt = this.#deps.ports.timers.now();
      const reply = await this.#ask(step, STEP_MS_MAX * 2 ** (sent - 1));
      this.check();
      if (reply?.status === "full") throw new NoCapacity(reply.reason);
      if (reply?.status === "ok") {
        if (reply.outcome.kind !== "move" || !reply.outcome.isDone) throw new MoveInterrupted();
        this.answerMs = this.#deps.ports.timers.now() - sentAt;
        this.noteProgress();
        return;
      }
      if (sent >= SENDS_MAX) throw this.frozenUntilMs === undefined ? new TargetSilent() : new MoveInterrupted();
      await this.pause(RESEND_MS);
    }
  }

  async pause(ms: number): Promise<void> {
    await pause(ms, this.#deps.ports.timers);
    this.check();
  }

  /** Shortens `ms` to the rest of the freeze. */
  #within(ms: number): number {
    const leftMs = (this.frozenUntilMs ?? Number.POSITIVE_INFINITY) - this.#deps.ports.timers.now();
    return Math.max(0, Math.min(ms, leftMs));
  }

  #ask(step: TargetStep, ms: number): Promise<StepReply | undefined> {
    this.check();
    // During a freeze, the first call may take all the remaining time. A second call after a timeout would not fit.
    const waitMs = this.#within(this.frozenUntilMs === undefined ? ms : Number.POSITIVE_INFINITY);
    return this.#calls.ask(this.#move.to, step, this.isUrgent, waitMs);
  }

  /**
   * Throws if the leadership has ended, which may happen during a step. The next leader continues from what the logs
   * say.
   */
  check(): void {
    if (!this.#isCurrent() || this.#deps.core.status.role !== "leader") throw new MoveInterrupted();
  }

  /**
   * Keeps the group awake, or wakes it if it became quiescent while a step waited for a slow target. A quiescent leader
   * would not report the finished move.
   */
  noteProgress(): void {
    const { core, driver, ports } = this.#deps;
    if (core.status.quiescent) driver.turn((nowMs) => core.wake(nowMs));
    else core.noteActivity(ports.timers.now());
  }
}

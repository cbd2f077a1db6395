// Calls from the source of moves to their targets. Steps of several slots for the same target share a call. Steps that
// come during a call wait for the next one. Steps of a frozen slot have calls of their own, so they never wait for the
// rows of another slot. Platform-free.

import { inTime, pause } from "../../../common/time/in-time.ts";
import { LatencyEstimator } from "../../../common/time/latency-estimator.ts";
import type { ReplicaView } from "../../../routing/topology/topology-view.ts";
import {
  MORE_STEPS_MAX,
  type MoveReply,
  type MoveRequest,
  type StepReply,
  type TargetStep,
} from "../../wire/move-protocol.ts";
import { laterTerm, PROTOCOL_VERSION } from "../../wire/protocol.ts";
import type { MovePort } from "../host/ports.ts";
import type { Ports } from "../host/replica-options.ts";
import { shareOfCall } from "./call-size.ts";

/**
 * How long a replica of the target may take to answer a step for which writers wait. After that, the next replica is
 * called as well. The time is longer if the target usually takes longer.
 */
export const TIMEOUT_MS = 250;
/** Pause before a call to a busy target is repeated. It doubles, because many sources may share one target. */
const BUSY_PAUSE_MS = { min: 100, max: 1_000 };
/** A call counts as unanswered once its target has been busy for this long. */
export const BUSY_MS_MAX = 30_000;

type CallSteps = Pick<MoveRequest, keyof TargetStep | "more">;

interface QueuedStep {
  readonly step: TargetStep;
  readonly share: number;
  /** How long a call that begins at `nowMs` may take. */
  leftMs(nowMs: number): number;
  settle(reply: StepReply | undefined): void;
}

/** The queue of steps for one target. Urgent steps and other steps have separate lanes. */
interface Lane {
  readonly to: number;
  /** Whether writers wait for these steps. If so, the next replica is called while a slow one has not answered. */
  readonly isUrgent: boolean;
  waiting: QueuedStep[];
  isCalling: boolean;
}

type MoveCallsDeps = Ports<"ownership" | "restart" | "timers">;

/** Sends the steps of all moves during one leadership. The next leadership uses a new object. */
export class MoveCalls {
  readonly #deps: MoveCallsDeps;
  readonly #port: MovePort;
  readonly #isCurrent: () => boolean;
  readonly #lanes = new Map<string, Lane>();
  /** By shard: number of the replica to ask first. That is its leader, or the replica after one that has not answered. */
  readonly #first = new Map<number, number>();
  /** By shard: how long its replicas take to answer. */
  readonly #answers = new Map<number, LatencyEstimator>();

  constructor(deps: MoveCallsDeps, port: MovePort, isCurrent: () => boolean) {
    this.#deps = deps;
    this.#port = port;
    this.#isCurrent = isCurrent;
  }

  /**
   * Sends a step to a shard and returns the reply. Returns undefined if none of the shard's replicas leads, or none has
   * answered within `ms`. The step may arrive twice. For a step that is not urgent, `ms` starts only when its call
   * does. Waiting behind other rows is not a failure, and sending the step again would only lengthen the queue.
   */
  ask(to: number, step: TargetStep, isUrgent: boolean, ms: number): Promise<StepReply | undefined> {
    const { ports } = this.#deps;
    const lane = this.#lane(to, isUrgent);
    const share = shareOfCall(step);
    const untilMs = ports.timers.now() + ms;
    const leftMs = (nowMs: number) => (isUrgent ? untilMs - nowMs : ms);
    const reply = new Promise<StepReply | undefined>((settle) => lane.waiting.push({ step, share, leftMs, settle }));
    if (!lane.isCalling) {
      lane.isCalling = true;
      // Makes the call a moment later, so that steps submitted together share it. Rows wait for a timer, because
      // the slots of a group are read one after the other.
      (isUrgent ? Promise.resolve() : pause(0, ports.timers)).then(() => this.#run(lane)).catch(ports.restart);
    }
    return isUrgent ? inTime(reply, ms, ports.timers) : reply;
  }

  #lane(to: number, isUrgent: boolean): Lane {
    const name = `${to} ${isUrgent}`;
    const known = this.#lanes.get(name);
    if (known !== undefined) return known;
    const lane: Lane = { to, isUrgent, waiting: [], isCalling: false };
    this.#lanes.set(name, lane);
    return lane;
  }

  async #run(lane: Lane): Promise<void> {
    while (lane.waiting.length > 0 && this.#isCurrent()) {
      const nowMs = this.#deps.ports.timers.now();
      // Steps whose callers have given up must not reach the target.
      lane.waiting = lane.waiting.filter(({ leftMs }) => leftMs(nowMs) > 0);
      const asked = takeFrom(lane);
      const [first, ...more] = asked;
      if (first === undefined) break;
      const ms = Math.max(...asked.map(({ leftMs }) => leftMs(nowMs)));
      const steps = more.length === 0 ? first.step : { ...first.step, more: more.map(({ step }) => step) };
      const reply = await this.#callWhileBusy(lane, steps, ms);
      for (const [at, { settle }] of asked.entries()) settle(reply?.status === "each" ? reply.replies[at] : reply);
      // After an unanswered call, fails the waiting steps too. Otherwise a silent target would cost one timeout for
      // each of their calls.
      if (reply === undefined && !lane.isUrgent) break;
    }
    for (const { settle } of lane.waiting.splice(0)) settle(undefined);
    lane.isCalling = false;
  }

  async #callWhileBusy(lane: Lane, steps: CallSteps, ms: number) {
    const { timers } = this.#deps.ports;
    const endMs = timers.now() + BUSY_MS_MAX;
    for (let pauseMs = BUSY_PAUSE_MS.min; this.#isCurrent() && timers.now() < endMs; pauseMs *= 2) {
      const reply = await this.#call(lane, steps, ms);
      if (reply?.status !== "busy") return reply;
      await pause(Math.min(pauseMs, BUSY_PAUSE_MS.max), timers);
    }
    return undefined;
  }

  /**
   * Calls the target's replicas one after the other, the last known leader first. If writers wait, the next replica is
   * called even before a slow one has answered, because the slow one may be dead.
   */
  #call({ to, isUrgent }: Lane, steps: CallSteps, ms: number): Promise<MoveReply | undefined> {
    const { ownership, timers } = this.#deps.ports;
    const replicas = ownership.view.shard(to)?.replicas ?? [];
    const known = this.#first.get(to);
    const answers = this.#answers.get(to) ?? new LatencyEstimator(TIMEOUT_MS, 0);
    this.#answers.set(to, answers);
    const left = [...replicas].sort((one, other) => Number(other.replica === known) - Number(one.replica === known));
    const endMs = timers.now() + ms;
    return new Promise((resolve, reject) => {
      let open = 0;
      let cancelTimeout = (): void => undefined;
      let isOver = false;
      let suspectedTerm: number | undefined;
      const end = (reply: MoveReply | undefined): void => {
        isOver = true;
        cancelTimeout();
        resolve(reply);
      };
      const askNext = (): void => {
        cancelTimeout();
        const replica = left.shift();
        if (replica === undefined) return;
        open += 1;
        const askedMs = timers.now();
        const leftMs = Math.max(0, endMs - askedMs);
        if (isUrgent) cancelTimeout = timers.after(answers.timeoutMs(askedMs), askNext);
        const request = { ...this.#headerFor(replica), ...steps, isUrgent, suspectedTerm, deadlineMs: leftMs };
        inTime(this.#port.send(replica, request), leftMs, timers).then((reply) => {
          open -= 1;
          if (reply?.status === "ok" || reply?.status === "each") answers.onReply(timers.now() - askedMs, timers.now());
          if (!isOver) heard(replica, reply);
        }, reject);
      };
      const heard = (replica: ReplicaView, reply: MoveReply | undefined): void => {
        const leads = reply?.status === "ok" || reply?.status === "each" || reply?.status === "busy";
        if (leads) this.#first.set(to, replica.replica);
        // The next call begins with another replica. Otherwise a replica that hangs would use up the time of every
        // call.
        else if (reply === undefined && left[0] !== undefined) this.#first.set(to, left[0].replica);
        suspectedTerm = laterTerm(suspectedTerm, reply);
        const isAnswer = leads || reply?.status === "overloaded" || reply?.status === "full";
        const leader = reply !== undefined && "leader" in reply ? reply.leader : undefined;
        const at = left.findIndex((other) => other.replica === leader);
        if (at > 0) left.unshift(...left.splice(at, 1));
        if (isAnswer) end(reply);
        else if (!this.#isCurrent() || left.length + open === 0) end(undefined);
        else askNext();
      };
      if (left.length === 0) end(undefined);
      else askNext();
    });
  }

  #headerFor(replica: ReplicaView): Pick<MoveRequest, "v" | "to" | "epoch"> {
    return { v: PROTOCOL_VERSION, to: replica.name, epoch: this.#deps.ports.ownership.epoch };
  }
}

function takeFrom(lane: Lane): readonly QueuedStep[] {
  let [share, count] = [0, 0];
  for (const asked of lane.waiting) {
    share += asked.share;
    if (count > 0 && (share > 1 || count > MORE_STEPS_MAX)) break;
    count++;
  }
  return lane.waiting.splice(0, count);
}

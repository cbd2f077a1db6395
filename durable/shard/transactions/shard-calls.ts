// Sends steps of transactions to the leader of the shard that owns a slot. A step may arrive twice. Platform-free.
// If calls do not reach a leader that its followers still name, one of those followers forwards the step.

import { inTime, pause } from "../../../common/time/in-time.ts";
import type { ReplicaView } from "../../../routing/topology/topology-view.ts";
import { laterTerm, type MovedSlot, PROTOCOL_VERSION, type WriteReply } from "../../wire/protocol.ts";
import { type StepRequest, slotOfStep } from "../../wire/transaction-step.ts";
import type { Options, Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";
import { type Detour, type Heard, StepRoutes } from "./step-routes.ts";

/** Longest time for one step. It may have to wait for an abandoned intent. */
export const STEP_MS_MAX = 2_500;
/** The shortest wait for an answer. It is longer than a pause for garbage collection, and than the start of an object. */
const ANSWER_MS_MIN = 250;
/** Pause before the next call, if no replica has named a leader that answers. */
export const RESEND_MS = 20;
/** Maximum number of calls for one step. */
const CALLS_MAX = 12;

/**
 * A final reply, which any other replica of the shard would give too. `unavailable` means that most replicas have lost
 * their storage.
 */
export type StepAnswer = Extract<WriteReply, { status: "ok" | "overloaded" | "full" | "invalid" | "unavailable" }>;

type Asked = Pick<StepRequest, "step" | "mayWait" | "voteBytesMax" | "urgency" | "hints">;

interface Leader {
  readonly name: string;
  readonly term: number | undefined;
  readonly detour: Detour | undefined;
}

export type ShardCallsDeps = Options<"shard"> &
  Ports<"ownership" | "shards" | "timers" | "topologySuspected"> &
  Services<"core" | "driver" | "guard">;

export class ShardCalls {
  readonly #deps: ShardCallsDeps;
  /** By shard: the replica that led when it last answered, and its term if the answer had one. */
  readonly #leaders = new Map<number, Leader>();
  /** By slot: where its former owner says that it went. The topology records a move some time later. */
  readonly #moved = new Map<number, MovedSlot>();

  constructor(deps: ShardCallsDeps) {
    this.#deps = deps;
  }

  /** The shard that owns the slot, as far as this replica knows. */
  ownerOf(slot: number): number {
    const { options, ports } = this.#deps;
    if (this.#deps.guard.ownerRefusal(slot) === undefined) return options.shard;
    const { view } = ports.ownership;
    let newest = { shard: view.ownerOf(slot).shard, epoch: view.movedAt(slot) };
    for (const moved of [this.#deps.guard.movedSlot(slot), this.#moved.get(slot)]) {
      if (moved !== undefined && moved.epoch > newest.epoch) newest = moved;
    }
    return newest.shard;
  }

  /**
   * Sends a `finish` or `abort` step to the current owner of its slot. Returns the outcome, or undefined if the step is
   * not known to be logged.
   */
  async tell(step: StepRequest["step"]): Promise<Extract<StepAnswer, { status: "ok" }>["outcome"] | undefined> {
    const untilMs = this.#deps.ports.timers.now() + STEP_MS_MAX;
    const slot = slotOfStep(step);
    const asked = new Set<number>();
    for (let shard = this.ownerOf(slot); !asked.has(shard); shard = this.ownerOf(slot)) {
      asked.add(shard);
      const answer = await this.ask(shard, { step }, untilMs);
      if (answer?.status === "ok") return answer.outcome;
    }
    return undefined;
  }

  /**
   * Sends a step to a shard. While a replica is silent, the next one is asked as well, and checks on the silent one.
   * Returns undefined if no leader has answered by `untilMs`, or if the shard does not own the slots.
   */
  async ask(shard: number, asked: Asked, untilMs: number): Promise<StepAnswer | undefined> {
    const { core, ports } = this.#deps;
    const { ownership, timers } = ports;
    const timeoutMs = ANSWER_MS_MIN + 2 * core.status.config.roundTripMsMax;
    // A replica is in `idle` or in `open`. The first idle one is asked next.
    const idle = [...ownership.placed(shard)];
    const open = new Map<ReplicaView, Promise<Heard>>();
    const replicas = idle.length;
    const lost = new Map<ReplicaView, StepAnswer>();
    const known = this.#leaders.get(shard);
    moveToFront(idle, ({ name }) => name === known?.name);
    // Tells the replicas to suspect the known leader. That leader is asked first, so a call reaches a follower only
    // after the leader was tried in vain.
    let suspectedTerm = known?.term;
    const routes = new StepRoutes(known, timers, timeoutMs);
    const send = async (to: ReplicaView, detour?: Detour) =>
      routes.filter(await this.#call(to, { ...asked, suspectedTerm }, untilMs, detour));
    for (let calls = 0; calls < CALLS_MAX && timers.now() < untilMs && lost.size < replicas; calls++) {
      const to = idle.shift();
      if (to !== undefined) open.set(to, send(to, routes.next(to)));
      const listen = () => inTime(Promise.race(open.values()), Math.min(timeoutMs, untilMs - timers.now()), timers);
      let heard = await listen();
      // Keeps waiting while followers name a silent replica as their leader, because it may only be waiting for a lock.
      while (heard !== undefined && open.size > 1 && namesOneOf(heard, open.keys())) {
        suspectedTerm = laterTerm(suspectedTerm, heard.reply);
        open.delete(heard.from);
        idle.push(heard.from);
        for (const [leader, first] of open) {
          const sendCopy = (detour: Detour) => send(leader, detour);
          if (namesOneOf(heard, [leader])) open.set(leader, routes.hedge(first, heard.from, sendCopy));
        }
        heard = await listen();
      }
      if (heard === undefined) continue;
      const { from, reply, detour } = heard;
      routes.note(from, reply);
      open.delete(from);
      suspectedTerm = laterTerm(suspectedTerm, reply);
      if (reply?.status === "unavailable" && reply.isLost) lost.set(from, reply);
      if (reply?.status === "wrong_owner") {
        if (this.#maybeLearn(reply)) return undefined;
      } else if (reply !== undefined && "term" in reply) moveToFront(idle, ({ replica }) => replica === reply.leader);
      else if (reply !== undefined) {
        this.#leaders.set(shard, {
          name: from.name,
          term: reply.status === "ok" ? reply.from.term : undefined,
          detour,
        });
        return reply;
      }
      idle.push(from);
      if (calls > 1) await pause(Math.min(RESEND_MS * calls, untilMs - timers.now()), timers);
    }
    this.#leaders.delete(shard);
    ports.topologySuspected?.();
    // Reports that a majority has lost its storage only now, after the other replicas have had all their time. While
    // the voters change, a minority may still serve, or know a newer topology.
    return lost.size > replicas / 2 ? [...lost.values()][0] : undefined;
  }

  async #call(
    to: ReplicaView,
    asked: Asked & Pick<StepRequest, "suspectedTerm">,
    untilMs: number,
    detour: Detour | undefined,
  ): Promise<Heard> {
    const { driver, ports } = this.#deps;
    const header = { v: PROTOCOL_VERSION, to: to.name, epoch: ports.ownership.epoch };
    driver.callsSent++;
    const sent = ports.shards?.send(to, { ...header, ...asked, deadlineMs: untilMs - ports.timers.now() }, detour?.via);
    return { from: to, detour, reply: await sent?.catch(() => undefined) };
  }

  /** Learns from a `wrong_owner` reply. Returns whether it contained a newer topology or a slot move. */
  #maybeLearn({ topology, moved = [] }: Extract<WriteReply, { status: "wrong_owner" }>): boolean {
    const { ownership, shards } = this.#deps.ports;
    const isNewer = topology.epoch > ownership.epoch;
    if (isNewer) shards?.learned(topology);
    for (const one of moved) if (one.epoch > (this.#moved.get(one.slot)?.epoch ?? 0)) this.#moved.set(one.slot, one);
    return isNewer || moved.length > 0;
  }
}

/** Whether the reply names another one of these replicas as the leader. */
function namesOneOf({ from, reply }: Heard, replicas: Iterable<ReplicaView>): boolean {
  return reply?.status === "not_leader" && [...replicas].some((one) => one !== from && one.replica === reply.leader);
}

function moveToFront<T>(list: T[], matches: (one: T) => boolean): void {
  const at = list.findIndex(matches);
  if (at > 0) list.unshift(...list.splice(at, 1));
}

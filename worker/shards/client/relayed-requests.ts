// Sends the reads and fills of a crowded key to a relay of the isolate's region (../README.md#relays). Platform-free.
//
//   the key is crowded ─▶ a relay ─▶ the shard's answer, or its refusal ───────▶ the result
//                                 ─▶ it throws, declines or lacks the request ─▶ the shard, with the rest of the deadline
//                                 ─▶ it has the request, but is slow ──────────▶ a second relay, and the first answer counts
//
// Invariant: slowness alone sends no request to the shard. All isolates would then join the queue that has caused it.

import { isSystemKey } from "../../../common/keys/keyspace.ts";
import { inTime } from "../../../common/time/in-time.ts";
import type { FillOk } from "../../../durable/wire/protocol.ts";
import type { CallContext } from "../call/call-plan.ts";
import type { ClientRead, FillOptions, FinalRefusal, ReadResult } from "../operations.ts";
import {
  FILL_FIELDS,
  picked,
  READ_FIELDS,
  RELAY_VERSION,
  RELAYS,
  type RelayedOperation,
  type RelayedResult,
  type RelayPort,
  type RelayReply,
} from "../relay-protocol.ts";
import { TIMED_OUT } from "../shard-answers.ts";
import type { TopologyHolder } from "../topology-holder.ts";
import type { ShardRequests } from "./shard-requests.ts";

/**
 * After this silence, the edge asks the relay whether it has the request. A request may wait for the relay's call in flight
 * and then for its own, which takes this long between the most distant regions.
 */
export const SILENCE_MS = 500;
/** While a fill waits for a load, the edge asks only after this silence, or `WAIT_MARGIN_MS` after the end of the wait. */
const WAITING_SILENCE_MS = 1_000;
const WAIT_MARGIN_MS = 250;
/** A relay that does not answer that question in this time hangs. The direct call still ends before a cache falls back. */
export const PROBE_MS = 400;
/** After this time beyond its wait, a request also goes to a second relay. The first may be unable to reach the shard. */
export const SLOW_MS = 750;

/** How long an isolate keeps its relay. Otherwise a few isolates that share one would stay there after the crowd has left. */
export const CHOICE_MS = 60_000;

/**
 * A relay answers `free` if its call was too slow to ask for the lease. A fill that does not wait must not end with that, so
 * it asks again, and after this many such answers it calls the shard.
 */
const FREE_ANSWERS_MAX = 2;

interface RelayedRequestsDeps {
  readonly direct: ShardRequests;
  readonly relays: RelayPort;
  readonly topology: TopologyHolder;
  readonly context: Pick<
    CallContext,
    "timers" | "now" | "random" | "times" | "counts" | "crowded" | "maybeInstall" | "background"
  >;
}

/** The time that is left of a request, in milliseconds. */
interface TimeLeft {
  readonly waitMs: number;
  /** Counts from the end of the wait. */
  readonly deadlineMs: number;
}

/** What a request gets from a relay. Undefined: the edge must call the shard. */
type Answer = Promise<RelayedResult | undefined>;

export class RelayedRequests implements Pick<ShardRequests, "read" | "fill" | "batch"> {
  readonly #deps: RelayedRequestsDeps;
  /** The relay that this isolate uses. */
  #choice = { relay: 0, chosenMs: Number.NEGATIVE_INFINITY };
  #requests = 0;

  constructor(deps: RelayedRequestsDeps) {
    this.#deps = deps;
  }

  batch(...args: Parameters<ShardRequests["batch"]>): ReturnType<ShardRequests["batch"]> {
    return this.#deps.direct.batch(...args);
  }

  async read(given: ClientRead): Promise<ReadResult> {
    const { context, direct, relays } = this.#deps;
    // The probe of a shard's circuit reads a system key, and a relay's failure must not pass for that of the shard.
    if (isSystemKey(given.key)) return direct.read(given);
    const read = { ...given, isolate: relays.isolate() };
    if (!context.crowded.has(read.key, context.now())) return direct.read(read);
    const timeLeft = this.#countDown(0);
    const result = await this.#ask(() => ({ read: picked(read, READ_FIELDS) }), timeLeft);
    return result ?? direct.withDeadline(timeLeft().deadlineMs).read(read);
  }

  fill(given: FillOptions, expectsMiss: boolean): Promise<FillOk | FinalRefusal> {
    const { context, direct, relays } = this.#deps;
    const fill = { ...given, isolate: relays.isolate() };
    if (fill.isEarly || !context.crowded.has(fill.key, context.now())) return direct.fill(fill, expectsMiss);
    // Race: two relays have the fill, and the one whose answer comes second has got the lease.
    const releaseIfUnused = async (answer: Promise<FillOk | FinalRefusal | undefined>) => {
      const late = await answer;
      if (late?.status === "ok" && late.fill?.state === "granted")
        await direct.releaseIfUnused(fill, late.fill.token, result);
    };
    const result = this.#relayFill(fill, (answers) => {
      const released = Promise.all(answers.map(releaseIfUnused));
      context.background?.(released);
    });
    return result;
  }

  async #relayFill(fill: FillOptions, onSecond: (answers: readonly Answer[]) => void): Promise<FillOk | FinalRefusal> {
    const timeLeft = this.#countDown(fill.waitMs);
    const operationOf = ({ waitMs }: TimeLeft) => ({ fill: { ...picked(fill, FILL_FIELDS), waitMs } });
    for (let tries = 0; tries < FREE_ANSWERS_MAX; tries++) {
      const result: FillOk | FinalRefusal | undefined = await this.#ask(operationOf, timeLeft, onSecond);
      if (result === undefined) break;
      if (fill.waitMs > 0 || result.status !== "ok" || result.fill?.state !== "free") return result;
    }
    // Race: the relay has got the lease, and its reply is lost. The leader grants it again, because the holder is the same.
    const { waitMs, deadlineMs } = timeLeft();
    return this.#deps.direct.withDeadline(deadlineMs).fill({ ...fill, waitMs }, true);
  }

  #countDown(waitMs: number): () => TimeLeft {
    const { now, times } = this.#deps.context;
    const startedMs = now();
    return () => {
      const passedMs = Math.max(0, Math.floor(now() - startedMs));
      const lateMs = Math.max(0, passedMs - waitMs);
      return { waitMs: Math.max(0, waitMs - passedMs), deadlineMs: Math.max(0, times.deadlineMs - lateMs) };
    };
  }

  /** Asks this isolate's relay, and a second one if that is slow. `onSecond` then gets the answers of both. */
  async #ask(
    operationOf: (left: TimeLeft) => RelayedOperation,
    timeLeft: () => TimeLeft,
    onSecond?: (answers: readonly Answer[]) => void,
  ): Answer {
    const [relay, left] = [this.#choose(), timeLeft()];
    const first = this.#askOne(relay, operationOf(left), left);
    const prompt = await inTime(first, left.waitMs + SLOW_MS, this.#deps.context.timers, () => "slow" as const);
    if (prompt !== "slow") return prompt;
    // The timer counts too, because the clock may be set back.
    const rest = { waitMs: 0, deadlineMs: Math.min(timeLeft().deadlineMs, left.deadlineMs - SLOW_MS) };
    const second = this.#askOne(this.#replace(relay), operationOf(rest), rest);
    onSecond?.([first, second]);
    // Race: one relay's call is shed, and that of the other gets the lease. So a refusal waits for the other answer.
    const orOther = async (refusal: RelayedResult | undefined, other: Answer) => (await other) ?? refusal;
    return Promise.race([
      // If the first relay hangs, the second may hang too, so the edge does not wait for it then.
      first.then((result) => (result === undefined || result.status === "ok" ? result : orOther(result, second))),
      second.then((result) => (result?.status === "ok" ? result : orOther(result, first))),
    ]);
  }

  async #askOne(relay: number, operation: RelayedOperation, left: TimeLeft): Answer {
    const { context, topology } = this.#deps;
    const { slot, key } = operation.read ?? operation.fill;
    const reply = await this.#send(relay, operation, left);
    if (reply.isCrowded) context.crowded.note(key, context.now());
    if (reply.topology !== undefined) context.maybeInstall(reply.topology);
    if (reply.moved !== undefined) topology.maybeMove([reply.moved]);
    const { result } = reply;
    // Race: only the edge knows that the slot has moved, and a lagging follower of its former owner has answered. The near
    // cache would take that answer for one that includes the isolate's own writes.
    const isMisrouted = result?.status === "ok" && result.from.shard !== topology.view.ownerOf(slot).shard;
    if (result !== undefined && !isMisrouted) return result;
    this.#replace(relay);
    return undefined;
  }

  /** Waits for the reply for as long as the relay has the request. A relay that fails counts as one that declines. */
  async #send(relay: number, operation: RelayedOperation, left: TimeLeft): Promise<RelayReply> {
    const { context, relays, topology } = this.#deps;
    const { counts, now, timers } = context;
    const [isolate, sentMs, deadlineMs] = [relays.isolate(), now(), left.waitMs + left.deadlineMs];
    // The isolate has a client for each home and each set of settings, so a count alone would not be unique.
    const id = `${isolate} ${sentMs} ${this.#requests++}`;
    const header = { v: RELAY_VERSION, id, isolate, epoch: topology.view.epoch, sentMs, deadlineMs };
    const asked = relays.ask(relay, { ...header, ...operation, hitCounts: counts.unreported.take() }).catch(() => ({}));
    for (let passedMs = 0; passedMs < deadlineMs; ) {
      const dueMs = Math.min(WAITING_SILENCE_MS, Math.max(SILENCE_MS, left.waitMs + WAIT_MARGIN_MS - passedMs));
      const silenceMs = Math.min(dueMs, deadlineMs - passedMs);
      const reply = await inTime(asked, silenceMs, timers);
      if (reply !== undefined) return reply;
      // The timers count too, because the clock may be set back.
      passedMs += silenceMs;
      if (passedMs >= deadlineMs) break;
      const probeMs = Math.min(PROBE_MS, deadlineMs - passedMs);
      // Race: the relay has just answered, and its "no" overtakes that reply.
      const probe = relays.has(relay, id).then<true | RelayReply>((hasRequest) => hasRequest || asked);
      const probed = await inTime(Promise.race([asked, probe]), probeMs, timers);
      if (probed !== true) return probed ?? {};
      passedMs = Math.max(passedMs, now() - sentMs);
    }
    return { result: TIMED_OUT };
  }

  /** Returns the isolate's relay. */
  #choose(): number {
    const { now, random } = this.#deps.context;
    if (Math.abs(now() - this.#choice.chosenMs) >= CHOICE_MS)
      this.#choice = { relay: Math.floor(random() * RELAYS), chosenMs: now() };
    return this.#choice.relay;
  }

  /** Chooses another relay, unless another request has done that already. Returns the isolate's relay. */
  #replace(failed: number): number {
    const { now, random } = this.#deps.context;
    // The choice is random, so that the isolates of a dead relay do not all move to one other.
    if (this.#choice.relay === failed)
      this.#choice = { relay: (failed + 1 + Math.floor(random() * (RELAYS - 1))) % RELAYS, chosenMs: now() };
    return this.#choice.relay;
  }
}

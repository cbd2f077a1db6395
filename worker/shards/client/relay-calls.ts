// Takes a request to a relay of the isolate's region, and brings its answer back. Platform-free.
//
//   a relay ─▶ the shard's answer, or a refusal ─▶ the result
//           ─▶ it throws or declines ────────────▶ no result, so the edge calls the shard
//           ─▶ it is silent ─────────────────────▶ a second relay, and the first answer that is no refusal counts
//
// Invariant: a relay's silence or overload sends no request to the shard. All isolates would join the queue that has caused it.

import { inTime } from "../../../common/time/in-time.ts";
import type { CallContext } from "../call/call-plan.ts";
import { RequestBatcher } from "../call/request-batcher.ts";
import {
  RELAY_VERSION,
  type RelayedOperation,
  type RelayedResult,
  type RelayPort,
  type RelayReply,
  type RelayRequest,
} from "../relay-protocol.ts";
import { TIMED_OUT } from "../shard-answers.ts";
import type { TopologyHolder } from "../topology-holder.ts";
import { classifyTransportError } from "../transport-errors.ts";
import { dueAfterMs, GATHER_MS, RelayChoice, SLOW_MS } from "./relay-choice.ts";

/** How often a late read checks whether it may go to a second relay. */
const RECHECK_MS = 200;

export interface RelayCallsDeps {
  readonly relays: RelayPort;
  readonly topology: TopologyHolder;
  readonly context: Pick<
    CallContext,
    "timers" | "now" | "random" | "times" | "counts" | "crowded" | "maybeInstall" | "background"
  >;
}

/** The time that is left of a request, in milliseconds. */
export interface TimeLeft {
  readonly waitMs: number;
  /** Counts from the end of the wait. */
  readonly deadlineMs: number;
}

/** What a request gets from a relay. It resolves with undefined if the relay does not serve it. */
export type Answer = Promise<RelayedResult | undefined>;

export class RelayCalls {
  readonly #deps: RelayCallsDeps;
  readonly #choice: RelayChoice;
  /** By relay. */
  readonly #batchers = new Map<number, RequestBatcher<RelayRequest, RelayReply>>();
  /** Starts at random, because an isolate may have several clients, and a relay must not confuse their requests. */
  #serial: number | undefined;

  constructor(deps: RelayCallsDeps) {
    this.#deps = deps;
    this.#choice = new RelayChoice(deps.context.random);
  }

  /** The relay for a new request. Undefined: the isolate avoids the relays, because they hang. */
  get relay(): number | undefined {
    const { crowded, now } = this.#deps.context;
    return this.#choice.relayAt(now(), crowded.widthAt(now()));
  }

  /** Asks this isolate's relay, and a second one if that is silent. `onSecond` then gets the answers of both. */
  async ask(
    operationOf: (left: TimeLeft) => RelayedOperation,
    timeLeft: () => TimeLeft,
    onSecond?: (answers: readonly Answer[]) => void,
  ): Answer {
    const { now, timers } = this.#deps.context;
    const { relay } = this;
    if (relay === undefined) return undefined;
    const [left, sentMs] = [timeLeft(), now()];
    const operation = operationOf(left);
    const first = this.#askOne(relay, operation, left);
    const silenceMs = dueAfterMs(left.waitMs) + SLOW_MS;
    const within = (ms: number) => inTime(first, ms, timers, () => "slow" as const);
    let prompt = await within(silenceMs);
    while (prompt === "slow" && operation.read !== undefined && !this.#choice.claimHedge(relay, sentMs, now()))
      prompt = await within(RECHECK_MS);
    if (prompt !== "slow") return prompt;
    // Subtracts at least the timer's duration from the deadline, because the clock may have been set back.
    const rest = { waitMs: 0, deadlineMs: Math.min(timeLeft().deadlineMs, left.waitMs + left.deadlineMs - silenceMs) };
    const second = this.#askOne(this.#choice.leave(relay, now()), operationOf(rest), rest, true);
    onSecond?.([first, second]);
    // A refusal waits for the other relay's answer, because that relay may get the lease while this one's call is shed.
    // A failure does not wait for the other relay, because that one may hang.
    const orOther = async (result: RelayedResult | undefined, other: Answer) =>
      result === undefined || result.status === "ok" ? result : ((await other) ?? result);
    return Promise.race([first.then((one) => orOther(one, second)), second.then((one) => orOther(one, first))]);
  }

  /** Waits for the relay's result until the deadline. Never rejects. */
  #askOne(relay: number, operation: RelayedOperation, left: TimeLeft, isRepeated?: true): Answer {
    const { context, topology } = this.#deps;
    const { now, timers } = context;
    const [{ view }, sentMs, deadlineMs] = [topology, now(), left.waitMs + left.deadlineMs];
    this.#choice.noteRequest(relay, sentMs, dueAfterMs(left.waitMs));
    this.#serial = (this.#serial ?? Math.floor(context.random() * 2 ** 52)) + 1;
    const request = { ...operation, serial: this.#serial, epoch: view.epoch, sentMs, deadlineMs, isRepeated };
    const answer = this.#replyTo(relay, request).then(({ result, moved = [] }) => {
      topology.maybeMove(moved);
      this.#choice.noteAnswer(relay, sentMs, now());
      // The isolate leaves a relay that has reached no replica, even if this reply is late. With a short deadline, that relay
      // is never silent for long enough, and every request would fail there. A change of the owners is no fault of the relay.
      const hasFailed = result === undefined || result.status === "unavailable";
      if (hasFailed && topology.view === view) this.#choice.leave(relay, now());
      return result;
    });
    return inTime(answer, deadlineMs, timers, () => TIMED_OUT);
  }

  /** A read shares its call with the other reads of this moment. A fill goes alone, because the relay may hold it. */
  async #replyTo(relay: number, request: RelayRequest): Promise<RelayReply> {
    const send = (requests: readonly RelayRequest[]) => this.#send(relay, requests);
    const sendAlone = async () => (await send([request]))[0] ?? {};
    try {
      const reply = await (request.read ? this.#batcherOf(relay).call(request, sendAlone, send, false) : sendAlone());
      return reply.isPending ? await this.#replyTo(relay, { ...request, isRepeated: true }) : reply;
    } catch (error) {
      if (classifyTransportError(error).kind !== "overloaded") return {};
      const { now, times } = this.#deps.context;
      this.#choice.leave(relay, now());
      return { result: { status: "overloaded", retryAfterMs: times.overloadedRetryAfterMs } };
    }
  }

  async #send(relay: number, requests: readonly RelayRequest[]): Promise<readonly RelayReply[]> {
    const { context, relays } = this.#deps;
    const { counts, crowded, now } = context;
    const header = { v: RELAY_VERSION, isolate: relays.isolate(), width: crowded.widthAt(now()) };
    const { replies, width, topology } = await relays.ask(relay, {
      ...header,
      hitCounts: counts.unreported.take(),
      requests,
    });
    if (topology !== undefined) context.maybeInstall(topology);
    if (width !== undefined) crowded.noteWidth(width, now());
    return replies ?? requests.map(() => ({}));
  }

  #batcherOf(relay: number): RequestBatcher<RelayRequest, RelayReply> {
    const { background, now, timers } = this.#deps.context;
    let batcher = this.#batchers.get(relay);
    if (batcher === undefined) {
      const after: typeof timers.after = (ms, run) => timers.after(ms, run);
      batcher = new RequestBatcher({ after, now, keepAlive: (work) => background?.(work) }, GATHER_MS);
      this.#batchers.set(relay, batcher);
    }
    return batcher;
  }
}

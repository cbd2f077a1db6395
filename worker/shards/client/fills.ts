// Asks the leader for a value or its fill lease, and waits while another caller loads it. Platform-free.
//
//   the isolate knows of no load ─▶ ask: one call, which takes the lease, or waits for the value ─┐
//   the leader has said `held` ───▶ follow: one long call for all callers, which takes no lease ──┤
//                        └───────── the lease has ended without a value, or is still held ◀───────┘
//
// Invariant: an answer meets the level of its fill, unless its state is `pending`. So a fill uses the result of a call
// that has left before it began only within its bound. A strong fill asks again.
//
// Invariant: only a caller's own call gets a lease, and no such call outlives its caller. Race: all others would wait for
// a lease whose caller has left.

import type { CachePart, CachePool } from "../../../common/cache-pool.ts";
import { adopts } from "../../../common/keys/fill-holder.ts";
import { inTime, pause } from "../../../common/time/in-time.ts";
import { CLOCK_DRIFT_MAX } from "../../../common/time/replica-timing.ts";
import { shownBytes } from "../../../durable/wire/commands.ts";
import { fillCountsAsHit } from "../../../durable/wire/fill-count.ts";
import type { CallContext } from "../call/call-plan.ts";
import type { DatedFill, FillOptions, FinalRefusal } from "../operations.ts";
import { awaitsLoad, TIMED_OUT } from "../shard-answers.ts";
import type { ShardRequests } from "./shard-requests.ts";
import { SharedCalls } from "./shared-calls.ts";
import { idOf, sharedRefusal, taken } from "./shared-reads.ts";

/** How long an isolate relies on `held`. Its waiting callers may notice an outage this much later. */
export const HELD_MS = 4_000;
/** The long call ends this much earlier, so that its reply renews `held` in time. */
const REPLY_MS = 500;
/** A caller's next poll arrives within this time. */
const NEXT_POLL_MS = 100;
/** The pause after the shard has refused a long call. */
const REFUSED_MS = 500;
/** After this many calls, a fill no longer waits. The longest wait needs nine long calls. */
const ROUNDS_MAX = 12;
/** The estimated memory of a `Load`, beside its key and its stale value. */
const LOAD_BYTES = 1_024;

type Result = DatedFill | FinalRefusal;
type Context = Pick<CallContext, "timers" | "now" | "background" | "times" | "counts">;

/** The leader's last answer that another caller loads a key, and when it arrived. */
interface Load {
  readonly held: DatedFill;
  readonly arrivedMs: number;
}

/** One call of a fill, or its wait for the call of another. */
interface Round {
  readonly options: FillOptions;
  readonly isFirst: boolean;
  /** How long the fill may still wait. */
  leftMs(): number;
}

export class Fills {
  readonly #requests: Pick<ShardRequests, "fill">;
  readonly #context: Context;
  readonly #asks: SharedCalls<undefined, Result>;
  readonly #longCalls: SharedCalls<undefined, Result>;
  readonly #loads: CachePart<Load> | undefined;

  /** Without `pool`, fills share no calls. */
  constructor(requests: Pick<ShardRequests, "fill">, context: Context, pool: CachePool | undefined) {
    const deps = { timers: context.timers, now: context.now, deadlineMs: context.times.deadlineMs };
    this.#requests = requests;
    this.#context = context;
    this.#asks = new SharedCalls(deps);
    this.#longCalls = new SharedCalls(deps);
    this.#loads = pool?.part(({ held }, key) => LOAD_BYTES + 2 * key.length + shownBytes(held.entry ?? {}));
  }

  /** Race: a fill that waited longer than it has asked would make its caller take the shard for down, and load too. */
  async fill(options: FillOptions): Promise<Result> {
    const { waitMs, waitedMs = 0 } = options;
    const { now } = this.#context;
    const startedMs = now() - waitedMs;
    for (let count = 1; ; count++) {
      const leftMs = () => (count < ROUNDS_MAX ? Math.max(0, waitMs - Math.floor(Math.abs(now() - startedMs))) : 0);
      const result = await this.#run({ options, isFirst: count === 1, leftMs });
      // Asking again after `free` shows the shard that this request has not ended.
      if (result !== undefined && (result.status !== "ok" || result.fill?.state !== "free")) return result;
    }
  }

  /** Undefined: the fill needs another round. */
  #run(round: Round): Promise<Result | undefined> | Result {
    const { options, leftMs } = round;
    const load = this.#loadOf(options.key);
    if (this.#loads === undefined || options.isEarly || isOwnLease(options, load?.held)) return this.#send(round);
    if (load === undefined || options.waitMs === 0) return this.#ask(round);
    return leftMs() > 0 ? this.#follow(round, load) : (this.#afterWait(options, load) ?? this.#ask(round));
  }

  /** Makes a call that may get the lease, or shares that of another fill. */
  async #ask(round: Round): Promise<Result | undefined> {
    const { options, isFirst, leftMs } = round;
    const { key, miss } = options;
    const waitMs = leftMs() > 0 ? options.waitMs : 0;
    // A later round must not join a call that has the whole wait before it.
    const followMs = isFirst || waitMs === 0 ? undefined : leftMs();
    let hasSent = false;
    const goesOn = (other: DatedFill) =>
      other.fill?.state === "free" ||
      (awaitsLoad(other) && (leftMs() > 0 || (options.isPoll === true && options.waitMs > 0)));
    const result = await this.#asks.run({
      id: idOf(options, `${waitMs} ${miss === undefined}`, key),
      request: undefined,
      leftSinceMs: miss?.leftSinceMs,
      waitMs,
      followMs,
      send: () => {
        hasSent = true;
        return this.#send(round);
      },
      share: (other) => {
        if (other.status !== "ok") return sharedRefusal(other);
        if (other.fill?.state === "granted" || isOwnLease(options, other)) return undefined;
        return goesOn(other) || miss?.share === undefined ? other : withinBound(options, other);
      },
    });
    if (result === undefined) return followMs === undefined || hasSent ? TIMED_OUT : undefined;
    if (hasSent || result.status !== "ok") return result;
    return goesOn(result) ? undefined : this.#shared(options, result);
  }

  /** Waits for the isolate's long call, and starts it if there is none. */
  async #follow({ options, leftMs }: Round, load: Load): Promise<Result | undefined> {
    const { background, now, timers } = this.#context;
    const { key } = options;
    const heldMs = () => Math.max(0, Math.ceil(load.arrivedMs + HELD_MS - now()));
    const [ms, isLast] = [Math.min(leftMs(), heldMs()), leftMs() <= heldMs()];
    let hasSent = false;
    const call = this.#longCalls.run({
      id: idOf(options, undefined, key),
      request: undefined,
      leftSinceMs: Number.NEGATIVE_INFINITY,
      waitMs: HELD_MS,
      followMs: ms,
      send: () => {
        hasSent = true;
        return this.#sendLongCall(options, Math.max(0, heldMs() - REPLY_MS));
      },
      share: (other) => other,
    });
    // The long call outlives its sender's wait. If its request is killed, a follower takes over (../following.ts).
    background?.(call);
    const result = await inTime(call, ms, timers);
    // Race: the leader falls silent during a long poll. Its caller would notice that only at the end of this poll or the next.
    const isSilent = result === undefined && heldMs() <= NEXT_POLL_MS && (this.#loadOf(key) ?? load) === load;
    if (options.isPoll && (isSilent || result?.status === "unavailable"))
      return this.#shared(options, pendingOf(load.held, 0));
    if (result === undefined) return isLast ? this.#afterWait(options, load) : undefined;
    // The isolate still relies on `held`, because the calls of its fills would only add to the load.
    if (result.status === "overloaded") await pause(Math.min(leftMs(), REFUSED_MS), timers);
    // Only a fresh value ends the wait. For anything else, the fill's own call decides.
    if (result.status !== "ok" || result.fill !== undefined) return undefined;
    const answer = hasSent ? result : withinBound(options, result);
    return answer && this.#shared(options, answer);
  }

  /** Answers a fill whose time is up. Undefined: only the leader can say whether the lease is still held. */
  #afterWait(options: FillOptions, { held }: Load): Result | undefined {
    const answer = withinBound(options, held) ?? (options.isPoll ? pendingOf(held) : undefined);
    return answer && this.#shared(options, answer);
  }

  async #sendLongCall(options: FillOptions, waitMs: number): Promise<Result> {
    const sentMs = this.#context.now();
    const result = await this.#call({ ...options, leaseMs: 0, waitMs }, true);
    // A leader with too many waiting callers answers at once. Further long calls would not wait either.
    if (awaitsLoad(result) && this.#context.now() - sentMs < waitMs / 2) this.#loads?.delete(options.key);
    return result;
  }

  #send({ options, isFirst, leftMs }: Round): Promise<Result> {
    return this.#call({ ...options, waitMs: leftMs() }, options.isEarly || options.miss !== undefined || !isFirst);
  }

  /** Calls the shard, dates its answer, and notes whether another caller loads the key. */
  async #call(options: FillOptions, expectsMiss: boolean): Promise<Result> {
    const { key, miss } = options;
    const sentMs = miss?.now() ?? 0;
    let result: Result = await this.#requests.fill(options, expectsMiss);
    if (result.status === "ok" && miss !== undefined) {
      // Both the leader's clock and the edge's may drift.
      const waitedMs = Math.floor((result.waitedMs ?? 0) * (1 - CLOCK_DRIFT_MAX) ** 2);
      result = { ...result, asOfMs: Math.min(sentMs + waitedMs, miss.now()) };
    }
    if (result.status === "ok" && awaitsLoad(result))
      this.#loads?.set(key, { held: result, arrivedMs: this.#context.now() });
    else if (result.status !== "overloaded") this.#loads?.delete(key);
    return result;
  }

  /** Returns the load that the leader has reported within `HELD_MS`. */
  #loadOf(key: string): Load | undefined {
    const load = this.#loads?.peek(key);
    return load && Math.abs(this.#context.now() - load.arrivedMs) < HELD_MS ? load : undefined;
  }

  #shared({ key, countLabel }: FillOptions, answer: DatedFill): DatedFill {
    return { ...taken(this.#context.counts, key, answer, fillCountsAsHit(answer, countLabel)), isShared: true };
  }
}

/** An `untilMs` of 0 says that the leader no longer confirms the lease, so the next poll should be short. */
function pendingOf(held: DatedFill, untilMs = held.fill?.untilMs ?? 0): DatedFill {
  return { ...held, level: "eventual", fill: { state: "pending", untilMs } };
}

/** Race: the reply with the lease was lost, and its holder or its adopter asks again. Only its own call gets that lease. */
function isOwnLease({ holder }: FillOptions, answer: DatedFill | undefined): boolean {
  const other = answer?.fill?.state === "held" ? answer.fill.holder : undefined;
  return other !== undefined && (other === holder || adopts(holder, other));
}

/** Returns what a weaker fill gets of an answer that may be older than the fill. Undefined: it cannot use it. */
function withinBound({ miss }: FillOptions, answer: DatedFill): DatedFill | undefined {
  return answer.asOfMs === undefined ? undefined : miss?.share?.(answer, answer.asOfMs);
}

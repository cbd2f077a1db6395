// Serves a relay's fills. Each key has a lane, because a lease belongs to one key. Platform-free.
//
// A relay never lets the leader hold a fill, because later callers could not use the answer of that call. While callers
// wait for a load, their lane polls.

import { shownBytes } from "../../../durable/wire/commands.ts";
import { fillCountsAsHit } from "../../../durable/wire/fill-count.ts";
import type { FillOk } from "../../../durable/wire/protocol.ts";
import { taken } from "../client/shared-reads.ts";
import type { FinalRefusal } from "../operations.ts";
import type { RelayedFill } from "../relay-protocol.ts";
import { awaitsLoad, isOwnLease, TIMED_OUT } from "../shard-answers.ts";
import { type Caller, concernOf, DECLINED, optionsFor, passOn, type ShardAccess } from "./caller.ts";
import { Lanes, type LanesDeps } from "./lanes.ts";
import type { RelayLimits } from "./relay-limits.ts";
import { turnMsOf } from "./width.ts";

/**
 * A relay declines a fill that is older than this when it arrives, and asks for its lease only this long afterwards.
 * Later, the edge may have given up on the relay, or its request may have ended. All other callers would then wait for
 * that lease to expire.
 */
export const FRESH_MS = 1_000;
/** Polling prolongs the wait of a lane's only caller by at most this share, and by at most this time. */
const POLL_SHARE = 0.5;
const POLL_MS_MAX = FRESH_MS / 2;

interface Filler extends Caller {
  readonly fill: RelayedFill;
  /** Whether the shard has answered a call for it. It then asks for no lease any more. */
  hasWaited: boolean;
  /** The number of its calls in a row that were refused because of another token's limit. */
  lostTurns: number;
}

interface FillLanesDeps extends ShardAccess, Pick<LanesDeps, "onError"> {
  readonly limits: RelayLimits;
  width(): number;
}

export class FillLanes {
  readonly #deps: FillLanesDeps;
  readonly #lanes: Lanes<Filler>;

  constructor(deps: FillLanesDeps) {
    const { timers, now } = deps.context;
    this.#deps = deps;
    this.#lanes = new Lanes({
      timers,
      now,
      onError: deps.onError,
      turnMs: (callers, leftMs) => this.#turnMs(callers, leftMs),
    });
  }

  /** A few callers that have waited long poll less often. At the leader, each would have cost only one call. */
  #turnMs(callers: readonly Filler[], leftMs: number): number {
    let pollMs = Math.min(
      POLL_MS_MAX,
      (POLL_SHARE * (leftMs - (callers[0]?.arrivedMs ?? leftMs))) / Math.max(1, callers.length),
    );
    // No caller waits for its first answer, or beyond the end of its wait.
    for (const { hasWaited, arrivedMs, fill } of callers)
      pollMs = Math.min(pollMs, hasWaited ? arrivedMs + fill.waitMs - leftMs : 0);
    return Math.max(pollMs, turnMsOf(this.#deps.width(), 1));
  }

  add(caller: Caller, fill: RelayedFill): void {
    const filler = Object.assign(caller, { fill, hasWaited: false, lostTurns: 0 });
    this.#lanes.add(fill.key, filler, () => (callers, leftMs) => this.#call(callers, leftMs));
  }

  async #call(callers: readonly [Filler, ...Filler[]], leftMs: number): Promise<void> {
    const { context, limits } = this.#deps;
    const [oldest] = callers;
    // Callers that have lost as many turns as the oldest go first. A token without leases left may keep sending fills,
    // and if each call were made for that token, the other callers would get no answer.
    const due = callers.filter(({ lostTurns }) => lostTurns >= oldest.lostTurns);
    // Asks for the lease for the newest caller, whose request is the most likely to be still alive.
    const candidate = due.findLast(({ hasWaited, arrivedMs }) => !hasWaited && leftMs - arrivedMs <= FRESH_MS);
    const sender = candidate ?? oldest;
    const options = optionsFor(this.#deps, callers);
    const endMs = callers.reduce((latest, caller) => Math.max(latest, caller.endMs), leftMs);
    const requests = this.#deps.requests.withDeadline(endMs - leftMs);
    const lease = candidate === undefined ? { leaseMs: 0 } : { leaseRequestEndMs: candidate.arrivedMs + FRESH_MS };
    // After a decline, as after a refusal, the edge asks again as the same holder.
    const holderResult = candidate?.answered.then((answer) => answer ?? TIMED_OUT);
    const result = await requests.fill(
      { ...sender.fill, ...options, ...lease, waitMs: 0, isEarly: false },
      true,
      holderResult,
    );
    const nowMs = context.now();
    const mayReply = limits.beginReplies(nowMs);
    // The sender comes first, because its lease must not wait for the limit on bytes.
    for (const caller of [...new Set([sender, ...callers])].filter(({ isWaiting }) => isWaiting)) {
      const { key, holder, waitMs, countLabel } = caller.fill;
      // Uses the absolute difference, because the clock may have been set back.
      const mayWait = Math.abs(nowMs - caller.arrivedMs) < waitMs;
      if (result.status !== "ok") {
        // A caller that already waits goes on waiting if one poll is shed, because the leader would have held a direct
        // call for the whole wait.
        if (!(result.status === "overloaded" && caller.hasWaited && mayWait)) refuse(caller, sender, result);
        continue;
      }
      caller.hasWaited = true;
      caller.lostTurns = 0;
      // The edge dates the answer by `waitedMs`, so that must not reach beyond the time at which the call left.
      const waitedMs = Math.max(0, Math.floor(leftMs - caller.arrivedMs));
      const own = { ...(caller === sender ? result : withoutLease(result, sender.fill.holder)), waitedMs };
      if (isOwnLease(holder, own)) caller.answer(DECLINED);
      else if (!(mayWait && awaitsLoad(own)) && mayReply(shownBytes(own.entry ?? {}))) {
        // Only the sender extends a sliding lifetime.
        const counted = taken(context.counts, key, own, fillCountsAsHit(own, countLabel));
        caller.answer(caller === sender ? own : counted);
      }
    }
  }
}

function refuse(caller: Filler, sender: Filler, refusal: FinalRefusal): void {
  if (concernOf(refusal) !== "owner") passOn(refusal, caller, caller === sender);
  else if (caller.fill.owner === sender.fill.owner) caller.answer(refusal);
  else caller.lostTurns++;
}

/** Returns what the other callers get of the answer to a fill that was sent for `holder`. */
function withoutLease(answer: FillOk, holder: string): FillOk {
  const { fill } = answer;
  return fill?.state === "granted" ? { ...answer, fill: { state: "held", untilMs: fill.untilMs, holder } } : answer;
}

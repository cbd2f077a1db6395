// Releases a fill lease that a delayed attempt gets after another attempt has served its caller. No caller knows of such
// a lease, so all others would wait until it expires.
//
// A lease that the caller uses must not be released. The caller may have got it through another attempt, or through a
// later call with the same holder. The leader marks a repeated grant, which covers every such call that arrives before the
// delayed attempt. One that arrives after it is expected within ASK_AGAIN_MS of the result. In a relay, another call
// may serve the caller, so the caller's answer counts as the result. Invariant 4 of relays in ../README.md has the limits.
//
// Invariant: a request stays alive for its unanswered attempts only if it has been served. After a refusal, those attempts
// wait at an overloaded shard, and keeping their requests alive would prolong the overload.

import type { FillOk, FillReply } from "../../../durable/wire/protocol.ts";
import type { CallContext } from "../call/call-plan.ts";
import type { FinalRefusal } from "../operations.ts";
import { isOwnLease } from "../shard-answers.ts";

/**
 * The time in which a caller that must ask again reaches the leader: one round trip around the world. It is no longer,
 * because a lease that arrives within it stays, even if the caller has left.
 */
export const ASK_AGAIN_MS = 300;

type Result = FillOk | FinalRefusal;

/** The attempts of one call to the leader. */
export class LateLeases {
  readonly #context: Pick<CallContext, "now" | "background">;
  readonly #holder: string;
  readonly #release: (token: number) => Promise<unknown>;
  readonly #ended = Promise.withResolvers<{ readonly result: Result; readonly atMs: number }>();
  /** The attempts that have no reply yet, or whose lease may have to be released. None of them rejects. */
  readonly #open = new Set<Promise<unknown>>();

  constructor(
    context: Pick<CallContext, "now" | "background">,
    holder: string,
    release: (token: number) => Promise<unknown>,
  ) {
    this.#context = context;
    this.#holder = holder;
    this.#release = release;
  }

  /** Watches the reply to one attempt, and returns it. */
  watch<Reply extends FillReply>(sent: Promise<Reply>): Promise<Reply> {
    // If the attempt or the release fails, any lease ends by itself.
    const handled: Promise<void> = sent
      .then((reply) => this.#onReply(reply, handled))
      .catch(() => void this.#open.delete(handled));
    this.#open.add(handled);
    return sent;
  }

  /** Notes the result that the caller has got, and returns it. */
  end(result: Result): Result {
    this.#ended.resolve({ result, atMs: this.#context.now() });
    if (result.status === "ok" && this.#open.size > 0) this.#context.background?.(Promise.all(this.#open));
    return result;
  }

  async #onReply(reply: FillReply, handled: Promise<unknown>): Promise<void> {
    const fill = reply.status === "ok" ? reply.fill : undefined;
    // The attempt that has got a lease first is responsible for it.
    if (fill?.state !== "granted" || fill.isRepeated === true) return void this.#open.delete(handled);
    const arrivedMs = this.#context.now();
    const { result, atMs } = await this.#ended.promise;
    if (isUnused(fill.token, this.#holder, result, arrivedMs - atMs)) await this.#release(fill.token);
  }
}

/**
 * Whether a caller that got `result` has no use for the lease with this token, which has arrived `lateMs` later. After a
 * refusal, `free` or its own `held`, the caller asks again as the same holder, and gets that lease.
 */
export function isUnused(token: number, holder: string, result: Result, lateMs = 0): boolean {
  if (result.status !== "ok") return false;
  if (result.fill?.state === "free" || isOwnLease(holder, result)) return lateMs > ASK_AGAIN_MS;
  return result.fill?.state !== "granted" || result.fill.token !== token;
}

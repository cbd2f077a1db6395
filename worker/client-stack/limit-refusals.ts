// A shard client that remembers the refusals of rate limits in this isolate, and repeats each until its retry time. So a
// caller that floods its limit costs one call to a shard for each isolate.
//
// Other requests can only use up more of the budget, so a refusal stays true until its retry time, unless a refund or a
// reset frees some. One through this isolate drops the refusal at once. Other isolates keep theirs.

import type { CachePool } from "../../common/cache-pool.ts";
import { limitKey } from "../../common/keys/keyspace.ts";
import type { LimitMutation } from "../../durable/wire/commands.ts";
import type { ShardClient, WriteOptions, WriteResult } from "../shards/operations.ts";

/** The estimated memory of an entry, apart from its key. */
const ENTRY_BYTES = 512;

interface Refusal {
  readonly result: Extract<WriteResult, { status: "ok" }>;
  /** The refused cost. Another cost has another retry time. */
  readonly cost: number;
  /** When the request was sent, on this isolate's clock. The shard decided later, so the refusal never lasts too long. */
  readonly sentMs: number;
  /**
   * When the reply arrived. A repetition counts the shard's time from here, so that its retry time is never too short. Race:
   * after a cold start, the shard has decided long after `sentMs`.
   */
  readonly receivedMs: number;
  readonly forMs: number;
  /** The value of `resets` when the request was sent. */
  readonly resetsBefore: number;
}

/** A refusal that the pool drops costs one more call. */
export function withLimitRefusals(client: ShardClient, now: () => number, pool: CachePool): ShardClient {
  /** By the key of the limit's row. A number is the value of `resets` after the limit's last refund or reset. */
  const entries = pool.part<Refusal | number>((_, key) => ENTRY_BYTES + 2 * key.length);
  /** Counts the refunds, resets and purges of limits that have ended. */
  let resets = 0;
  /** The value of `resets` after the last purge. */
  let purged = 0;

  async function writeLimit(mutation: LimitMutation, options: WriteOptions | undefined): Promise<WriteResult> {
    const key = limitKey(mutation);
    // Even a refund that has failed may have been applied.
    if (mutation.refund !== undefined) return client.write(mutation, options).finally(() => entries.set(key, ++resets));
    // The retry of an allowed request must get its first answer, which only the shard knows.
    if (mutation.idempotency !== undefined) return client.write(mutation, options);
    const { cost } = mutation;
    const sentMs = now();
    const known = entries.get(key);
    if (typeof known === "object" && known.cost === cost) {
      const ageMs = sentMs - known.sentMs;
      const clockMs = known.result.clockMs + sentMs - known.receivedMs;
      if (ageMs >= 0 && ageMs < known.forMs) return { ...known.result, clockMs };
    }
    const resetsBefore = resets;
    const result = await client.write(mutation, options);
    if (result.status !== "ok" || result.outcome.kind !== "limited" || result.outcome.isAllowed) return result;
    const forMs = result.outcome.resetMs - result.clockMs;
    // Race: a reset has ended while this refusal was on its way. The refusal may be older than the reset.
    const last = entries.peek(key) ?? 0;
    if (Math.max(purged, typeof last === "number" ? last : last.resetsBefore) <= resetsBefore)
      entries.set(key, { result, cost, sentMs, receivedMs: now(), forMs, resetsBefore });
    return result;
  }

  return {
    ...client,
    write: (mutation, options) =>
      mutation.kind === "limit" ? writeLimit(mutation, options) : client.write(mutation, options),
    purge: (scopes, ...rest) =>
      client.purge(scopes, ...rest).finally(() => {
        if (!scopes.some(({ kind }) => kind === "locks")) return;
        entries.clear();
        purged = ++resets;
      }),
  };
}

// Pure. Adapts the advice of checks that fail because of a limit of the platform.

import { HaloError } from "../../client/wire/errors.ts";
import type { ShardView } from "../../worker/admin/admin-schemas.ts";
import { isOnlyLimited, LIMIT_ADVICE, limitAdvice, replicasOf } from "../../worker/admin/limit-advice.ts";
import { shardNames } from "../view.ts";

/**
 * Returns the advice for a finding about these shards. If a limit stops any of their replicas, lifting it comes first,
 * and `usual` applies only to the shards that have another fault.
 */
export function adviceFor(shards: readonly ShardView[], usual: string): string {
  const lift = limitAdvice(replicasOf(shards));
  if (lift === undefined) return usual;
  const others = shards.filter((shard) => !isOnlyLimited(shard));
  return others.length === 0 ? lift : `${lift}; if that does not fix ${shardNames(others)}, ${usual}`;
}

/** Returns how to lift the limit at which a request was refused, or undefined if the error has another cause. */
export function adviceForRefusal(error: unknown): string | undefined {
  if (!(error instanceof HaloError)) return undefined;
  // Cloudflare answers with its error 1027 instead of running a Worker that has used up its daily requests.
  const isWorkerQuota = error.slug === "http-429" && /\berror code: 1027\b/.test(error.message);
  if (isWorkerQuota || error.slug === "plan-quota-exceeded") return LIMIT_ADVICE.quota;
  return error.slug === "platform-limit" ? LIMIT_ADVICE.limit : undefined;
}

// Pure. Advises on the platform's limits, for the command line and the console. A limit belongs to the account or to
// the calling Worker, so no restart, replacement, repair or recovery lifts it.

import type { ReplicaView, ShardView } from "./admin-schemas.ts";
import { platformLimitAt, problemOf } from "./faults.ts";

export const LIMIT_ADVICE = {
  quota: "wait until the daily quota resets at 00:00 UTC, or upgrade to the paid plan",
  limit:
    "raise the spending limit for Durable Objects if the account has reached it, or else the Worker's limit of subrequests",
  account_load:
    "reduce the account's calls to Durable Objects, or ask Cloudflare to raise its limit on load; more shards do not help",
} as const;

/** Returns how to lift the limits that stop any of these replicas, or undefined if none does. */
export function limitAdvice(replicas: readonly ReplicaView[]): string | undefined {
  const limits = new Set(replicas.flatMap((replica) => platformLimitAt(replica) ?? []));
  return Array.from(limits, (limit) => LIMIT_ADVICE[limit]).join("; ") || undefined;
}

/** Whether a limit stops replicas of the shard, and explains every fault in it. */
export function isOnlyLimited({ replicas }: ShardView): boolean {
  const others = replicas.filter((replica) => platformLimitAt(replica) === undefined);
  if (others.length === replicas.length) return false;
  // A replica cannot call its peers if a limit stops all of them.
  return others.every(
    (replica) => problemOf(replica) === undefined || (replica.fault === "outbound" && others.length === 1),
  );
}

export function replicasOf(shards: readonly ShardView[]): ReplicaView[] {
  return shards.flatMap(({ replicas }) => replicas);
}

// Pure. Says which limit has refused a write, and how to make room. It names only the ways that work for this cluster.

import { END_USER_SHARE, STORAGE_BYTES_LIMIT } from "../../../common/keys/budget.ts";
import { SHARDS_MAX } from "../../../routing/topology/cluster-config.ts";
import type { StorageOptions } from "../host/replica-options.ts";
import type { KeptShortage } from "./shortage.ts";

const FREE_SPACE =
  'delete values, write cached ones with the option evictable, or set "evict": true in HALO_NAMESPACES for a pure cache';

/** The reason for which a write is refused. `cure`: the result of `budgetCure`. */
export function fullReason(shortage: Pick<KeptShortage, "limit" | "namespace" | "isEndUsers">, cure: string): string {
  const { limit, namespace, isEndUsers } = shortage;
  const share = isEndUsers === true ? `the share of end users (${100 * END_USER_SHARE}%) in ` : "";
  switch (limit) {
    case "budget":
      return `${share}the shard's storage budget is used up by data that cannot be evicted: ${cure}`;
    case "quota":
      return `${share}the quota of the namespace "${namespace}" is used up in this shard: ${FREE_SPACE}. Or raise its quotaBytesPerShard`;
    case "volume":
      return `${share}the container's volume is used up: ${FREE_SPACE}. Or enlarge the volume`;
    case "pinned":
      return `the namespace "${namespace}" has used up its share of this shard's space for locks and rate limits`;
  }
}

interface Shape {
  /** The number of shards that the cluster has. */
  readonly shards: number;
  /** Whether a split would divide the shard's kept data. */
  readonly isDivisible: boolean;
  /** Whether all shards share one volume. */
  readonly hasVolume: boolean;
}

/** The cure for a shard whose budget is full of kept data. */
export function budgetCure(options: StorageOptions, shape: Shape): string {
  const ways = waysToGrow(options, shape);
  if (ways.length === 0) return FREE_SPACE;
  return `${FREE_SPACE}. Or ${ways.join(", or ")}${shape.hasVolume ? ", and enlarge the volume to match" : ""}`;
}

function waysToGrow({ shardsOnPlan, storageBytesMax }: StorageOptions, { shards, isDivisible }: Shape): string[] {
  const ways: string[] = [];
  if (!isDivisible) ways.push("spread the keys over more hash tags");
  else if (shards < Math.min(SHARDS_MAX, shardsOnPlan ?? SHARDS_MAX)) ways.push("raise the maximum of HALO_SHARDS");
  // The free plan limits the account's storage, so a larger budget would only mean fewer shards.
  if (shardsOnPlan !== undefined) ways.push('move to the Workers Paid plan and set HALO_PLAN to "paid"');
  else if (storageBytesMax < STORAGE_BYTES_LIMIT) ways.push("raise HALO_STORAGE_BYTES_MAX");
  return ways;
}

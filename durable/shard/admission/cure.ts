// Pure. Says which limit has refused a write, and how to make room. It names only the ways that work for this cluster.
// The option `evictable` is none of them, because an evictable value needs free space too.

import { END_USER_SHARE, FREE_STORAGE_BYTES_MAX, STORAGE_BYTES_LIMIT } from "../../../common/keys/budget.ts";
import { SHARDS_MAX } from "../../../routing/topology/cluster-config.ts";
import { RECORDS_STAY } from "../../wire/limit-refusal.ts";
import type { StorageOptions } from "../host/replica-options.ts";
import type { KeptShortage, RecordsCause } from "./shortage.ts";

const FREE_SPACE = 'delete or purge values, or set "evict": true in HALO_NAMESPACES for a pure cache';
const MOVE_KEYS = "move keys to other hash tags";
const MOVE_TO_PAID = 'move to the Workers Paid plan and set HALO_PLAN to "paid"';

type FullLimit = Pick<KeptShortage, "limit" | "namespace" | "isEndUsers" | "isOversized">;

/** The reason for which a write is refused. `cure`: the result of `budgetCure`, if the limit is the budget. */
export function fullReason(shortage: FullLimit, cure: string, records?: RecordsCause): string {
  if (shortage.isOversized === true) {
    return `the write is larger than the whole quota of the namespace "${shortage.namespace}" in a shard: write less at once, or raise its quotaBytesPerShard`;
  }
  const reason = limitReason(shortage, cure);
  if (records === undefined) return reason;
  const { mayFreeValues, returnsMs } = records;
  if (returnsMs === undefined) return `${reason}. The write needs space for the record of its idempotency key`;
  const returns = `${RECORDS_STAY}, and their space begins to return by ${new Date(returnsMs).toISOString()}`;
  // No purge frees these records, so waiting takes the place of the advice to remove values.
  return mayFreeValues ? `${reason}. Or wait: ${returns}` : reason.replace(FREE_SPACE, `wait, because ${returns}`);
}

function limitReason(shortage: FullLimit, cure: string): string {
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
  /** Whether a split would divide the shard's kept data. Undefined if no pass has counted its slots. */
  readonly isDivisible: boolean | undefined;
  /** Whether all shards share one volume. */
  readonly hasVolume: boolean;
}

/** The cure for a shard whose budget is full of kept data. `isOfRecords`: the result of `isFullOfRecords`. */
export function budgetCure(options: StorageOptions, shape: Shape, isOfRecords = false): string {
  const first = isOfRecords ? `wait, because ${RECORDS_STAY}` : FREE_SPACE;
  const ways = waysToGrow(options, shape);
  if (ways.length === 0) return first;
  return `${first}. Or ${ways.join(", or ")}${shape.hasVolume ? ", and enlarge the volume to match" : ""}`;
}

function waysToGrow({ shardsOnPlan, storageBytesMax }: StorageOptions, { shards, isDivisible }: Shape): string[] {
  const ways: string[] = [];
  const mayGrow = shards < Math.min(SHARDS_MAX, shardsOnPlan ?? SHARDS_MAX);
  if (isDivisible === false) {
    if (shards > 1) ways.push(MOVE_KEYS);
    else if (mayGrow) ways.push(`${MOVE_KEYS} and let HALO_SHARDS allow several shards`);
  } else if (mayGrow) {
    const ifIndivisible = isDivisible === undefined ? ` (if most keys share a hash tag, also ${MOVE_KEYS})` : "";
    ways.push(`raise the maximum of HALO_SHARDS${ifIndivisible}`);
  }
  if (shardsOnPlan === undefined) {
    if (storageBytesMax < STORAGE_BYTES_LIMIT) ways.push("raise HALO_STORAGE_BYTES_MAX");
  } else if (storageBytesMax >= FREE_STORAGE_BYTES_MAX) ways.push(MOVE_TO_PAID);
  // The setting is the limit here, so the paid plan alone would add nothing. A larger budget must still fit the account.
  else ways.push(`${mayGrow ? "" : `${MOVE_TO_PAID}, then `}raise HALO_STORAGE_BYTES_MAX`);
  return ways;
}

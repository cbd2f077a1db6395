// Pure. How far the stored data lets a cluster shrink. Only unevictable data and the limits of namespaces prevent that.

import { EVICTION_STOP_SHARE, MOVED_QUOTA_SHARE } from "../../common/keys/budget.ts";
import { NAMESPACES_MAX } from "../../common/keys/limits.ts";
import type { Thresholds } from "./thresholds.ts";

/** The data of each shard. */
export type Stored = readonly {
  readonly usedBytes: number;
  /** The budget that the unevictable data needs. */
  readonly keptBytes: number;
  readonly budgetBytes: number;
  readonly namespaces: readonly { readonly namespace: string; readonly quotaShare: number }[];
}[];

export interface DataNeed {
  readonly shards: number;
  /** Why fewer shards would not do. */
  readonly reason: string;
}

const UNEVICTABLE = "the data that cannot be evicted needs more shards";
/**
 * Upper limit of (sources per target) × (the cluster's data, measured in shard budgets). Each source sends 8 of the
 * 1,024 slots at a time. So at this limit, the arriving slots fill at most a quarter of a target's budget.
 */
const FAN_IN_BUDGETS_MAX = 32;

/** The fewest shards in which everything fits, and that would not be split again at once. */
export function needToFit(stored: Stored, thresholds: Thresholds): DataNeed {
  const kept = shardsFor(keptSharesOf(stored), stored.length, EVICTION_STOP_SHARE, thresholds);
  const needs = [{ shards: kept, reason: UNEVICTABLE }];
  const listed = stored.flatMap(({ namespaces }) => namespaces);
  const byName = Map.groupBy(listed, ({ namespace }) => namespace);
  for (const [namespace, parts] of byName) {
    const shares = parts.map(({ quotaShare }) => quotaShare);
    if (shares.length === 1 || sumOf(shares) <= MOVED_QUOTA_SHARE) continue;
    const shards = Math.max(2, shardsFor(shares, stored.length, MOVED_QUOTA_SHARE, thresholds));
    needs.push({ shards, reason: `the namespace "${namespace}" would not fit into its quota` });
  }
  const counts = stored.map(({ namespaces }) => namespaces.length / NAMESPACES_MAX);
  if (byName.size / NAMESPACES_MAX > Math.max(thresholds.growStorageShare, ...counts)) {
    const shards = shardsFor(counts, stored.length, 1, thresholds);
    needs.push({ shards, reason: `a shard holds at most ${NAMESPACES_MAX} namespaces` });
  }
  return needs.reduce((greatest, need) => (need.shards > greatest.shards ? need : greatest));
}

/** Like `needToFit`, but leaves the unevictable data as much space to grow as a split does. */
export function needToStore(stored: Stored, thresholds: Thresholds): DataNeed {
  const fitting = needToFit(stored, thresholds);
  const shards = Math.round(sumOf(keptSharesOf(stored)) / thresholds.targetStorageShare);
  return shards > fitting.shards ? { shards, reason: UNEVICTABLE } : fitting;
}

/**
 * The fewest shards that one resize may leave. A target cannot evict from a slot that is still arriving, so a large,
 * filled cache shrinks in several steps. This limit always allows a step to halve the cluster.
 */
export function shardsAfterOneStep(stored: Stored): number {
  const budgets = sumOf(stored.map(({ usedBytes, budgetBytes }) => usedBytes / budgetBytes));
  return Math.floor(Math.min(stored.length / 2, (stored.length * budgets) / (FAN_IN_BUDGETS_MAX + budgets)));
}

/**
 * Returns the fewest shards that can hold the data, but no more than the present `shards`. `shares` says how much of a
 * per-shard limit each shard uses now. The fullest shard's excess over the others counts as indivisible, because it may
 * belong to one hash tag.
 */
function shardsFor(shares: readonly number[], shards: number, shareMax: number, thresholds: Thresholds): number {
  if (shards <= 1) return 1;
  const { growStorageShare, divisibleStorageShareMin } = thresholds;
  const [all, fullest] = [sumOf(shares), Math.max(...shares)];
  const tag = Math.max(0, fullest - (all - fullest) / (shards - 1));
  const free = Math.min(Math.max(growStorageShare - tag, divisibleStorageShareMin), shareMax - tag);
  return free <= 0 ? shards : Math.min(shards, Math.max(1, Math.ceil((all - tag) / free)));
}

function keptSharesOf(stored: Stored): readonly number[] {
  return stored.map(({ keptBytes, budgetBytes }) => keptBytes / budgetBytes);
}

function sumOf(shares: readonly number[]): number {
  return shares.reduce((sum, share) => sum + share, 0);
}

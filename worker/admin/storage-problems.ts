// Pure. Says when a cluster is about to refuse writes for lack of space, for `status`, `doctor` and the console. In a
// shard, only kept data counts, because evictable values make room for it. All figures are those that the replicas report.

import { END_USER_SHARE, KEPT_WARN_SHARE } from "../../common/keys/budget.ts";
import { ACCOUNT_CURE, PLAN_LIMITS } from "../../common/plan-limits.ts";
import type { ClusterView, ShardView } from "./admin-schemas.ts";
import { replicasOf } from "./limit-advice.ts";

/** A container keeps all replicas on one volume, so another shard or a successor would only need more of it. */
export const ENLARGE_VOLUME = "enlarge the volume: see docs/operate/container.md#memory-and-disk";
export const FREE_DATABASE = "free storage in the account or on the disk, then delete values or add a shard";
const RAISE_QUOTA = "raise the namespace's quotaBytesPerShard in HALO_NAMESPACES, or delete values";
const AWAIT_MOVES = "wait until the resize has moved this shard's data";
const RUNBOOK = "see docs/operate/runbooks/limits.md#storage-is-full";

export interface StorageProblem {
  readonly text: string;
  readonly advice: string;
  /** The fullest shard with this problem. Absent if the problem concerns no single shard. */
  readonly shard?: number | undefined;
}

type Capacity = NonNullable<ShardView["capacity"]> & { readonly shard: number };

export function storageProblemsOf(view: ClusterView): StorageProblem[] {
  const { shards } = view;
  const problems = [diskProblemOf(shards), accountProblemOf(view), budgetProblemOf(view), quotaProblemOf(shards)];
  return problems.filter((one) => one !== undefined);
}

/** Returns the capacity of the shard with the largest kept share, or undefined if no shard has reported its own. */
export function mostKept(shards: readonly ShardView[]): Capacity | undefined {
  return fullest(shards, keptShareOf);
}

export function keptShareOf({ keptBytes, budgetBytes }: Pick<Capacity, "keptBytes" | "budgetBytes">): number {
  return keptBytes / budgetBytes;
}

/** Rounds down, so that a share never seems to have reached a limit before it has. */
export function percentText(share: number): string {
  return `${Math.floor(100 * share)} %`;
}

/** Leaves out shards without slots. They take no writes, and may still count the rows that they have given away. */
function fullest(shards: readonly ShardView[], shareOf: (capacity: Capacity) => number): Capacity | undefined {
  const known = shards.flatMap(({ shard, slots, capacity }) => (slots > 0 && capacity ? [{ shard, ...capacity }] : []));
  return known.sort((one, other) => shareOf(other) - shareOf(one))[0];
}

function diskProblemOf(shards: readonly ShardView[]): StorageProblem | undefined {
  const replicas = replicasOf(shards);
  if (replicas.some(({ volumeLow }) => volumeLow === true))
    return { text: "the container's volume is nearly full, so writes may fail with 507", advice: ENLARGE_VOLUME };
  // A replica with the fault `full` is already reported as faulty, with advice of its own.
  if (replicas.some(({ accountFull, databaseFull, fault }) => databaseFull && !accountFull && fault !== "full"))
    return { text: "a replica's database is full, so writes may fail with 507", advice: FREE_DATABASE };
  const found = fullest(shards, ({ keptVolumeShare = 0 }) => keptVolumeShare);
  return keptProblem(found?.keptVolumeShare ?? 0, "the container's volume", ENLARGE_VOLUME);
}

function accountProblemOf({ accountStorage, shards }: ClusterView): StorageProblem | undefined {
  if (isAccountFull(shards))
    return {
      text: "writes are being refused, because the account has used up the free plan's storage",
      advice: ACCOUNT_CURE,
    };
  if (accountStorage === undefined) return undefined;
  const { usedBytes, limitBytes } = accountStorage;
  if (usedBytes < limitBytes * KEPT_WARN_SHARE) return undefined;
  const part = limitBytes === PLAN_LIMITS.free.accountStorageBytes ? "" : "this home's part of ";
  const text = `Halo's databases fill ${percentText(usedBytes / limitBytes)} of ${part}the free plan's storage`;
  return { text: `${text}; writes fail in all Workers of the account once it is full`, advice: ACCOUNT_CURE };
}

export function isAccountFull(shards: readonly ShardView[]): boolean {
  return replicasOf(shards).some(({ accountFull }) => accountFull === true);
}

function budgetProblemOf({ moves, shards }: ClusterView): StorageProblem | undefined {
  const found = mostKept(shards);
  if (found === undefined) return undefined;
  const advice = moves.pending.some(({ from }) => from === found.shard) ? AWAIT_MOVES : (found.cure ?? RUNBOOK);
  return keptProblem(keptShareOf(found), "the storage", advice, found.shard);
}

function quotaProblemOf(shards: readonly ShardView[]): StorageProblem | undefined {
  const found = fullest(shards, ({ fullestQuota }) => fullestQuota?.keptShare ?? 0);
  if (found?.fullestQuota === undefined) return undefined;
  const { namespace, keptShare } = found.fullestQuota;
  const limit = namespace === "" ? "the default namespace's quota" : `the quota of "${namespace}"`;
  return keptProblem(keptShare, limit, RAISE_QUOTA, found.shard);
}

function keptProblem(share: number, limit: string, advice: string, shard?: number): StorageProblem | undefined {
  if (share < KEPT_WARN_SHARE) return undefined;
  const effect = `writes fail from ${percentText(END_USER_SHARE)} for end users, and for all once it is full`;
  return { shard, text: `data that cannot be evicted fills ${percentText(share)} of ${limit}; ${effect}`, advice };
}

// Pure. Says when a cluster refuses writes for lack of space, or is about to, for `status`, `doctor` and the console. In a
// shard, only kept data counts, because evictable values make room for it. All figures are those that the replicas report.

import { END_USER_SHARE, KEPT_WARN_SHARE } from "../../common/keys/budget.ts";
import { ACCOUNT_CURE, PLAN_LIMITS } from "../../common/plan-limits.ts";
import { RECORDS_STAY } from "../../durable/wire/limit-refusal.ts";
import type { Refusing } from "../../durable/wire/status.ts";
import type { ClusterView, ShardView } from "./admin-schemas.ts";
import { replicasOf } from "./limit-advice.ts";
import { atMost, type Counted } from "./upper-bound.ts";

/** A container keeps all replicas on one volume, so another shard or a successor would only need more of it. */
export const ENLARGE_VOLUME = "enlarge the volume: see docs/operate/container.md#memory-and-disk";
export const FREE_DATABASE = "free storage in the account or on the disk, then delete values or add a shard";
const RAISE_QUOTA = "raise the namespace's quotaBytesPerShard in HALO_NAMESPACES";
const AWAIT_MOVES = "wait until the resize has moved this shard's data";
const END_PINNED = "release or purge locks and rate limits, or wait until they expire";
const REFUSED = "writes are being refused";

export interface StorageProblem {
  readonly text: string;
  readonly advice: string;
  /** The fullest shard with this problem. Absent if the problem concerns no single shard. */
  readonly shard?: number | undefined;
}

type Capacity = NonNullable<ShardView["capacity"]> & Counted & { readonly shard: number };

/** Returns the limits that refuse writes, and then those that are near. */
export function storageProblemsOf(view: ClusterView): StorageProblem[] {
  const { shards } = view;
  const refusals = refusalsOf(view);
  const near = nearLimitsOf(view).filter(({ name }) => !refusals.has(name));
  const problems = [
    databaseProblemOf(shards),
    accountRefusalOf(shards),
    ...refusals.values(),
    accountWarningOf(view),
    ...near.map(warningOf),
  ];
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

export function isAccountFull(shards: readonly ShardView[]): boolean {
  return replicasOf(shards).some(({ accountFull }) => accountFull === true);
}

/** Leaves out shards without slots. They take no writes, and may still count the rows that they have given away. */
function capacitiesOf(shards: readonly ShardView[]): Capacity[] {
  return shards.flatMap(({ shard, slots, capacity, isUpperBound }) =>
    slots > 0 && capacity ? [{ shard, isUpperBound, ...capacity }] : [],
  );
}

function fullest(shards: readonly ShardView[], shareOf: (capacity: Capacity) => number): Capacity | undefined {
  return capacitiesOf(shards).sort((one, other) => shareOf(other) - shareOf(one))[0];
}

function databaseProblemOf(shards: readonly ShardView[]): StorageProblem | undefined {
  const replicas = replicasOf(shards);
  // A replica with the fault `full` is already reported as faulty, with advice of its own.
  const isFull = replicas.some(
    ({ accountFull, databaseFull, fault }) => databaseFull && !accountFull && fault !== "full",
  );
  const effect = isFull ? REFUSED : "writes may fail with 507";
  if (replicas.some(({ volumeLow }) => volumeLow === true))
    return { text: `${effect}, because the container's volume is nearly full`, advice: ENLARGE_VOLUME };
  return isFull ? { text: `${effect}, because a replica's database is full`, advice: FREE_DATABASE } : undefined;
}

function accountRefusalOf(shards: readonly ShardView[]): StorageProblem | undefined {
  const text = `${REFUSED}, because the account has used up the free plan's storage`;
  return isAccountFull(shards) ? { text, advice: ACCOUNT_CURE } : undefined;
}

function accountWarningOf({ accountStorage, shards }: ClusterView): StorageProblem | undefined {
  if (accountStorage === undefined || isAccountFull(shards)) return undefined;
  const { usedBytes, limitBytes } = accountStorage;
  if (usedBytes < limitBytes * KEPT_WARN_SHARE) return undefined;
  const part = limitBytes === PLAN_LIMITS.free.accountStorageBytes ? "" : "this home's part of ";
  const text = `Halo's databases fill ${percentText(usedBytes / limitBytes)} of ${part}the free plan's storage`;
  return { text: `${text}; writes fail in all Workers of the account once it is full`, advice: ACCOUNT_CURE };
}

/** A limit in the words of an operator. */
interface Limit extends Pick<StorageProblem, "advice" | "shard"> {
  readonly name: string;
}

function limitOf(
  { moves }: ClusterView,
  { shard, cure }: Capacity,
  { limit, namespace = "", isOfRecords }: Pick<Refusing, "limit" | "namespace" | "isOfRecords">,
): Limit {
  switch (limit) {
    case "budget":
      return {
        shard,
        name: "the storage",
        advice: moves.pending.some(({ from }) => from === shard) ? AWAIT_MOVES : cure,
      };
    case "quota":
      return {
        shard,
        name: namespace === "" ? "the default namespace's quota" : `the quota of "${namespace}"`,
        advice: `${RAISE_QUOTA}, or ${isOfRecords === true ? `wait, because ${RECORDS_STAY}` : "delete values"}`,
      };
    case "pinned":
      return { shard, name: "the share for locks and rate limits", advice: END_PINNED };
    case "volume":
      return { name: "the container's volume", advice: ENLARGE_VOLUME };
  }
}

/** Returns one problem for each limit that refuses writes, by its name. Of several shards, the worst one counts. */
function refusalsOf(view: ClusterView): Map<string, StorageProblem> {
  const rankOf = ({ refusing }: Capacity): number => (refusing?.isCertain ? 0 : 2) + (refusing?.isEndUsers ? 1 : 0);
  const problems = new Map<string, StorageProblem>();
  for (const capacity of capacitiesOf(view.shards).sort((one, other) => rankOf(one) - rankOf(other))) {
    if (capacity.refusing === undefined) continue;
    const { isCertain, isEndUsers } = capacity.refusing;
    const { name, ...limit } = limitOf(view, capacity, capacity.refusing);
    const text = isEndUsers
      ? `writes of end users are being refused, because they may fill only ${percentText(END_USER_SHARE)} of ${name}`
      : isCertain
        ? `${REFUSED}, because ${name} has no space for them`
        : `writes may be refused, because ${name} is full unless expired or removed data makes room`;
    if (!problems.has(name)) problems.set(name, { ...limit, text });
  }
  return problems;
}

interface NearLimit extends Limit, Counted {
  readonly share: number;
}

/** For the volume, the budget and the quotas, returns the shard in which kept data fills most, from KEPT_WARN_SHARE on. */
function nearLimitsOf(view: ClusterView): NearLimit[] {
  const near = (limit: Refusing["limit"], shareOf: (capacity: Capacity) => number): NearLimit[] => {
    const found = fullest(view.shards, shareOf);
    if (found === undefined || shareOf(found) < KEPT_WARN_SHARE) return [];
    const { fullestQuota, isUpperBound } = found;
    return [{ ...limitOf(view, found, { ...fullestQuota, limit }), share: shareOf(found), isUpperBound }];
  };
  const isVolumeLow = replicasOf(view.shards).some(({ volumeLow }) => volumeLow === true);
  return [
    ...(isVolumeLow ? [] : near("volume", ({ keptVolumeShare = 0 }) => keptVolumeShare)),
    ...near("budget", keptShareOf),
    ...near("quota", ({ fullestQuota }) => fullestQuota?.keptShare ?? 0),
  ];
}

function warningOf(limit: NearLimit): StorageProblem {
  const { advice, name, shard, share } = limit;
  const effect = `writes fail from ${percentText(END_USER_SHARE)} for end users, and for all once it is full`;
  return {
    shard,
    text: `data that cannot be evicted fills ${atMost(share, percentText, limit)} of ${name}; ${effect}`,
    advice,
  };
}

// Pure. Sums up a home's databases on a plan that limits the account's storage. The budgets cannot tell when that limit
// is near, because a database also holds the log, the index and replaced rows.
//
// The sum needs no call besides those for the voters' statuses. So it lacks read replicas and the objects of other
// Workers, and each home is measured against an equal part of the limit.

import { PLAN_LIMITS, type Plan } from "../../common/plan-limits.ts";
import type { ReplicaStatus } from "../../durable/wire/protocol.ts";
import type { HomeList } from "../../routing/regions/homes.ts";

export interface AccountStorage {
  readonly usedBytes: number;
  /** This home's part of the account's storage. */
  readonly limitBytes: number;
}

interface Deployment {
  readonly settings: { readonly HALO_PLAN: Plan };
  readonly homes: { readonly list: HomeList };
}

type Report = Pick<ReplicaStatus, "standby" | "storedBytes"> | { readonly error: string };

/** `shards`: the reports of each shard's voters. Returns undefined if the plan has no limit. */
export function accountStorageOf(
  { homes, settings }: Deployment,
  shards: readonly (readonly Report[])[],
): AccountStorage | undefined {
  const { accountStorageBytes } = PLAN_LIMITS[settings.HALO_PLAN];
  if (accountStorageBytes === null) return undefined;
  const limitBytes = Math.floor(accountStorageBytes / homes.list.length);
  return { usedBytes: shards.reduce((sum, reports) => sum + bytesOfShard(reports), 0), limitBytes };
}

/** The standby, and each voter that has not answered, count as much as the largest database that is known. */
function bytesOfShard(reports: readonly Report[]): number {
  const statuses = reports.flatMap((report) => ("error" in report ? [] : [report]));
  const sizes = statuses.map(({ storedBytes = 0 }) => storedBytes);
  const unknown = reports.length - statuses.length + (statuses.some(({ standby }) => standby !== undefined) ? 1 : 0);
  return sizes.reduce((sum, bytes) => sum + bytes, unknown * Math.max(0, ...sizes));
}

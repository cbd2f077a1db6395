// Pure. How much one cron invocation may do. The plan limits the calls of an invocation, so all homes share the budget.

import type { Plan } from "../../common/plan-limits.ts";

/** The most shards that a health check examines, and places. */
export interface ShardBudget {
  readonly examined: number;
  readonly placed: number;
}

/**
 * The budget of one invocation, by plan. An invocation may make 10,000 calls, or 1,000 on the free plan. With five
 * replicas, a shard's examination takes 15 to 40 calls, a replica replacement about 30, and its placement up to 250. A
 * placement search adds up to 84. Repeated calls and former standbys add about 100 on the free plan, and the
 * objects of earlier incarnations 64.
 */
export const HEALTH_CHECK_SHARDS_MAX = {
  paid: { examined: 64, placed: 8 },
  free: { examined: 8, placed: 1 },
} as const satisfies Record<Plan, ShardBudget>;

/**
 * The share of the home at `index` among `count` homes. What cannot be divided evenly goes to the homes from `first` on.
 * Callers vary `first`, so that every home gets its turn.
 */
export function shareOfHome(plan: Plan, index: number, count: number, first: number): ShardBudget {
  const rank = (index - first + count) % count;
  const share = (total: number) => Math.floor(total / count) + (rank < total % count ? 1 : 0);
  const { examined, placed } = HEALTH_CHECK_SHARDS_MAX[plan];
  return { examined: share(examined), placed: share(placed) };
}

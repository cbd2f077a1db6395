// The kinds of fault. They include those of the shard simulator, so a new kind there does not compile without one here.

import type { FaultKind as ShardFaultKind } from "../../../simulation/swarm.ts";

export type FaultKind =
  | ShardFaultKind
  | "crash_at_commit"
  | "shard_outage"
  | "new_objects_fail"
  | "route"
  | "edge_route"
  | "lossy"
  | "late_commits"
  | "error_rate"
  | "lost_replies"
  | "damage"
  | "lost_voter"
  | "lost_directory"
  | "lost_copy"
  | "dead_relay"
  | "slow_relay"
  | "daily_limit"
  | "spending_limit"
  | "edit"
  | "kept_isolates"
  | "resize"
  | "cron"
  | "background_pause"
  | "early_end"
  | "few_subrequests"
  | "burst"
  | "hot_key";

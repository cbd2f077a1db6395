// Extrapolates the rewrites of a full cluster on the free plan. Only the rule of the reservations is production code.

import { FREE_STORAGE_BYTES_MAX } from "../../common/keys/budget.ts";
import { PLAN_LIMITS } from "../../common/plan-limits.ts";
import { reserveCompactionRows } from "../../durable/directory/compaction-budget.ts";
import { STORED_SHARE_MAX } from "../../durable/persistence/checkpoint.ts";
import { DEFAULT_TREE_LIMITS, rowsToWrite } from "../../durable/persistence/lsm/tree.ts";
import { COMPACTION_OVERHEAD_ROWS } from "../../durable/persistence/sql-storage.ts";
import { COLLECTION_ROWS, COMPACTION_SCHEDULE } from "../../worker/health-check/compaction.ts";
import { CRON_MS, DAY_MS } from "../autopilot/scenario.ts";
import { sum } from "../harness/statistics.ts";

const SHARDS = 2;
const COPIES = 4;

/**
 * Both shards are due at once, and each health check tries one step. `rowsPerByte`: the rows that a rewrite reserves for
 * each byte of the storage budget. Returns the largest share of the daily rows within any 24 hours, and the days from a
 * removal until the last rewrite begins.
 */
export function fullFreeCluster(rowsPerByte: number) {
  const stored = new Map<string, unknown>();
  const kv = {
    get: (key: string) => stored.get(key),
    put: (key: string, value: unknown) => void stored.set(key, value),
    list: () => stored,
  };
  const granted: { readonly atMs: number; readonly rows: number }[] = [];
  let nowMs = COMPACTION_SCHEDULE.periodMs;
  const reserve = (rows: number) => {
    do nowMs += CRON_MS;
    while (!reserveCompactionRows({ kv }, rows, nowMs));
    granted.push({ atMs: nowMs, rows });
  };
  const liveRows = rowsToWrite(STORED_SHARE_MAX * FREE_STORAGE_BYTES_MAX, DEFAULT_TREE_LIMITS);
  const rewriteRows = Math.min(Math.ceil(rowsPerByte * FREE_STORAGE_BYTES_MAX), liveRows + COMPACTION_OVERHEAD_ROWS);
  for (let shard = 0; shard < SHARDS; shard++) reserve(COLLECTION_ROWS.first);
  nowMs += COMPACTION_SCHEDULE.keepLogMs;
  for (let copy = 0; copy < SHARDS * COPIES; copy++) reserve(rewriteRows);
  const rowsFrom = (fromMs: number) =>
    sum(granted.filter(({ atMs }) => atMs >= fromMs && atMs < fromMs + DAY_MS).map(({ rows }) => rows));
  const worstRows = Math.max(...granted.map(({ atMs }) => rowsFrom(atMs)));
  return { rewriteRows, share: worstRows / (PLAN_LIMITS.free.rowsWrittenPerDay ?? Number.NaN), days: nowMs / DAY_MS };
}

// Limits the rows that periodic compaction writes on the free plan. The quota belongs to the account, so the Directory
// of the main home keeps one list of reservations for all homes.
//
// Invariant: the work that runs on any day has reserved at most COMPACTION_ROWS_SHARE of that day's rows, unless a
// single step needs more.

import { PLAN_LIMITS } from "../../common/plan-limits.ts";
import { type FormattedStorage, putWithFormat } from "../persistence/stored-format.ts";

const RESERVATIONS_KEY = "compaction_rows";
export const COMPACTION_ROWS_SHARE = 1 / 5;
/** How long a reservation counts. It exceeds a day, because work that begins before midnight may end after it. */
const WINDOW_MS = 25 * 3_600_000;
/** Smaller reservations are raised to this size, which limits the list to 1,000 entries. */
const ROWS_MIN = 20;

type Reservation = readonly [atMs: number, rows: number];

/** Returns whether `rows` may be written now. */
export function reserveCompactionRows(storage: Pick<FormattedStorage, "kv">, wanted: number, nowMs: number): boolean {
  const rowsMax = COMPACTION_ROWS_SHARE * (PLAN_LIMITS.free.rowsWrittenPerDay ?? Number.POSITIVE_INFINITY);
  const rows = Math.max(wanted, ROWS_MIN);
  const stored = (storage.kv.get(RESERVATIONS_KEY) ?? []) as readonly Reservation[];
  const recent = stored.filter(([atMs]) => nowMs - atMs < WINDOW_MS);
  const reserved = recent.reduce((sum, [, earlier]) => sum + earlier, 0);
  // A step that exceeds the whole budget gets a day of its own. Otherwise it could never run.
  if (reserved > 0 && reserved + rows > rowsMax) return false;
  putWithFormat(storage, RESERVATIONS_KEY, [...recent, [nowMs, rows]]);
  return true;
}

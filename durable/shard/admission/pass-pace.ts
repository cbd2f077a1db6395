// Pure. Paces the passes of garbage collection that callers can cause, by what they cost. Each pass adds a debt, which time
// pays off (the generic cell rate algorithm). So a full shard reads about one row a second to find dead data, however
// many writes it refuses.

import { PART_BYTES_MAX } from "../../../common/keys/limits.ts";
import type { PassPace } from "../../store/model/entry.ts";

/** The debt for each row that a pass reads from the database. */
const MS_PER_ROW = 1_000;
/** The highest debt for one pass. It is below the time between two health checks. */
export const PASS_COST_MS_MAX = 300_000;
/** The highest debt, in passes. */
const DEBT_MAX = 4;
/** A pass is free if it finds this share of the shard dead, or one whole part. The writes of that data have cost more. */
const FREE_PASS_SHARE = 1 / 32;

export const NO_DEBT: PassPace = { costMs: 0, paidMs: 0 };

export interface PassWork {
  /** An estimate of the rows that the pass has read from the database. */
  readonly rowsRead: number;
  /** The bytes of all rows that it has seen. */
  readonly seenBytes: number;
  /** The bytes that it has removed, or has newly found dead. */
  readonly freedBytes: number;
}

/** How many passes are not paid off yet. */
export function debtOf({ costMs, paidMs }: PassPace, nowMs: number): number {
  // A higher debt means that the clock was set back.
  const debt = paidMs <= nowMs ? 0 : (paidMs - nowMs) / costMs;
  return debt > DEBT_MAX ? 0 : debt;
}

/** The pace after a pass that has ended at `nowMs`. */
export function charged(pace: PassPace, { rowsRead, seenBytes, freedBytes }: PassWork, nowMs: number): PassPace {
  const costMs = Math.min(PASS_COST_MS_MAX, Math.max(1, Math.ceil(rowsRead)) * MS_PER_ROW);
  const enoughBytes = Math.max(1, Math.min(PART_BYTES_MAX, seenBytes * FREE_PASS_SHARE));
  const debt = debtOf(pace, nowMs) + Math.max(0, 1 - freedBytes / enoughBytes);
  return { costMs, paidMs: Math.floor(nowMs + Math.min(DEBT_MAX, debt) * costMs) };
}

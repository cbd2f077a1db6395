// What repeated refusals may cost. They take no longer than stored writes, and read at most five times as many rows.

import type { Call } from "../../call.ts";
import { SMALL_BUDGET_BYTES } from "../../releases.ts";
import type { Visit } from "../../visit.ts";
import type { World } from "../../world.ts";
import { type Books, isFull } from "./books.ts";

const WRITES = 16;
const EVERY_MS = 4_000;
/** A series is longer than a minute, in which a busy shard makes one pass in any case. */
export const SERIES_MS = WRITES * EVERY_MS;
const ROWS_FACTOR = 5;
/** One pass over a full shard reads about this many blocks. Stored writes count as having caused one. */
const PASS_ROWS = SMALL_BUDGET_BYTES / 8_192;
/** By this much, the median times of two series may differ by chance. */
const SLACK_MS = 50;

export interface Series {
  readonly calls: readonly Call[];
  /** The rows that all objects have read meanwhile. */
  readonly rows: number;
}

export async function runSeries(world: World, visit: Visit, write: () => Promise<Call>): Promise<Series> {
  const rowsNow = () => world.objects.reduce((sum, { disk }) => sum + disk.rowsRead, 0);
  const [before, calls] = [rowsNow(), [] as Call[]];
  while (calls.length < WRITES) {
    const [call] = await Promise.all([write(), visit.sleep(EVERY_MS)]);
    calls.push(call);
  }
  return { calls, rows: rowsNow() - before };
}

export function judgeRefusals(world: World, books: Books, stored: Series, refused: Series): void {
  const [first, last] = [stored.calls[0], refused.calls.at(-1)] as [Call, Call];
  const topologies = world.topologies.during(first.space.home, first.startMs, last.endMs);
  const refusals = refused.calls.filter(isFull);
  world.note("drill", `stored: ${summaryOf(stored)}; ${refusals.length} refused: ${summaryOf(refused)}`);
  // A move reads rows of its own, and may free space.
  if (topologies.length > 1 || !books.isCalm(first.startMs, last.endMs) || refusals.length < WRITES / 2) return;
  world.judged("repeated refusals are quick and cheap");
  const detail = `${summaryOf(refused)}, and stored writes ${summaryOf(stored)}`;
  if (medianMsOf(refusals) > medianMsOf(stored.calls) + SLACK_MS) books.report("refusals are slow", last, detail);
  if (refused.rows > ROWS_FACTOR * Math.max(stored.rows, PASS_ROWS))
    books.report("refusals read too many rows", last, detail);
}

function medianMsOf(calls: readonly Call[]): number {
  const times = calls.map(({ startMs, endMs }) => endMs - startMs).sort((one, other) => one - other);
  return times[times.length >> 1] ?? 0;
}

const summaryOf = ({ calls, rows }: Series) => `${rows} rows, and a median of ${Math.round(medianMsOf(calls))} ms`;

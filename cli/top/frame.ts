// Pure. Formats a view for `halo top`: as a screen of lines on a terminal, elsewhere as one line.

import type { ClusterChange, ClusterView, ShardView } from "../../worker/admin/admin-schemas.ts";
import type { Rates, Sample } from "../shared/rates.ts";
import { shardStatus } from "../shared/shard-status.ts";
import { printable } from "../terminal/escape.ts";
import { type Cell, type Paint, tableLines } from "../terminal/table.ts";
import { formatBytes, formatCount, formatRate, formatShare, plural } from "../terminal/units.ts";
import { replicaCells, slotsOf } from "../view.ts";

const NO_RATES: Rates = { reads: 0, writes: 0, batches: 0, elections: 0 };

export interface Moment {
  readonly view: ClusterView;
  /** The rates since the previous view. Undefined: this view is the first. */
  readonly rates: Sample | undefined;
  /** The latest changes, oldest first. */
  readonly changes: readonly ClusterChange[];
  /** Why the view is out of date. Undefined: it is current. */
  readonly stale: string | undefined;
}

export interface Paints {
  readonly title: Paint;
  readonly bad: Paint;
  readonly warning: Paint;
}

const COLUMNS = [
  { title: "SHARD", align: "right" },
  { title: "STATE" },
  { title: "SLOTS", align: "right" },
  { title: "KEYS", align: "right" },
  { title: "BYTES", align: "right" },
  { title: "READS/S", align: "right" },
  { title: "WRITES/S", align: "right" },
  { title: "TERM", align: "right" },
  { title: "LEADER" },
  { title: "FOLLOWERS (LAG)" },
] as const;

const HIT_COLUMNS = [
  { title: "NAMESPACE" },
  { title: "READS", align: "right" },
  { title: "HITS", align: "right" },
  { title: "NEAR CACHE", align: "right" },
] as const;
const NAMESPACES_SHOWN_MAX = 5;

/** The number of lines outside the tables: the summary and blank lines. */
const LINES_BESIDE = 6;
const CHANGES_SHOWN_MIN = 3;

export function screenLines({ view, rates, changes, stale }: Moment, paints: Paints, height: number): string[] {
  const lines = [paints.title(summaryLine(view)), summaryOfLoad(view, rates)];
  if (stale !== undefined) lines.push(paints.bad(printable(`stale since ${timeOf(view.recordedAt)}: ${stale}`)));
  lines.push("");
  const ratesOf = new Map(rates?.shards.map((found) => [found.shard, found]));
  const table = tableLines(
    COLUMNS,
    view.shards.map((shard) => rowOf(shard, ratesOf.get(shard.shard), paints)),
    paints.title,
  );
  const hits = hitLines(view, paints);
  const capacity = Math.max(CHANGES_SHOWN_MIN, height - LINES_BESIDE - table.length - hits.length);
  const tableCapacity = Math.max(2, height - LINES_BESIDE - hits.length - CHANGES_SHOWN_MIN);
  lines.push(...table.slice(0, tableCapacity));
  if (table.length > tableCapacity) lines.push(`… ${plural(table.length - tableCapacity, "more shard")}`);
  lines.push(...hits, "", ...changes.slice(-capacity).map(changeLine));
  return lines.slice(0, height);
}

/** Shows the hit ratio of each namespace in the last minutes. Returns no lines if there were no reads. */
function hitLines({ hits }: ClusterView, { title }: Paints): string[] {
  if (hits.length === 0) return [];
  const rows = hits
    .slice(0, NAMESPACES_SHOWN_MAX)
    .map((one) => [
      one.namespace || "(default)",
      formatCount(one.reads),
      formatShare(one.hits, one.reads),
      formatShare(one.nearCacheHits, one.reads),
    ]);
  return ["", ...tableLines(HIT_COLUMNS, rows, title)];
}

function summaryLine(view: ClusterView): string {
  const replicas = view.shards.flatMap((shard) => shard.replicas);
  const alive = replicas.filter(({ error }) => error === null).length;
  return printable(
    `${view.cluster} ${view.version}  epoch ${view.epoch}  ${plural(view.shards.length, "shard")}  ${alive}/${plural(replicas.length, "replica")}  ${timeOf(view.recordedAt)}`,
  );
}

function summaryOfLoad({ hits, shards, moves }: ClusterView, { reads, writes, elections }: Rates = NO_RATES): string {
  const keys = shards.reduce((sum, shard) => sum + shard.keys, 0);
  const bytes = shards.reduce((sum, shard) => sum + shard.bytes, 0);
  const found = hits.reduce((sum, one) => sum + one.hits, 0);
  const asked = hits.reduce((sum, one) => sum + one.reads, 0);
  const moving = slotsOf(moves.pending) + slotsOf(moves.cancelled);
  const parts = [
    plural(keys, "key"),
    formatBytes(bytes),
    `${formatRate(reads)} reads/s`,
    `${formatRate(writes)} writes/s`,
  ];
  if (asked > 0) parts.push(`${formatShare(found, asked)} hits`);
  if (elections > 0) parts.push(`${formatRate(elections)} elections/s`);
  if (moving > 0) parts.push(`${plural(moving, "slot")} to move`);
  return parts.join("  ");
}

function rowOf(shard: ShardView, rates: Rates = NO_RATES, paints: Paints): Cell[] {
  return [
    shard.shard,
    shard.state,
    shard.slots,
    formatCount(shard.keys),
    formatBytes(shard.bytes),
    formatRate(rates.reads),
    formatRate(rates.writes),
    shard.term ?? "-",
    ...replicaCells(shard, paints),
  ];
}

/** Formats the view as one line, for a file or for a terminal that cannot redraw. */
export function viewLine({ view, rates }: Moment): string {
  const suspected = view.shards.flatMap((shard) => shard.replicas).filter(({ health }) => health !== "alive");
  const leaderless = view.shards.filter((shard) => shardStatus(shard) === "no leader").length;
  const lags = view.shards.flatMap((shard) => shard.replicas.map(({ lag }) => lag ?? 0));
  const parts = [`epoch ${view.epoch}`, summaryOfLoad(view, rates), `lag ${Math.max(0, ...lags)}`];
  if (leaderless > 0) parts.push(`${plural(leaderless, "shard")} without a leader`);
  if (suspected.length > 0)
    parts.push(`suspect: ${suspected.map(({ name, health }) => `${name} ${health}`).join(", ")}`);
  return printable(`${timeOf(view.recordedAt)}  ${parts.join("  ")}`);
}

export function changeLine({ recordedAt, shard, text }: ClusterChange): string {
  return printable(`${timeOf(recordedAt)}  ${shard === undefined ? "" : `shard ${shard}: `}${text}`);
}

function timeOf(recordedAt: number): string {
  return new Date(recordedAt).toISOString().slice(11, 19);
}

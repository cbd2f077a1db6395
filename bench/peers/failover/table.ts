// Pure. The figures of the failover benchmark, and their table on the benchmarks page.

import { median, spread } from "../../harness/statistics.ts";
import { markdown } from "../../world/markdown.ts";
import { withParts } from "../../world/recording.ts";
import { FAULTS, type Fault } from "./group.ts";

export interface Row {
  readonly title: string;
  readonly gaps_ms: Readonly<Record<Fault, readonly number[]>>;
  /** Acknowledged writes a second, in each round without a fault. */
  readonly rates: readonly number[];
  readonly acknowledged_writes: number;
  readonly lost_keys: readonly string[];
}

export interface FailoverFigures {
  readonly rows: readonly Row[];
  readonly faults: number;
  readonly writers: number;
  readonly cores: number;
  readonly etcd: string;
}

const whole = (figure: number) => Math.round(figure).toLocaleString("en-US");

export function failoverTable({ rows, faults, writers, cores, etcd }: FailoverFigures): string {
  const rate = `Writes a second, ${writers} writers`;
  const head = ["Store", "Leader killed", "Leader frozen", rate, "Acknowledged writes", "Lost"];
  const cells = rows.map(({ title, gaps_ms, rates, acknowledged_writes, lost_keys }) => [
    title,
    ...FAULTS.map((fault) => spread(gaps_ms[fault])).map((gap) => `${whole(gap.median)} ms (${whole(gap.max)})`),
    ...[median(rates), acknowledged_writes, lost_keys.length].map(whole),
  ]);
  const source = `Each row comes from ${faults} faults of each kind, on one machine with ${cores} cores. The version of etcd is ${etcd}.`;
  return `${markdown(head, cells)}\n\n${source}`;
}

export function withFailover(page: string, figures: FailoverFigures): string {
  return withParts(page, "peers --only failover", { etcd: failoverTable }, figures);
}

// Charts of the cluster's traffic since the page was opened.

import { count, rate } from "../format.ts";
import { samples } from "../live.ts";
import type { ShardRates } from "../rates.ts";
import { shardColour } from "../theme.ts";
import { Chart } from "./chart.tsx";

/** The most lines in one chart. If there are more shards, the chart shows the busiest. */
const SHARDS_MAX = 8;

export function TrafficChart() {
  const list = samples.value;
  return (
    <Chart
      label="Traffic"
      unit="per second"
      times={list.map(({ recordedAt }) => recordedAt)}
      format={rate}
      height={240}
      series={[
        { name: "Reads", colour: "chart-1", values: list.map(({ reads }) => reads) },
        { name: "Writes", colour: "chart-2", values: list.map(({ writes }) => writes) },
      ]}
    />
  );
}

export function BatchChart() {
  const list = samples.value;
  return (
    <Chart
      label="Writes per batch"
      unit="on average"
      times={list.map(({ recordedAt }) => recordedAt)}
      format={rate}
      series={[
        {
          name: "Writes per log entry",
          colour: "chart-2",
          values: list.map(({ writes, batches }) => (writes === null || !batches ? null : writes / batches)),
        },
      ]}
    />
  );
}

export function LagChart() {
  const list = samples.value;
  return (
    <Chart
      label="Replication lag"
      unit="entries"
      times={list.map(({ recordedAt }) => recordedAt)}
      format={count}
      isInteger
      series={[{ name: "Maximum lag", colour: "chart-3", values: list.map(({ lagMax }) => lagMax) }]}
    />
  );
}

export function ShardChart({ label, of }: { readonly label: string; readonly of: "reads" | "writes" }) {
  const list = samples.value;
  const busiest = (list.at(-1)?.shards ?? [])
    .toSorted((one, other) => (other[of] ?? 0) - (one[of] ?? 0))
    .slice(0, SHARDS_MAX)
    .map(({ shard }) => shard)
    .sort((one, other) => one - other);
  const figureOf = (shards: readonly ShardRates[], shard: number) =>
    shards.find((found) => found.shard === shard)?.[of] ?? null;
  return (
    <Chart
      label={label}
      unit="per second"
      times={list.map(({ recordedAt }) => recordedAt)}
      format={rate}
      series={busiest.map((shard) => ({
        name: `Shard ${shard}`,
        colour: shardColour(shard),
        values: list.map(({ shards }) => figureOf(shards, shard)),
      }))}
    />
  );
}

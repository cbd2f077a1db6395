// Charts of latencies.

import { useEffect } from "preact/hooks";
import { milliseconds } from "../format.ts";
import { type Latencies, latencies, watchLatencies } from "../latencies.ts";
import { Panel } from "../parts/panel.tsx";
import { Chart } from "./chart.tsx";

export function LatencyPanels() {
  useEffect(watchLatencies, []);
  return (
    <>
      <LatencyPanel title="Read latency" note="sampled from one edge isolate" of="reads" />
      <LatencyPanel title="Write latency" note="sampled from one edge isolate" of="writes" />
      <LatencyPanel title="Commit latency" note="from propose to apply, across all leaders" of="commits" />
    </>
  );
}

interface LatencyPanelProps {
  readonly title: string;
  readonly note: string;
  readonly of: Exclude<keyof Latencies, "recordedAt">;
}

function LatencyPanel({ title, note, of }: LatencyPanelProps) {
  const list = latencies.value;
  return (
    <Panel title={title} note={note}>
      <Chart
        label={title}
        unit="milliseconds"
        times={list.map(({ recordedAt }) => recordedAt)}
        format={milliseconds}
        series={[
          { name: "median", colour: "chart-1", values: list.map((point) => point[of].p50) },
          { name: "99th percentile", colour: "chart-4", values: list.map((point) => point[of].p99) },
        ]}
      />
    </Panel>
  );
}

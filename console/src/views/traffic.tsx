// The cluster's traffic: rates over time, read replicas, hit ratios, and the keys that are read most.

import { LatencyPanels } from "../charts/latency-charts.tsx";
import { BatchChart, LagChart, ShardChart, TrafficChart } from "../charts/traffic-charts.tsx";
import { samples } from "../live.ts";
import { Hits } from "../parts/hits.tsx";
import { HotKeys } from "../parts/hot-keys.tsx";
import { Panel } from "../parts/panel.tsx";
import { Regions } from "../parts/regions.tsx";

export function TrafficView() {
  const note = samples.value.length < 2 ? "collecting since this page was opened" : undefined;
  return (
    <>
      <Panel title="Traffic" note={note}>
        <TrafficChart />
      </Panel>
      <div class="columns even">
        <Panel title="Reads by shard">
          <ShardChart label="Reads by shard" of="reads" />
        </Panel>
        <Panel title="Writes by shard">
          <ShardChart label="Writes by shard" of="writes" />
        </Panel>
        <LatencyPanels />
        <Panel title="Group commit">
          <BatchChart />
        </Panel>
        <Panel title="Replication lag">
          <LagChart />
        </Panel>
      </div>
      <Regions />
      <Hits />
      <HotKeys />
    </>
  );
}

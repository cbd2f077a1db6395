// The README's picture: the requests that fail during each fault, for Halo and for one plain Durable Object.

import * as echarts from "echarts";
import { type Comparison, FAULT_TITLES } from "./comparison-report.ts";
import type { Fault } from "./subject.ts";

const SHOWN: readonly Fault[] = ["hang", "stall", "rejecting", "read_only", "data_centre"];

const BARS = [
  { store: "plain_object", name: "One Durable Object", color: "#9ca3af" },
  { store: "halo", name: "Halo, three replicas", color: "#2563eb" },
] as const;

/** Returns SVG. */
export function availabilityPlot({ faults }: Comparison): string {
  const percentOf = (share = Number.NaN) => Number((share * 100).toFixed(share < 0.1 ? 1 : 0));
  const chart = echarts.init(null, null, { renderer: "svg", ssr: true, width: 760, height: 360 });
  chart.setOption({
    animation: false,
    backgroundColor: "#ffffff",
    title: {
      text: "Failed requests during a fault",
      subtext: "Simulated, not measured on Cloudflare",
      left: 12,
      top: 10,
    },
    legend: { top: 18, right: 16, itemGap: 30 },
    grid: { left: 220, right: 56, top: 72, bottom: 16 },
    xAxis: { type: "value", max: 100, show: false },
    yAxis: {
      type: "category",
      data: SHOWN.map((fault) => FAULT_TITLES[fault]),
      inverse: true,
      axisLabel: { fontSize: 13 },
    },
    series: BARS.map(({ store, name, color }) => ({
      name,
      color,
      type: "bar",
      barMinHeight: 2,
      label: { show: true, position: "right", formatter: "{c}%" },
      data: SHOWN.map((fault) => percentOf(faults[fault]?.[store].failed_share)),
    })),
  });
  const svg = chart.renderToSVGString();
  chart.dispose();
  // Removes the styles, which only serve hover effects that an image cannot show.
  return svg
    .replace(/<style.*<\/style>/s, "")
    .replace(">", "><title>Failed requests during a fault, simulated</title>");
}

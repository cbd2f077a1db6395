// Pure. The comparison as Markdown tables and as a plot.

import * as echarts from "echarts";
import { type Comparison, type Latency, STORES, type Store } from "./comparison.ts";

const STORE_TITLES: Readonly<Record<Store, string>> = {
  halo: "Halo",
  one_voter: "one voter",
  plain_object: "plain object",
};
const COLOURS = ["#3b6ea5", "#8fb3d9", "#9aa5b1"];

function rowsOf({
  latency,
  drawn,
}: Pick<Comparison, "latency" | "drawn">): readonly [title: string, stores: Record<Store, Latency>][] {
  return [...Object.entries(latency), ["drawn", drawn.steady]];
}

export function comparisonTables(comparison: Comparison): string {
  return [latencyTable, faultTable, loadText, placementTable].map((section) => section(comparison)).join("\n\n");
}

export function latencyTable(comparison: Pick<Comparison, "latency" | "drawn">): string {
  const times = ({ p50_ms, p99_ms }: Latency["get"]) => `${Math.round(p50_ms)}/${Math.round(p99_ms)}`;
  const latencies = rowsOf(comparison).map(([title, stores]) => [
    title,
    ...STORES.map((store) => {
      const { get, put, dollars_per_million } = stores[store];
      return `${times(get)}, ${times(put)}, $${dollars_per_million.toFixed(2)}`;
    }),
  ]);
  return markdown(["GET, PUT (p50/p99 ms), price per million", ...Object.values(STORE_TITLES)], latencies);
}

export function faultTable({ faults }: Pick<Comparison, "faults">): string {
  const failures = Object.entries(faults).map(([fault, stores]) => [
    fault,
    ...Object.values(stores).map((one) => `${(one.failed_share * 100).toFixed(1)}%, ${Math.round(one.slowest_put_ms)}`),
  ]);
  return markdown(["failed requests, slowest PUT (ms)", STORE_TITLES.halo, STORE_TITLES.plain_object], failures);
}

export function loadText({ contended, idle_hour }: Pick<Comparison, "contended" | "idle_hour">): string {
  const [commits, peak, other] = Object.values(contended).map(Math.round);
  return (
    `Transactions on 3 of 12 keys in 4 shards peak at ${peak} commits a second. At twice that load, ${commits} commit, and the p99 of\n` +
    `other PUTs is ${other} ms. An idle hour has ${idle_hour.calls} calls and ${idle_hour.rows} rows.`
  );
}

export function placementTable({ placement }: Pick<Comparison, "placement">): string {
  const figures = [
    ["get", "p50_ms"],
    ["get", "p99_ms"],
    ["put", "p50_ms"],
  ] as const;
  const ratios = Object.entries(placement.latency).map(([traffic, { halo, placed, plain_object }]) => [
    traffic,
    ...figures.map(([kind, figure]) =>
      [halo, placed].map((store) => (store[kind][figure] / plain_object[kind][figure]).toFixed(2)).join(" → "),
    ),
  ]);
  const percent = (share: number) => `${(share * 100).toFixed(1)}%`;
  const { without_majority: lost, placed_data_centre_fault: fault } = placement;
  return (
    `${markdown(["÷ plain object, drawn; before → after `place`", "GET p50", "GET p99", "PUT p50"], ratios)}\n\n` +
    `Without the largest data centre, ${percent(lost.halo)} of shards have no majority. After \`place\`, ${percent(lost.placed)} have none, and\n` +
    `${percent(fault.failed_share)} of requests fail.`
  );
}

function markdown(head: readonly string[], rows: readonly (readonly string[])[]): string {
  return [head, head.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n");
}

/** Returns SVG with four panels: median GET and PUT by traffic, and failed requests and the slowest PUT by fault. */
export function comparisonPlot(comparison: Comparison): string {
  const rows = rowsOf(comparison);
  const faults = Object.entries(comparison.faults);
  const ofTraffic = (kind: "get" | "put") => ({
    title: `${kind.toUpperCase()}, median ms`,
    names: rows.map(([title]) => title),
    valuesOf: (store: Store) => rows.map(([, stores]) => stores[store][kind].p50_ms),
  });
  const ofFaults = (title: string, figure: "failed_share" | "slowest_put_ms", scale: number) => ({
    title,
    names: faults.map(([fault]) => fault),
    valuesOf: (store: Store) =>
      store === "one_voter" ? [] : faults.map(([, stores]) => stores[store][figure] * scale),
  });
  const panels = [
    ofTraffic("get"),
    ofTraffic("put"),
    ofFaults("Failed requests, %", "failed_share", 100),
    ofFaults("Slowest PUT, ms", "slowest_put_ms", 1),
  ];
  const corner = (at: number) => ({ left: 50 + (at % 2) * 460, top: 80 + Math.floor(at / 2) * 270 });
  const chart = echarts.init(null, null, { renderer: "svg", ssr: true, width: 940, height: 600 });
  chart.setOption({
    animation: false,
    backgroundColor: "#ffffff",
    color: COLOURS,
    legend: { top: 8, right: 30 },
    title: [
      { text: "Simulated, not measured on Cloudflare", left: 45, top: 5, textStyle: { fontSize: 15 } },
      ...panels.map(({ title }, at) => ({
        text: title,
        left: corner(at).left - 5,
        top: corner(at).top - 38,
        textStyle: { fontSize: 13 },
      })),
    ],
    grid: panels.map((_, at) => ({ ...corner(at), width: 400, height: 200 })),
    xAxis: panels.map(({ names }, gridIndex) => ({ type: "category", data: names, gridIndex })),
    yAxis: panels.map((_, gridIndex) => ({ type: "value", gridIndex })),
    series: panels.flatMap(({ valuesOf }, at) =>
      STORES.filter((store) => valuesOf(store).length > 0).map((store) => ({
        name: STORE_TITLES[store],
        type: "bar",
        xAxisIndex: at,
        yAxisIndex: at,
        label: { show: true, position: "top", fontSize: 10 },
        data: valuesOf(store).map(Math.round),
      })),
    ),
  });
  const svg = chart.renderToSVGString();
  chart.dispose();
  // The styles are for hovering, which an image does not have.
  return svg.replace(/<style.*<\/style>/s, "").replace(">", "><title>Halo beside one plain object, simulated</title>");
}

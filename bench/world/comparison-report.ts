// Pure. The comparison as Markdown tables and as a plot.

import * as echarts from "echarts";
import PRICES from "../../common/list-prices.json" with { type: "json" };
import { type Applications, applicationsTable } from "./applications.ts";
import {
  type compareIdeal,
  type compareLoad,
  type compareRealistic,
  type Latency,
  type Measured,
  STORES,
  type Store,
  TRAFFIC,
  TRAFFIC_NAMES,
  type TrafficName,
} from "./comparison.ts";
import type { comparePlacement, Faults } from "./faults.ts";
import type { Homes, Layout, Medians } from "./homes.ts";
import { markdown } from "./markdown.ts";
import type { QuorumReads } from "./quorum-reads.ts";
import type { Fault } from "./subject.ts";

type Figures<Measure extends () => unknown> = Awaited<ReturnType<Measure>>;
export type Comparison = Figures<typeof compareRealistic> &
  Figures<typeof compareIdeal> &
  Figures<typeof compareLoad> &
  Figures<typeof comparePlacement> &
  Applications &
  Faults &
  Homes &
  QuorumReads;

const STORE_TITLES: Readonly<Record<Measured, string>> = {
  halo: "Halo",
  one_voter: "one voter",
  plain_object: "plain object",
  unplaced: "Halo before placement",
};
const COLOURS = ["#3b6ea5", "#8fb3d9", "#9aa5b1"];

/** The marked parts of the documentation that show these figures, by page and name. */
export const PAGE_PARTS: Readonly<Record<string, Readonly<Record<string, (comparison: Comparison) => string>>>> = {
  "README.md": { comparison: readmeTable },
  "docs/reference/cost.md": { traffic: monthlyTable },
  "docs/pricing.md": { applications: applicationsTable },
  "docs/understand/benchmarks.md": { speed: speedTable, failures: failureTable, regions: regionTable },
  "bench/README.md": {
    realistic: realisticTable,
    quorum: quorumReadsText,
    faults: faultTable,
    placement: placementText,
    latency: idealTable,
    load: loadText,
    homes: homesText,
  },
};

const SECONDS_PER_MONTH = 30 * 86_400;
const TRAFFIC_TITLES: Readonly<Record<TrafficName, string>> = {
  busy: "100 strong GETs and 30 PUTs per second",
  steady: "One strong GET per second, one PUT in 10 s",
  hibernated: "One request in 30 s",
  cold: "One request in 200 s",
};

/** Formats a share as a percentage. A share above 0 never shows as 0%. */
export function percent(share: number): string {
  if (share > 0 && share < 0.001) return "<0.1%";
  return `${(share * 100).toFixed(share > 0 && share < 0.1 ? 1 : 0)}%`;
}

function monthlyDollars(name: TrafficName, dollarsPerMillion: number): number {
  const traffic = TRAFFIC[name];
  const perSecond = "everySeconds" in traffic ? 1 / traffic.everySeconds : traffic.gets + traffic.puts;
  return (dollarsPerMillion * perSecond * SECONDS_PER_MONTH) / 1e6;
}

function readmeTable({ realistic }: Comparison): string {
  const row = (title: string, cell: (store: Store) => string) => [title, cell("halo"), cell("plain_object")];
  const median = (title: string, traffic: TrafficName, kind: "get" | "put") =>
    row(title, (store) => `${Math.round(realistic[traffic][store][kind].p50_ms)} ms`);
  const price = (title: string, traffic: TrafficName) =>
    row(title, (store) => `$${realistic[traffic][store].dollars_per_million.toFixed(2)}`);
  return markdown(
    ["Simulated", "Halo", "One Durable Object"],
    [
      median("Median strong read, at 130 requests a second", "busy", "get"),
      median("Median write, at the same rate", "busy", "put"),
      price("Price of a million requests at that rate, without the Worker", "busy"),
      median("Median strong read, at one request in 200 seconds", "cold", "get"),
      price("Price of a million requests at that low rate, without the Worker", "cold"),
      row("Price of a month at that low rate", (store) => {
        const perMillion = realistic.cold[store].dollars_per_million;
        return `$${monthlyDollars("cold", perMillion).toFixed(2)}`;
      }),
    ],
  );
}

function speedTable({ realistic }: Comparison): string {
  const times = ({ p50_ms, p99_ms }: Latency["get"]) => `${Math.round(p50_ms)} (${Math.round(p99_ms)})`;
  const rows = TRAFFIC_NAMES.map((name) => {
    const { halo, plain_object: plain } = realistic[name];
    return [TRAFFIC_TITLES[name], ...[halo.get, plain.get, halo.put, plain.put].map(times)];
  });
  return markdown(["Traffic", "Read, Halo", "Read, one object", "Write, Halo", "Write, one object"], rows);
}

export const FAULT_TITLES = {
  none: "No fault",
  errors: "5% of all calls fail",
  hang: "An object hangs",
  stall: "Its storage stalls",
  rejecting: "It rejects calls as overloaded",
  read_only: "Its database is full",
  damaged: "Its storage is damaged",
  outbound: "It cannot call other objects",
  reset: "It restarts",
  deploy: "A deployment restarts everything",
  data_centre: "The largest data centre is lost",
} as const satisfies Record<Fault, string>;

function failureTable({ faults }: Comparison): string {
  const rows = Object.entries(FAULT_TITLES).map(([fault, title]) => {
    const stores = faults[fault as Fault];
    const failed = STORES.map((store) => percent(stores?.[store].failed_share ?? Number.NaN));
    return [title, ...failed, `${Math.round(stores?.halo.slowest_put_ms ?? Number.NaN)} ms`];
  });
  return markdown(
    ["Fault", "Failed, Halo", "Failed, Halo with one replica", "Failed, one object", "Halo's slowest write"],
    rows,
  );
}

function regionTable({ homes }: Comparison): string {
  const rows = Object.entries(homes.placed_apart.regions).map(([region, { home, homes: several, one_home: one }]) => [
    home === region ? `\`${region}\`` : `\`${region}\`, nearest to \`${home}\``,
    ...[one.get_p50_ms, several.get_p50_ms, one.put_p50_ms, several.put_p50_ms].map((ms) => `${Math.round(ms)}`),
  ]);
  return markdown(["Visitor", "Read, one home", "Read, four homes", "Write, one home", "Write, four homes"], rows);
}

/** Dollars for 30 days, with the Worker requests. */
function monthlyTable({ realistic }: Comparison): string {
  const rows = TRAFFIC_NAMES.map((name) => {
    const cells = STORES.map((store) => {
      const dollars = monthlyDollars(name, realistic[name][store].dollars_per_million + PRICES.workerMillionRequests);
      return dollars.toFixed(dollars < 100 ? 2 : 0);
    });
    return [TRAFFIC_TITLES[name], ...cells];
  });
  return markdown(["Traffic", "Halo, three replicas", "Halo, one replica", "One Durable Object"], rows);
}

export function realisticTable({ realistic }: Pick<Comparison, "realistic">): string {
  return latencyTable(realistic, [...STORES, "unplaced"]);
}

export function idealTable({ latency }: Pick<Comparison, "latency">): string {
  return latencyTable(latency, STORES);
}

function latencyTable<Name extends Measured>(
  latency: Record<TrafficName, Record<Name, Latency>>,
  stores: readonly Name[],
): string {
  const times = ({ p50_ms, p99_ms }: Latency["get"]) => `${Math.round(p50_ms)}/${Math.round(p99_ms)}`;
  const rows = TRAFFIC_NAMES.map((name) => [
    name,
    ...stores.map((store) => {
      const { get, put, dollars_per_million } = latency[name][store];
      return `${times(get)}, ${times(put)}, $${dollars_per_million.toFixed(2)}`;
    }),
  ]);
  return markdown(["GET, PUT (p50/p99 ms), price per million", ...stores.map((store) => STORE_TITLES[store])], rows);
}

export function faultTable({ faults }: Faults): string {
  const rows = Object.entries(faults).map(([fault, stores]) => [
    fault,
    ...STORES.map((store) => {
      const { failed_share, get_p99_ms, put_p99_ms, slowest_put_ms } = stores[store];
      return `${percent(failed_share)}, ${Math.round(get_p99_ms)}/${Math.round(put_p99_ms)}, ${Math.round(slowest_put_ms)}`;
    }),
  ]);
  const titles = STORES.map((store) => STORE_TITLES[store]);
  return markdown(["failed requests, p99 GET/PUT (ms), slowest PUT (ms)", ...titles], rows);
}

export function quorumReadsText({ quorum_reads }: QuorumReads): string {
  const shares = Object.entries(quorum_reads).map(
    ([name, { quorum_share, fallback_share }]) => `${name} ${percent(quorum_share)} (${percent(fallback_share)})`,
  );
  return `The share of GETs that a quorum read serves is, by traffic:\n${shares.join(", ")}.\nIn brackets is the share that falls back to the leader.`;
}

export function loadText({ contended, idle_hour }: Pick<Comparison, "contended" | "idle_hour">): string {
  const [commits, peak, other] = Object.values(contended).map(Math.round);
  return (
    `Transactions on 3 of 12 keys in 4 shards peak at ${peak} commits a second. At twice that load, ${commits} commit, and the p99 of\n` +
    `other PUTs is ${other} ms. An idle hour has ${idle_hour.calls} calls and ${idle_hour.rows} rows.`
  );
}

export function placementText({ placement }: Pick<Comparison, "placement">): string {
  const { without_majority: lost, unplaced_data_centre_fault: fault } = placement;
  return (
    `Before placement, ${percent(lost.unplaced)} of shards lose their majority with the largest data centre, and ${percent(fault.failed_share)} of the requests in\n` +
    `\`data_centre\` fail. After placement, ${percent(lost.placed)} of shards lose it.`
  );
}

export function homesText({ homes }: Homes): string {
  const cell = (medians: Partial<Medians>) => Object.values(medians).map(Math.round).join(" / ");
  const table = (title: string, { regions }: Layout) =>
    markdown(
      [title, "four homes", "one home", "object per key: warm", "cold", "new"],
      Object.entries(regions).map(([region, { home, homes, one_home, object_per_key }]) => [
        home === region ? region : `${region} (uses ${home})`,
        ...[homes, one_home, ...Object.values(object_per_key)].map(cell),
      ]),
    );
  const { homes: several, one_home: one } = homes.dollars_per_million;
  return [
    table("one data centre", homes),
    table("placed apart", homes.placed_apart),
    `At 20 requests a second, a million cost $${several.toFixed(2)} in four homes and $${one.toFixed(2)} in one. With the main home lost, ` +
      `${percent(homes.main_home_lost_failed_share)} of the\nrequests from the other regions fail, and ${percent(homes.one_home_lost_failed_share)} with one home. An idle hour has ${homes.idle_hour_calls} calls.`,
  ].join("\n\n");
}

/** Returns SVG with four panels: median GET and PUT by traffic, and failed requests and the slowest PUT by fault. */
export function comparisonPlot(comparison: Comparison): string {
  const rows = Object.entries(comparison.realistic);
  const faults = Object.entries(comparison.faults).filter(([fault]) => fault !== "none");
  const ofTraffic = (kind: "get" | "put") => ({
    title: `${kind.toUpperCase()}, median ms`,
    names: rows.map(([title]) => title),
    valuesOf: (store: Store) => rows.map(([, stores]) => stores[store][kind].p50_ms),
  });
  const ofFaults = (title: string, figure: "failed_share" | "slowest_put_ms", scale: number) => ({
    title,
    names: faults.map(([fault]) => fault),
    valuesOf: (store: Store) => faults.map(([, stores]) => stores[store][figure] * scale),
  });
  const panels = [
    ofTraffic("get"),
    ofTraffic("put"),
    ofFaults("Failed requests, %", "failed_share", 100),
    ofFaults("Slowest PUT, ms", "slowest_put_ms", 1),
  ];
  // The two panels of traffic share a row. Each panel of faults has its own.
  const corner = (at: number) => ({ left: at === 1 ? 510 : 50, top: 80 + Math.max(0, at - 1) * 270 });
  const chart = echarts.init(null, null, { renderer: "svg", ssr: true, width: 940, height: 870 });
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
    grid: panels.map((_, at) => ({ ...corner(at), width: at < 2 ? 400 : 860, height: 200 })),
    xAxis: panels.map(({ names }, gridIndex) => ({ type: "category", data: names, gridIndex })),
    yAxis: panels.map((_, gridIndex) => ({ type: "value", gridIndex })),
    series: panels.flatMap(({ valuesOf }, at) =>
      STORES.map((store) => ({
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
  // Removes the styles, which only serve hover effects that an image cannot show.
  return svg.replace(/<style.*<\/style>/s, "").replace(">", "><title>Halo beside one plain object, simulated</title>");
}

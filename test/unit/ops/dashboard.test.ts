// Compares the dashboard and the alert rules with the catalogue of metrics. Both may use only existing metrics, and
// must include the important ones. test/system/monitoring/ evaluates the queries.

import { readFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { KEPT_WARN_SHARE } from "../../../common/keys/budget.ts";
import { METRICS, type Metric, type MetricName } from "../../../worker/telemetry/catalogue.ts";

interface Step {
  readonly color: string;
  readonly value: number | null;
}

interface Panel {
  readonly title: string;
  readonly type: string;
  readonly options?: { readonly colorMode?: string };
  readonly fieldConfig?: { readonly defaults: { readonly thresholds?: { readonly steps: readonly Step[] } } };
  readonly targets?: readonly { readonly expr: string; readonly legendFormat: string }[];
}

const dashboard = JSON.parse(readFileSync("tools/grafana/halo.json", "utf8")) as { readonly panels: readonly Panel[] };
const targets = dashboard.panels.flatMap(({ title, targets: of = [] }) => of.map((target) => ({ title, ...target })));
const rules = readFileSync("tools/grafana/alerts.yml", "utf8")
  .split("- alert: ")
  .slice(1)
  .map((rule) => {
    const field = (name: string) => new RegExp(`^ +${name}: (.+)$`, "m").exec(rule)?.[1] ?? "";
    return { name: rule.split("\n")[0], expr: field("expr"), summary: field("summary"), runbook: field("runbook") };
  });

/** The metrics that a query uses, and the labels by which it selects or groups. */
function read(expr: string): { readonly metrics: readonly string[]; readonly labels: readonly string[] } {
  const lists = expr.match(/(?<=\b(?:by|on|ignoring) \()[^)]+|\w+(?=(?:=~?|![=~])")/g) ?? [];
  return { metrics: expr.match(/\bhalo_\w+/g) ?? [], labels: lists.flatMap((list) => list.split(", ")) };
}

function metricOf(name: string): Metric | undefined {
  const histogram = /^(.*)_(?:bucket|sum|count)$/.exec(name)?.[1] as MetricName | undefined;
  if (histogram !== undefined && METRICS[histogram]?.kind === "histogram") return METRICS[histogram];
  const metric: Metric | undefined = METRICS[name as MetricName];
  // Queries use a histogram's buckets, sum or count, never its plain name.
  return metric?.kind === "histogram" ? undefined : metric;
}

/** The section of a page that has this anchor, and the table rows that link to it. Empty if there is no such section. */
function textFor(page: string, anchor: string): string {
  const anchorOf = (section: string) =>
    /^## (.+)/
      .exec(section)?.[1]
      ?.toLowerCase()
      .replaceAll(/[^\w\s-]/g, "")
      .replaceAll(" ", "-");
  const section = page.split(/^(?=## )/m).find((each) => anchorOf(each) === anchor);
  const rows = page.split("\n").filter((line) => line.startsWith("|") && line.includes(`](#${anchor})`));
  return section === undefined ? "" : [section, ...rows].join("\n");
}

/** Metrics that the dashboard must show. */
const IMPORTANT: readonly MetricName[] = [
  "halo_edge_requests_total",
  "halo_edge_request_duration_seconds",
  "halo_replica_reads_total",
  "halo_edge_calls_total",
  "halo_edge_breaker_state",
  "halo_edge_shed_total",
  "halo_replica_up",
  "halo_replica_role",
  "halo_replica_lag_entries",
  "halo_replica_commit_duration_seconds",
  "halo_replica_batch_size",
  "halo_replica_elections_total",
  "halo_replica_lease_renewals_total",
  "halo_replica_snapshot_parts_sent_total",
  "halo_replica_moves_pending",
  "halo_replica_rows_evicted_total",
  "halo_replica_purges_total",
  "halo_replica_hot_keys",
  "halo_replica_shed_total",
  "halo_replica_rpcs_sent_total",
  "halo_replica_rows_written_total",
  "halo_replica_active_seconds_total",
  "halo_replica_database_bytes",
  "halo_replica_kept_bytes",
  "halo_replica_kept_quota_ratio",
];

describe("the dashboard", () => {
  test("has queries", () => expect(targets.length).toBeGreaterThan(40));

  test.each(targets.map(({ title, expr, legendFormat }) => [title, expr, legendFormat] as const))(
    "%s: %s uses only existing metrics and labels",
    (_, expr, legend) => {
      const { metrics, labels } = read(expr);
      expect(metrics.length).toBeGreaterThan(0);
      const known = metrics.map(metricOf);
      expect(metrics.filter((__, at) => known[at] === undefined)).toEqual([]);
      const there = new Set([...known.flatMap((metric) => metric?.labels ?? []), "le", "home"]);
      expect(labels.filter((label) => !there.has(label))).toEqual([]);
      const legends = [...legend.matchAll(/\{\{(\w+)\}\}/g)].map(([, label]) => label ?? "");
      expect(legends.filter((label) => !there.has(label))).toEqual([]);
    },
  );

  test("selects homes in every query, and never merges the shards of two homes", () => {
    const isMixed = ({ expr, legendFormat }: (typeof targets)[number]) =>
      /halo_\w+\b(?!\{home=~"\$home")|by \((?![^)]*home)[^)]*shard/.test(expr) ||
      (legendFormat.includes("{{shard}}") && !legendFormat.includes("{{home}}"));
    expect(targets.filter(isMixed)).toEqual([]);
  });

  test("shows every important metric", () => {
    const asked = new Set(targets.flatMap(({ expr }) => read(expr).metrics.map(metricOf)));
    expect(IMPORTANT.filter((name) => !asked.has(METRICS[name]))).toEqual([]);
  });

  // Without thresholds, Grafana shows every value below 80 in green, and all others in red.
  test("colours a figure only by its own thresholds, at which one failure is not green", () => {
    const coloured = dashboard.panels.filter(({ type, options }) => type === "stat" && options?.colorMode !== "none");
    const steps = coloured.map(({ title, fieldConfig }) => [
      title,
      fieldConfig?.defaults.thresholds?.steps.map(({ color, value }) => `${color} from ${value ?? 0}`).join(", "),
    ]);
    expect(Object.fromEntries(steps)).toEqual({
      "Error rate": "green from 0, red from 0.01",
      "Replicas down": "green from 0, orange from 1",
      "Shards without a leader": "green from 0, red from 1",
      "Shards that refused writes": "green from 0, red from 1",
    });
  });

  test("is checked by a test that finds wrong metrics and labels", () => {
    expect(metricOf("halo_edge_request_total")).toBeUndefined();
    expect(metricOf("halo_replica_batch_size")).toBeUndefined();
    expect(read('sum by (x) (rate(halo_a{b="c"}[$__rate_interval]))')).toEqual({
      metrics: ["halo_a"],
      labels: ["x", "b"],
    });
  });
});

describe("the alert rules", () => {
  test("exist", () => expect(rules.length).toBeGreaterThan(8));

  test.each(rules)("$name uses only existing metrics and labels, and keeps homes apart", ({ expr, summary }) => {
    const { metrics, labels } = read(expr);
    expect(metrics.length).toBeGreaterThan(0);
    expect(metrics.filter((name) => metricOf(name) === undefined)).toEqual([]);
    const there = new Set([...metrics.flatMap((name) => metricOf(name)?.labels ?? []), "le", "home", "job"]);
    const shown = Array.from(summary.matchAll(/\$labels\.(\w+)/g), ([, label = ""]) => label);
    expect([...labels, ...shown].filter((label) => !there.has(label))).toEqual([]);
    expect(expr).not.toMatch(/by \((?!job, home)/);
  });

  test("warn from the same kept share as `doctor`", () => {
    const { expr = "" } = rules.find(({ name }) => name === "HaloStorageNearlyFull") ?? {};
    expect(expr.match(/>= [\d.]+/g)).toEqual(Array(3).fill(`>= ${KEPT_WARN_SHARE}`));
    expect(rules.find(({ name }) => name === "HaloAccountNearlyFull")?.expr).toContain(`>= ${KEPT_WARN_SHARE}`);
  });

  test.each(rules)("$name links to a section that names it, or whose row in a table does", ({ name, runbook }) => {
    const [page = "", anchor = ""] = runbook.split("#");
    expect(textFor(readFileSync(page, "utf8"), anchor)).toContain(`\`${name}\``);
  });

  test("are checked by a test that finds a link to the wrong section", () => {
    const page = "|`A`|[One](#one)|\n|`B`|[Two](#two)|\n|`C`|[None](#none)|\n\n## One\n\n`D`\n\n## Two\n\n`E`\n";
    expect(textFor(page, "one").match(/`\w`/g)).toEqual(["`D`", "`A`"]);
    expect(textFor(page, "none")).toBe("");
  });
});

// Evaluates the shipped alert rules and dashboard on a series of scrapes, with Prometheus's own `promtool`.

import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";

interface Target {
  readonly expr: string;
  /** Grafana's "Min step". */
  readonly interval?: string;
}

interface Sample {
  readonly labels: string;
  readonly value: number;
}

const RULES = readFileSync("tools/grafana/alerts.yml", "utf8");
const PANELS: readonly { title: string; targets?: readonly Target[] }[] = JSON.parse(
  readFileSync("tools/grafana/halo.json", "utf8"),
).panels;
const TARGETS = PANELS.flatMap(({ title, targets = [] }) => targets.map((target) => ({ title, ...target })));

const GUIDE = readFileSync("docs/operate/monitoring.md", "utf8");
export const SCRAPE_SECONDS = secondsOf(/scrape_interval: (\w+)/.exec(GUIDE)?.[1] ?? "");

function secondsOf(duration: string): number {
  return Number.parseInt(duration, 10) * (duration.endsWith("m") ? 60 : 1);
}

/** Grafana's rate interval is four times the query's minimum step, or the data source's default of 15 seconds. */
function queryOf({ expr, interval = "15s" }: Target): string {
  return expr.replaceAll("$home", ".*").replaceAll("$__rate_interval", `${4 * secondsOf(interval)}s`);
}

/** What an operator sees after the last scrape. A scrape that has failed is an empty string. */
export function evaluate(scrapes: readonly string[]) {
  const alerts = 'ALERTS{alertstate="firing"}';
  const queries = [alerts, `count_over_time(${alerts}[1d])`, ...TARGETS.map(queryOf)];
  const [firing = [], fired = [], ...shown] = query(scrapes, queries);
  const results = TARGETS.map(({ title }, at) => ({ title, values: shown[at]?.map(({ value }) => value) ?? [] }));
  return {
    firing: namesOf(firing),
    critical: namesOf(firing.filter(({ labels }) => labels.includes('severity="critical"'))),
    /** The alerts that have fired at any time. */
    fired: namesOf(fired),
    /** The panel's title for each query that gives no number. */
    empty: results.filter(({ values }) => !values.some(Number.isFinite)).map(({ title }) => title),
    /** The values of each panel's last query, by title. */
    panels: Object.fromEntries(results.map(({ title, values }) => [title, values])),
  };
}

function namesOf(alerts: readonly Sample[]): string[] {
  return [...new Set(alerts.map(({ labels }) => /alertname="(\w+)"/.exec(labels)?.[1] ?? labels))].sort();
}

function seriesOf(scrapes: readonly string[]) {
  const found = new Map<string, string[]>();
  for (const [at, text] of scrapes.entries()) {
    for (const [, name, labels = "", value = ""] of text.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm)) {
      const series = `${name}{job="halo",${labels}}`;
      // Prometheus marks a series as stale when a scrape lacks it.
      found.set(series, (found.get(series) ?? scrapes.map(() => "stale")).with(at, value));
    }
  }
  return Array.from(found, ([series, values]) => ({ series, values: values.join(" ") }));
}

/** Without a server, promtool only runs tests. So each query expects an impossible sample, and the failure has its result. */
function query(scrapes: readonly string[], queries: readonly string[]): Sample[][] {
  // A viewer asks between two scrapes.
  const time = `${(scrapes.length - 0.5) * SCRAPE_SECONDS}s`;
  const group = {
    interval: `${SCRAPE_SECONDS}s`,
    input_series: seriesOf(scrapes),
    promql_expr_test: queries.map((expr) => ({ expr, eval_time: time, exp_samples: [{ labels: "impossible" }] })),
  };
  const cwd = mkdtempSync(path.join(tmpdir(), "halo-promtool-"));
  writeFileSync(path.join(cwd, "rules.yml"), RULES);
  writeFileSync(path.join(cwd, "test.yml"), JSON.stringify({ rule_files: ["rules.yml"], tests: [group] }));
  const { stdout, stderr, error } = spawnSync("promtool", ["test", "rules", "test.yml"], { cwd, encoding: "utf8" });
  rmSync(cwd, { recursive: true });
  if (error !== undefined) throw new Error("promtool did not run: install it as test/README.md says", { cause: error });
  const results = (stdout + stderr).match(/^ +got:.*/gm) ?? [];
  if (results.length !== queries.length) throw new Error(`a rule or a query is invalid:\n${stdout}${stderr}`);
  return results.map((line) =>
    Array.from(line.matchAll(/\{(.*?)\} ([^,\s]+)/g), ([, labels = "", value]) => ({ labels, value: Number(value) })),
  );
}

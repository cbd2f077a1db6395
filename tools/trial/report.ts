// The report of a trial, as text for people and as JSON. Neither has the token or the Worker's address.

import { Writable } from "node:stream";
import { stripVTControlCharacters } from "node:util";
import { printReport, type Report } from "../../cli/selftest/report.ts";
import { printable } from "../../cli/terminal/escape.ts";
import { Output, type Stream } from "../../cli/terminal/output.ts";
import { type Comparison, unmeasuredFigures } from "./comparison.ts";
import { printEmbedded } from "./embedded.ts";
import type { Sample } from "./embedded-probe.ts";

/** It extends the self-test's report, so `npm start -- --platform` accepts it too. */
export interface TrialReport extends Report {
  readonly version: string;
  /** The time of the trial, in ISO 8601. */
  readonly startedAt: string;
  readonly account: "temporary" | "own";
  readonly variables: Readonly<Record<string, string>>;
  /** The Worker's start-up time, as Wrangler has printed it. Absent: it has printed none. */
  readonly startupMs?: number | undefined;
  readonly comparisons: readonly Comparison[];
  readonly embedded: readonly Sample[];
  /** The requests that failed outside Halo's API, by cause. It includes those whose retry has succeeded. */
  readonly failedRequests: readonly { readonly cause: string; readonly count: number }[];
  /** Why the trial has failed or stopped. Empty: it has passed. */
  readonly failures: readonly string[];
}

/** An empty report, which is used if the self-test has not run. */
export const NO_SELFTEST: Report = {
  namespace: "",
  requests: 0,
  seconds: 0,
  checks: [],
  latency: { warm: {}, idle: {} },
  replicas: [],
  roundTrips: [],
  profile: {},
  probes: [],
};

/**
 * Removes the token and host names from the report. The message of a failed request may quote the Worker's address,
 * whose subdomain identifies the account, or the host of a redirect.
 */
export function withoutSecrets(report: TrialReport, token: string): TrialReport {
  const redact = (_key: string, value: unknown) =>
    typeof value === "string"
      ? value
          .replaceAll(token, "[token]")
          .replaceAll(/[\w.-]+\.workers\.dev/gi, "[host]")
          .replaceAll(/(?<=a redirect to )[^\s,]+/g, "[host]")
      : value;
  return JSON.parse(JSON.stringify(report, redact));
}

export function printTrialReport(out: Output, report: TrialReport): void {
  const { version, startedAt, account, variables, startupMs, failedRequests, failures } = report;
  out.line(`Trial of Halo ${version} at ${startedAt}, in ${account === "own" ? "the user's" : "a temporary"} account`);
  out.line(
    Object.entries(variables)
      .map(([name, value]) => `${name}=${value}`)
      .join(" "),
  );
  out.line(`Start-up time of the Worker: ${startupMs === undefined ? "unknown" : `${startupMs} ms`}`);
  // Prints the self-test without its profile and probes, because the comparisons below show them.
  if (report.checks.length > 0) printReport(out, { ...report, profile: {}, probes: [] });
  printEmbedded(out, report.embedded);
  printComparisons(out, report);
  if (failedRequests.length > 0) out.line("\nFailed requests, including those that were repeated:");
  for (const { cause, count } of failedRequests) out.line(`${String(count).padStart(5)}  ${printable(cause)}`);
  if (failures.length > 0) out.line("\nThe trial has not passed:");
  for (const failure of failures) out.line(`- ${printable(failure)}`);
}

function printComparisons(out: Output, report: TrialReport): void {
  const { comparisons } = report;
  if (comparisons.length === 0) return;
  out.line();
  out.table(
    ["MEASUREMENT", "ASSUMED", "MEASURED", "VERDICT"].map((title) => ({ title })),
    comparisons.map(({ title, assumed, measured, verdict }) => [title, assumed, measured, verdict]),
  );
  out.line();
  for (const { title, consequence } of comparisons) if (consequence) out.line(printable(`- ${title}: ${consequence}`));
  out.line(
    `- The self-test has no result for these figures of the simulator: ${unmeasuredFigures(report).join(", ")}.`,
  );
}

export function textOf(report: TrialReport): string {
  let text = "";
  const stream = new Writable({
    write(chunk, _encoding, done) {
      text += chunk;
      done();
    },
  }) as Stream;
  printTrialReport(new Output({ stdout: stream, stderr: stream, isJson: false }), report);
  return stripVTControlCharacters(text);
}

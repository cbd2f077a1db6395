// The result of the self-test, as `--json` prints it, and its form for people.

import type { Latency, Profile } from "../../verification/platform-figures.ts";
import { printable } from "../terminal/escape.ts";
import type { Output } from "../terminal/output.ts";
import { PLACEMENT_ADVICE, UNKNOWN_DATA_CENTRES } from "../view.ts";
import { type Finding, PROBE_TITLES } from "./assumptions.ts";
import type { Link } from "./estimates.ts";
import type { Request, Timing } from "./latency.ts";
import type { Outcome } from "./outcome.ts";

/** The guarantees, in the words and the order of the README. */
export const GUARANTEES = {
  durability: "An acknowledged write survives the failure of any single replica.",
  consistency: "Every read chooses its consistency level, and the response reports it.",
  failover: "When a leader fails, writes wait for one election and weaker reads continue.",
  unknownOutcome: "A write with an unknown outcome is reported as such, and the client retries it safely.",
  quiescence: "An idle cluster runs no timers and costs almost nothing.",
  access: "Reading or changing data requires a valid token or a signed URL.",
  transactions: "Transactions are atomic and strictly serializable across shards.",
  retention: "A value stays until it expires or is removed, unless it is evictable, as cached results are.",
} as const;

export const CHECKS = {
  ...GUARANTEES,
  contract: "The client keeps its contract.",
  measurements: "The measurements succeed.",
  cleanup: "The self-test removes what it wrote.",
} as const;
export type CheckName = keyof typeof CHECKS;

export interface Report {
  /** The beginning of the name of each namespace that the run has used. */
  readonly namespace: string;
  readonly requests: number;
  readonly seconds: number;
  readonly checks: readonly (Outcome & { readonly name: CheckName; readonly title: string })[];
  /** The latency of each kind of request. `warm` has medians, and `idle` the first request after an idle period. */
  readonly latency: Readonly<Record<"warm" | "idle", Partial<Record<Request, Timing>>>>;
  readonly replicas: readonly { readonly name: string; readonly region: string; readonly colo: string | null }[];
  /** Names the shards that would stop if one data centre failed. It is absent if no such shard is known. */
  readonly sharedMajority?: string | undefined;
  /** The round trips between the replicas of the first shards. */
  readonly roundTrips: readonly Link[];
  /** The measured figures, for `parseProfile`. What was not measured is absent. */
  readonly profile: Partial<Profile>;
  /** The results of `--probe`, each beside its assumption. A result that differs does not fail the self-test. */
  readonly probes: readonly Finding[];
}

export function failuresOf({ checks }: Report): CheckName[] {
  return checks.filter(({ verdict }) => verdict === "fail").map(({ name }) => name);
}

export function printReport(out: Output, report: Report): void {
  printLatency(out, report);
  printReplicas(out, report);
  printProfile(out, report.profile);
  printProbes(out, report.probes);
  out.line();
  const colours = { pass: "green", fail: "red", "not checked": "yellow" } as const;
  for (const { verdict, title, detail } of report.checks) {
    out.line(`${out.paint(colours[verdict])(verdict.padEnd(11))}  ${title}`);
    for (const line of detail.split("\n")) out.line(`${" ".repeat(13)}${out.paint("dim")(printable(line))}`);
  }
  out.line(`\n${report.requests} requests in ${report.seconds} s`);
}

function printLatency(out: Output, { latency: { warm, idle } }: Report): void {
  const rows = Object.entries(warm).map(([request, { workerMs, clientMs }]) => {
    const afterIdle = idle[request as Request];
    const name = request === "write" ? request : `${request} read`;
    return [name, workerMs ?? "-", afterIdle?.workerMs ?? "-", clientMs, afterIdle?.clientMs ?? "-"];
  });
  if (rows.length === 0) return;
  const titles = ["WARM, IN WORKER", "AFTER IDLE", "WARM, FROM HERE", "AFTER IDLE"];
  out.line();
  out.table([{ title: "LATENCY MS" }, ...titles.map((title) => ({ title, align: "right" as const }))], rows);
}

function printReplicas(out: Output, { replicas, roundTrips, sharedMajority }: Report): void {
  if (replicas.length === 0) return;
  const linksOf = (name: string) =>
    roundTrips
      .filter(({ from }) => from === name)
      .map(({ to, ms }) => `${ms} ms to ${to.split(":").at(-2)}`)
      .join(", ");
  out.line();
  out.table(
    [{ title: "REPLICA" }, { title: "REGION" }, { title: "DATA CENTRE" }, { title: "ROUND TRIPS" }],
    replicas.map(({ name, region, colo }) => [name, region, colo ?? "unknown", linksOf(name)]),
  );
  if (replicas.every(({ colo }) => colo === null)) {
    out.line(`Placement is skipped: ${UNKNOWN_DATA_CENTRES}.`);
  }
  if (sharedMajority !== undefined)
    out.line(`${out.paint("yellow")("Warning:")} ${printable(sharedMajority)}; ${PLACEMENT_ADVICE}.`);
}

function printProfile(out: Output, profile: Report["profile"]): void {
  const time = (latency: Latency | undefined) => latency && `p50 ${latency.p50Ms} ms, p99 ${latency.p99Ms} ms`;
  const figures: [string, string | undefined][] = [
    ["round trip, nearest objects", time(profile.roundTrip)],
    ["confirmed write", time(profile.write)],
    ["start of a new object", time(profile.create)],
    ["start after hibernation", time(profile.wake)],
    ["cold start", time(profile.coldStart)],
  ];
  const measured = figures.flatMap(([name, value]) => (value === undefined ? [] : [[name, value] as const]));
  if (measured.length === 0) return;
  out.line();
  out.pairs(measured);
}

function printProbes(out: Output, probes: readonly Finding[]): void {
  if (probes.length === 0) return;
  out.line();
  out.table(
    [{ title: "PROBE" }, { title: "ASSUMED" }, { title: "MEASURED" }, { title: "VERDICT" }],
    probes.map(({ name, assumed, measured, verdict }) => [PROBE_TITLES[name], assumed, measured, verdict]),
  );
  const notes = probes.flatMap(({ name, verdict, stoppedBy, consequence }) => {
    const note = verdict === "inconclusive" && stoppedBy ? `No limit was found: ${stoppedBy}.` : consequence;
    return note === undefined ? [] : `- ${PROBE_TITLES[name]}: ${note}`;
  });
  if (notes.length > 0) out.line();
  for (const note of notes) out.line(printable(note));
}

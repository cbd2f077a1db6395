// A fixed batch of whole deployments: a few by default, and all in the gate. The search workflow tries fresh seeds.

import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { IS_FULL_EFFORT, sweep, sweepBelow } from "../../support/effort.ts";
import { RELAY_COUNTS } from "./checkers/relays.ts";
import { failureText } from "./report.ts";
import { judgedCalls, judgedTable, RULES } from "./rules.ts";
import { type RunReport, simulateDeployment } from "./simulation.ts";

const SEEDS = 100;
/** No drawn seed of the batch fills a storage budget. With these, `capacity` runs a full shop: in a budget, and in a quota. */
const SHOP_SEEDS = [25, 29, 54];
const SHOP_OPTIONS = { workloads: ["capacity"] } as const;

const reports = new Map<number, RunReport>();

async function reportOf(seed: number): Promise<RunReport> {
  const report = reports.get(seed) ?? (await simulateDeployment(seed));
  reports.set(seed, report);
  return report;
}

const shopReports = new Map<number, RunReport>();

async function shopReportOf(seed: number): Promise<RunReport> {
  const report = shopReports.get(seed) ?? (await simulateDeployment(seed, SHOP_OPTIONS));
  shopReports.set(seed, report);
  return report;
}

// The short run has one calm seed, and one with faults.
test.for(IS_FULL_EFFORT ? sweepBelow(SEEDS) : [0, 40])("seed %i keeps every promise", async (seed) => {
  const report = await reportOf(seed);
  expect(report.failures.length, failureText(report)).toBe(0);
});

test.runIf(IS_FULL_EFFORT).for(SHOP_SEEDS)("the full shop of seed %i keeps every promise", async (seed) => {
  const report = await shopReportOf(seed);
  expect(report.failures.length, failureText(report, SHOP_OPTIONS)).toBe(0);
  expect(judgedCalls([report])["a full limit has a reserve"]).toBeGreaterThan(0);
});

test.runIf(IS_FULL_EFFORT)("each main rule judges some calls of the batch", async () => {
  for (const seed of sweepBelow(SEEDS)) await reportOf(seed);
  for (const seed of SHOP_SEEDS) await shopReportOf(seed);
  // Few seeds of the batch read across slot moves. In this one, a list that vouches for a departed slot breaks a bound.
  const options = { workloads: ["hits"], faults: ["resize"] } as const;
  const acrossMoves = await simulateDeployment(4, options);
  expect(acrossMoves.failures.length, failureText(acrossMoves, options)).toBe(0);
  // Few seeds of the batch send a HEAD to a response cache.
  const pages = { workloads: ["responses"] } as const;
  const withHeads = await simulateDeployment(13, pages);
  expect(withHeads.failures.length, failureText(withHeads, pages)).toBe(0);
  // Faults excuse almost every miss of a response cache.
  const orderly = { ...pages, faults: [] };
  const withHits = await simulateDeployment(2, orderly);
  expect(withHits.failures.length, failureText(withHits, orderly)).toBe(0);
  const judged = judgedCalls([...reports.values(), ...shopReports.values(), acrossMoves, withHeads, withHits]);
  // Vitest hides what a passing test writes to the console.
  process.stdout.write(`${judgedTable(judged)}\n`);
  expect(RULES.filter((rule) => judged[rule] === 0)).toEqual([]);
});

test.runIf(IS_FULL_EFFORT)("most seeds of the batch have relayed reads, and relays share calls and fail", async () => {
  for (const seed of sweepBelow(SEEDS)) await reportOf(seed);
  const seedsWith = (name: string) => [...reports.values()].filter(({ counts }) => name in counts).length;
  expect(seedsWith("relayed read")).toBeGreaterThan(reports.size / 2);
  const names = [...RELAY_COUNTS, "fault dead_relay", "fault slow_relay"];
  expect(names.filter((name) => seedsWith(name) === 0)).toEqual([]);
});

// Few drawn seeds combine these workloads with the loss of a leader.
test.for(
  sweep([
    { seed: 5, fault: "crash" },
    { seed: 19, fault: "estrange" },
    { seed: 4, fault: "freeze" },
  ] as const),
)("locks and KV calls survive a failover after the fault $fault", async ({ seed, fault }) => {
  const options = { workloads: ["locks", "kv"], faults: [fault] };
  const report = await simulateDeployment(seed, options);
  expect(report.failures.length, failureText(report, options)).toBe(0);
  const judged = judgedCalls([report]);
  expect(judged["a lock call survives a failover"] + judged["a KV call survives a failover"]).toBeGreaterThan(0);
});

test.runIf(IS_FULL_EFFORT)("a batch keeps the order of a key at a new leader", async () => {
  const options = { workloads: ["batches"] };
  const report = await simulateDeployment(1, options);
  expect(report.failures.length, failureText(report, options)).toBe(0);
  expect(report.counts["batch at a new leader"]).toBeGreaterThan(0);
});

test.runIf(IS_FULL_EFFORT)("a seed has the same trace in a new process as after other runs", async () => {
  const { traceHash } = await simulateDeployment(1);
  const main = fileURLToPath(new URL("main.ts", import.meta.url));
  const printed = execFileSync(process.execPath, [main, "--seed", "1"], { encoding: "utf8", maxBuffer: 2 ** 28 });
  expect(printed.trimEnd().split("\n").at(-1)).toBe(`Trace: ${traceHash}`);
});

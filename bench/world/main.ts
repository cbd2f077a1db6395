// `npm run bench -- world`: what users in each region wait for, in virtual milliseconds. The production core runs in the
// deterministic simulator, with the round trips of real regions. So the figures depend on the code alone, and not on
// this machine. They leave out processor time, and the way from the client to the nearest edge. Then it compares Halo
// with one plain Durable Object (comparison.ts). Exit status 0: every target is met.

import { writeFileSync } from "node:fs";
import type { Region } from "../../routing/regions/region.ts";
import { command, JSON_FILE, type Option, UsageError, writeJson } from "../harness/command.ts";
import { RECORD, report } from "../harness/report.ts";
import { align, rounded, spread } from "../harness/statistics.ts";
import { judge, type Verdict } from "../harness/targets.ts";
import { compare, compareFaults, compareLatency, compareLoad, comparePlacement } from "./comparison.ts";
import {
  comparisonPlot,
  comparisonTables,
  faultTable,
  latencyTable,
  loadText,
  placementTable,
} from "./comparison-report.ts";
import { judgeComparison, judgeFaults, judgeLatency, judgeLoad, judgePlacement } from "./comparison-targets.ts";
import { OBJECT_REGIONS, PLATFORM, REGIONS, roundTripMs } from "./map.ts";
import { PEERS } from "./peers.ts";
import { DURABLE_WRITE_MS, JITTER_MS, USERS_PER_REGION, VOTERS, type Voters } from "./planet.ts";
import { measureQuorumReads, quorumReadsText } from "./quorum-reads.ts";
import * as load from "./scenarios.ts";
import { measureStartUpCpuMs } from "./start-up.ts";
import { LOST_DATA_CENTRE } from "./subject.ts";
import { type Figures, findingsOf, TARGETS } from "./targets.ts";
import { ALL_KINDS, KINDS } from "./user.ts";

const VOTER_REGIONS: Option<Voters> = {
  help: `regions of the ${VOTERS} voters, or one region for all; the first one is home`,
  placeholder: "REGION,…",
  fallback: ["weur"],
  read(given) {
    const regions = given.split(",").map((name) => OBJECT_REGIONS.find((region) => region === name));
    const [home, ...others] = regions.flatMap((region) => region ?? []);
    const isComplete = [1, VOTERS].includes(regions.length) && !regions.includes(undefined);
    if (home !== undefined && isComplete) return [home, ...others];
    throw new UsageError(`Expected one or ${VOTERS} of ${OBJECT_REGIONS.join(", ")}.`);
  },
};

const PLOT = new URL("../../docs/understand/plain-object.svg", import.meta.url);

/** What a part of the benchmark prints, adds to the JSON, and says about its targets. */
interface Section {
  readonly text: string;
  readonly json: object;
  readonly verdicts: readonly Verdict[];
}

const SECTIONS = {
  regions: measureRegions,
  latency: async () => section(await compareLatency(), latencyTable, judgeLatency),
  quorum: async () => section(await measureQuorumReads(), quorumReadsText),
  faults: async () => section(await compareFaults(), faultTable, judgeFaults),
  load: async () => section(await compareLoad(), loadText, judgeLoad),
  placement: async () => section(await comparePlacement(), placementTable, judgePlacement),
} satisfies Record<string, (voters: Voters) => Promise<Section>>;

const ONLY: Option<keyof typeof SECTIONS | undefined> = {
  help: `run one section: ${Object.keys(SECTIONS).join(", ")}`,
  placeholder: "SECTION",
  fallback: undefined,
  read(given) {
    if (Object.hasOwn(SECTIONS, given)) return given as keyof typeof SECTIONS;
    throw new UsageError(`Expected one of ${Object.keys(SECTIONS).join(", ")}.`);
  },
};

const OPTIONS = { voters: VOTER_REGIONS, only: ONLY, json: JSON_FILE, record: RECORD };

export const world = command("world", OPTIONS, async ({ voters, only, json, record }) => {
  if (record && only !== undefined) throw new UsageError("--record needs all sections: leave out --only.");
  const first = await SECTIONS[only ?? "regions"](voters);
  console.log(first.text);
  const sections = only === undefined ? [first, await compareAll(record), await SECTIONS.quorum()] : [first];
  for (const { text } of sections.slice(1)) console.log(`\n${text}`);
  const verdicts = sections.flatMap((each) => each.verdicts);
  const targets = Object.fromEntries(verdicts.map(({ id, state }) => [id, state]));
  writeJson(json, Object.assign({ targets }, ...sections.map((each) => each.json)));
  return report("world", verdicts, record);
});

function section<T extends object>(
  json: T,
  textOf: (json: T) => string,
  verdictsOf?: (json: T) => readonly Verdict[],
): Section {
  return { json, text: textOf(json), verdicts: verdictsOf?.(json) ?? [] };
}

async function measureRegions(voters: Voters): Promise<Section> {
  const [home] = voters;
  const figures: Figures = {
    home,
    ...(await load.measureLatencies(voters)),
    traffic: await load.countCalls(voters),
    elections: await load.countElections(voters),
    writeGapsMs: await load.measureWriteGaps(voters),
  };
  const { elections, regions, costs, traffic, writeGapsMs } = figures;
  return {
    text: `${assumptions(voters)}\n\n${tableOf(figures)}\n\n${peersTable(home)}`,
    json: { home, voters, elections, regions, costs, traffic, write_gap_ms: rounded(spread(writeGapsMs)) },
    verdicts: judge(TARGETS, findingsOf(figures)),
  };
}

/** All sections of the comparison, which the plot needs together. */
async function compareAll(record: boolean): Promise<Section> {
  const comparison = await compare();
  const startUpCpuMs = await measureStartUpCpuMs();
  if (record) writeFileSync(PLOT, comparisonPlot(comparison));
  return {
    text: `${comparisonTables(comparison)}\n\n${comparisonNotes(startUpCpuMs)}`,
    json: { ...comparison, startup_cpu_ms: startUpCpuMs },
    verdicts: judgeComparison(comparison),
  };
}

function assumptions(voters: Voters): string {
  const leads = new Set(voters).size > 1 ? "; each of these regions leads for a third of the time" : "";
  return [
    `Voters: ${VOTERS}, in ${voters.join(", ")}${leads}. Objects start only in ${OBJECT_REGIONS.join(", ")}.`,
    `Simulated: a durable write takes ${DURABLE_WRITE_MS} ms and a round trip within a region ${PLATFORM.roundTrip.p50Ms} ms (medians). Each message has ${JITTER_MS} ms of jitter.`,
    `Load: ${USERS_PER_REGION} sessions in each region, together ${load.READS_PER_SECOND} GETs a second, beside ${load.PUTS_BESIDE_READS} PUT a second from all regions; then ${load.PUTS_PER_SECOND} PUTs a second from each.`,
  ].join("\n");
}

function comparisonNotes(startUpCpuMs: number | null): string {
  return [
    `Both get the same start times. Halo's own start-up CPU adds to each cold start: ${startUpCpuMs ?? "unknown"} ms on this machine.`,
    `Assumed: calls to the objects of a lost data centre (${LOST_DATA_CENTRE}) fail at once. The objects return elsewhere after ${PLATFORM.relocateAfterMs / 1_000} s, which is after the measurement.`,
  ].join("\n");
}

export function tableOf({ home, regions, costs }: Pick<Figures, "home" | "regions" | "costs">): string {
  const head = ["p50 / p95 in ms", ...REGIONS.map((region) => (region === home ? `${region} (home)` : region))];
  const away = ["round trip to home", ...REGIONS.map((region) => String(roundTripMs(region, home)))];
  const rows = ALL_KINDS.map((kind) => {
    const cells = REGIONS.map((region) => regions[region]?.[kind]).map((latency) =>
      latency === undefined ? "" : `${latency.p50_ms.toFixed(1)} / ${latency.p95_ms.toFixed(1)}`,
    );
    const { calls_per_op, rows_per_op } = costs[kind] ?? {};
    return [KINDS[kind].title, ...cells, calls_per_op?.toFixed(2) ?? "", rows_per_op?.toFixed(2) ?? ""];
  });
  return align([[...head, "calls/op", "rows/op"], away, ...rows], "right");
}

export function peersTable(home: Region): string {
  const cell = (ms: number | undefined) => (ms === undefined ? "–" : String(ms));
  const rows = PEERS.map(({ name, times }) => [
    name,
    ...REGIONS.map((region) => {
      const { strong, near, put } = times(region, home, DURABLE_WRITE_MS);
      return [strong, near, put].map(cell).join(" / ");
    }),
  ]);
  const formulas = PEERS.map(({ name, formula }) => `${name}: ${formula}`);
  return `${align([["computed: strong / near GET / PUT", ...REGIONS], ...rows], "right")}\n${formulas.join("\n")}`;
}

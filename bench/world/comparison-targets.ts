// Pure. The targets of the comparison with one plain object, section by section.

import { figure, found, judge, type Target, target, type Verdict } from "../harness/targets.ts";
import type { Latency } from "./comparison.ts";
import type { Comparison } from "./comparison-report.ts";
import type { Faults, UnderFault } from "./faults.ts";
import type { Fault } from "./subject.ts";

/** The latency targets for three voters in the ideal world, as multiples of the plain object's latency. */
const RATIOS_MAX = {
  busy: { get: 1.1, getTail: undefined, put: 1.7 },
  steady: { get: 1.15, getTail: 1.2, put: 1.65 },
  hibernated: { get: 1.15, getTail: 1, put: 2.2 },
  cold: { get: 1.1, getTail: "no target", put: 1.55 },
} as const;

const FIGURES = {
  get: { title: "GET p50", of: ({ get }: Latency) => get.p50_ms },
  getTail: { title: "GET p99", of: ({ get }: Latency) => get.p99_ms },
  put: { title: "PUT p50", of: ({ put }: Latency) => put.p50_ms },
} as const;

function verdictOf(one: Target, value: number): readonly Verdict[] {
  return judge([one], { [one.id]: found(value) });
}

export function judgeLatency({ latency }: Pick<Comparison, "latency">): readonly Verdict[] {
  const ofThree = Object.entries(latency).flatMap(([traffic, { halo, plain_object }]) =>
    Object.entries(FIGURES).flatMap(([name, { title, of }]) => {
      const most = RATIOS_MAX[traffic as keyof typeof RATIOS_MAX][name as keyof typeof FIGURES];
      if (most === undefined) return [];
      const measured = figure(`${traffic}_${name}`, `${traffic}: ${title} ÷ plain object`);
      const ratio = most === "no target" ? measured : { ...measured, bound: { most } };
      return verdictOf(ratio, of(halo) / of(plain_object));
    }),
  );
  const ofOne = Object.values(latency).flatMap(({ one_voter, plain_object }) =>
    [FIGURES.get, FIGURES.put].map(({ of }) => of(one_voter) / of(plain_object)),
  );
  const oneVoter = target("one_voter", "one voter: worst p50 ÷ plain object", { most: 1.1 });
  return [...ofThree, ...verdictOf(oneVoter, Math.max(...ofOne))];
}

/** Halo's targets under each fault: the largest share of failed requests, and the longest time of a PUT. */
const FAULTS_MAX: Readonly<Partial<Record<Fault, { readonly failed: number; readonly putMs?: number }>>> = {
  errors: { failed: 0 },
  read_only: { failed: 0, putMs: 3_000 },
  damaged: { failed: 0, putMs: 3_000 },
  outbound: { failed: 0, putMs: 3_000 },
  hang: { failed: 0, putMs: 3_000 },
  rejecting: { failed: 0.15 },
  stall: { failed: 0, putMs: 900 },
};

/** Judges the faults that were run. */
export function judgeFaults({ faults }: Faults): readonly Verdict[] {
  const { none, errors, deploy } = faults;
  const verdicts = Object.entries(faults).flatMap(([fault, { halo }]) => judgeFault(fault as Fault, halo));
  if (none !== undefined && errors !== undefined) {
    for (const kind of ["get", "put"] as const) {
      const tail = target(`errors_${kind}_tail`, `errors: ${kind.toUpperCase()} p99 ÷ without faults`, { most: 2 });
      verdicts.push(...verdictOf(tail, errors.halo[`${kind}_p99_ms`] / none.halo[`${kind}_p99_ms`]));
    }
  }
  if (deploy !== undefined) {
    const slowest = target("deploy_put", "deployment: slowest PUT ÷ plain object", { most: 1.5 });
    verdicts.push(...verdictOf(slowest, deploy.halo.slowest_put_ms / deploy.plain_object.slowest_put_ms));
  }
  return verdicts;
}

function judgeFault(fault: Fault, { failed_share, slowest_put_ms }: UnderFault): readonly Verdict[] {
  const most = FAULTS_MAX[fault];
  if (most === undefined) return [];
  const failed = target(`${fault}_failed`, `${fault}: share of failed requests`, { most: most.failed }, "");
  const verdicts = verdictOf(failed, failed_share);
  if (most.putMs === undefined) return verdicts;
  const slowest = target(`${fault}_put`, `${fault}: slowest PUT`, { most: most.putMs }, "ms");
  return [...verdicts, ...verdictOf(slowest, slowest_put_ms)];
}

export function judgeLoad({ contended, idle_hour }: Pick<Comparison, "contended" | "idle_hour">): readonly Verdict[] {
  return [
    verdictOf(
      target("contended_commits", "twice the peak: commits ÷ peak", { least: 0.8 }),
      contended.commits_per_second / contended.peak_commits_per_second,
    ),
    verdictOf(
      target("contended_put", "twice the peak: p99 of other PUTs", { most: 200 }, "ms"),
      contended.other_put_p99_ms,
    ),
    verdictOf(target("idle_hour", "idle hour: calls and rows", { most: 0 }, ""), idle_hour.calls + idle_hour.rows),
  ].flat();
}

export function judgePlacement({ placement }: Pick<Comparison, "placement">): readonly Verdict[] {
  const down = target("placed_without_majority", "data centre lost after placement: % of shards down", { most: 3 }, "");
  return verdictOf(down, 100 * placement.without_majority.placed);
}

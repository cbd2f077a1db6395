// Pure. Sets the figures of the self-test beside the simulator's, which verification/platform-figures.ts has.

import { type Finding, PROBE_TITLES } from "../../cli/selftest/assumptions.ts";
import type { Report } from "../../cli/selftest/report.ts";
import { type Latency, PLATFORM, type Profile } from "../../verification/platform-figures.ts";
import { profileNamed } from "../platform/profiles.ts";

export interface Comparison extends Pick<Finding, "verdict" | "assumed" | "measured" | "consequence"> {
  readonly title: string;
}

/** The self-test's estimates are within 30% of the true figures, so a smaller excess shows no difference. */
const TOLERANCE = 1.3;
const [PAID, WORST] = [profileNamed("paid"), profileNamed("worst")];

const DELAY_TITLES = {
  roundTrip: "round trip, nearest objects",
  write: "confirmed write",
  create: "start of a new object",
  wake: "start after hibernation",
  coldStart: "cold start",
} as const;
type Delay = keyof typeof DELAY_TITLES;

export function notMeasured(title: string, assumed: string, consequence?: string): Comparison {
  return { title, assumed, measured: "not measured", verdict: "inconclusive", consequence };
}

/** Compares a figure for which less is better. `consequence`: what follows if it is clearly more than assumed. */
export function atMost(
  title: string,
  figures: { readonly assumed: number; readonly measured: number | undefined; readonly unit: string },
  consequence: string,
): Comparison {
  const [assumed, measured] = [figures.assumed, figures.measured].map((value = 0) => Math.round(value) + figures.unit);
  if (figures.measured === undefined) return notMeasured(title, `${assumed}`);
  const compared = { title, assumed: `${assumed}`, measured: `${measured}` };
  const holds = figures.measured <= figures.assumed * TOLERANCE;
  return holds ? { ...compared, verdict: "holds" } : { ...compared, verdict: "differs", consequence };
}

export function compareSelftest(report: Report): Comparison[] {
  const probes = report.probes.map(({ name, verdict, assumed, measured, stoppedBy, consequence }) => ({
    title: PROBE_TITLES[name],
    verdict,
    assumed,
    measured,
    consequence: verdict === "inconclusive" && stoppedBy ? `No limit was found: ${stoppedBy}.` : consequence,
  }));
  const delays = (Object.keys(DELAY_TITLES) as Delay[]).map((name) => compareDelay(name, report.profile[name]));
  return [...delays, ...compareDistances(report), ...probes];
}

/** Compares a measured delay with the simulator's by their medians. A few dozen samples say little about the p99. */
function compareDelay(name: Delay, measured: Latency | undefined): Comparison {
  const text = ({ p50Ms, p99Ms }: Latency) => `p50 ${Math.round(p50Ms)}, p99 ${Math.round(p99Ms)} ms`;
  const isCovered = (measured?.p50Ms ?? 0) <= WORST[name].p50Ms;
  const consequence = `Simulated latencies are too low. The profile \`worst\` ${isCovered ? "covers this" : "is too fast as well"}.`;
  const figures = { assumed: PAID[name].p50Ms, measured: measured?.p50Ms, unit: " ms" };
  const compared = atMost(DELAY_TITLES[name], figures, consequence);
  return { ...compared, assumed: text(PAID[name]), ...(measured && { measured: text(measured) }) };
}

function compareDistances({ profile, roundTrips, latency }: Report): Comparison[] {
  const largest = (values: readonly number[]) => (values.length === 0 ? undefined : Math.max(...values));
  const largestShare = (weights: Profile["dataCentres"] = {}) => {
    const total = Object.values(weights).reduce((sum, weight) => sum + weight, 0);
    return largest(Object.values(weights).map((weight) => (100 * weight) / total));
  };
  const farthestMs = Math.max(...Object.values(PAID.distanceMs));
  const inRegion = { assumed: PAID.roundTrip.p50Ms + farthestMs, unit: " ms" };
  return [
    atMost(
      "objects in the largest data centre",
      { assumed: largestShare(PAID.dataCentres) ?? 0, measured: largestShare(profile.dataCentres), unit: "%" },
      "Halo needs more attempts to place the voters of a shard in different data centres.",
    ),
    atMost(
      "extra time to the farthest data centre",
      { assumed: farthestMs, measured: largest(Object.values(profile.distanceMs ?? {})), unit: " ms" },
      "The region is wider than simulated, so some shards are slower.",
    ),
    atMost(
      "longest round trip between replicas",
      { ...inRegion, measured: largest(roundTrips.map(({ ms }) => ms)) },
      "A write may take longer than simulated.",
    ),
    atMost(
      "call from the Worker to a replica",
      { ...inRegion, measured: latency.warm.eventual?.workerMs },
      "The simulated figure is for a Worker in the home region. This machine may be outside of it.",
    ),
  ];
}

/** The names of the simulator's figures for which the report has no measurement. */
export function unmeasuredFigures({ profile }: Report): string[] {
  return Object.keys(PLATFORM).filter((name) => !(name in profile));
}

// Pure. Says where requests come from and how long they take, whether another home would be better, and which regions
// have read replicas.

import type { RegionsView } from "../../../worker/admin/admin-schemas.ts";
import { formatCount, formatDuration, plural } from "../terminal/units.ts";
import { type Check, pass, skip, warn } from "./check.ts";

type Origin = RegionsView["origins"][number];

/** Number of regions that are named. The others count as "elsewhere". */
const NAMED_MAX = 4;
/** The share of calls without a known region from which the check warns. */
const UNKNOWN_WARN = 0.5;
/** Advice from less than a day may follow the time of day. */
const WHOLE_DAY_MS = 24 * 60 * 60_000;

/** `isSpread`: whether the voters of each shard are in different regions. */
export function checkRegions(view: RegionsView, isSpread: boolean): Check[] {
  return [checkOrigins(view), checkBetterHome(view, isSpread), checkReadReplicas(view)];
}

function checkOrigins({ atMs, sinceMs, origins }: RegionsView): Check {
  const name = "requests";
  const total = origins.reduce((sum, origin) => sum + callsOf(origin), 0);
  if (sinceMs === null || total === 0) return skip(name, "the replicas have counted none yet");
  const share = (calls: number) => `${Math.round((100 * calls) / total)} %`;
  const known = origins.filter(({ region }) => region !== "unknown");
  const named = known
    .slice(0, NAMED_MAX)
    .map((origin) => `${origin.region} ${share(callsOf(origin))}${timesOf(origin)}`);
  const others = known.slice(NAMED_MAX).reduce((sum, origin) => sum + callsOf(origin), 0);
  const unknown = total - known.reduce((sum, origin) => sum + callsOf(origin), 0);
  const parts = [
    ...named,
    ...(others > 0 ? [`elsewhere ${share(others)}`] : []),
    ...(unknown > 0 ? [`from an unknown place ${share(unknown)}`] : []),
  ];
  const text = `${formatCount(total)} in ${formatDuration(atMs - sinceMs)}: ${parts.join(", ")}`;
  if (unknown <= UNKNOWN_WARN * total) return pass(name, text);
  const advice =
    "a Worker says its place with `new Halo({ binding, cf: request.cf })`, so that read replicas can be near";
  return warn(name, text, `${advice}; on a local cluster or in a container, ignore this`);
}

function callsOf({ strongReads, weakReads, writes }: Origin): number {
  return strongReads.calls + weakReads.calls + writes.calls;
}

/** The average times, such as " (strong reads 88 ms, writes 97 ms)". */
function timesOf({ strongReads, weakReads, writes }: Origin): string {
  const times = [
    ["strong reads", strongReads.ms],
    ["other reads", weakReads.ms],
    ["writes", writes.ms],
  ] as const;
  const known = times.flatMap(([what, ms]) => (ms === null ? [] : [`${what} ${Math.round(ms)} ms`]));
  return known.length === 0 ? "" : ` (${known.join(", ")})`;
}

function checkBetterHome({ atMs, sinceMs, home, homes }: RegionsView, isSpread: boolean): Check {
  const name = "best home";
  if (homes === null || sinceMs === null)
    return skip(name, "too few requests have said where they come from to compare regions");
  const { current, better, movingUsd } = homes;
  const now = `calls take ${Math.round(current.ms)} ms on average`;
  if (better === null) return pass(name, `${home}: ${now}, and no other region would save 20 ms`);
  const text = `${now}; with the home in ${better.region}, about ${Math.round(better.ms)} ms`;
  const difference = better.usdPerDay - current.usdPerDay;
  const running =
    Math.abs(difference) < 0.01
      ? "read replicas would cost the same"
      : `read replicas would cost up to ${usd(Math.abs(difference))} a day ${difference > 0 ? "more" : "less"}`;
  const observedMs = atMs - sinceMs;
  const caution =
    observedMs < WHOLE_DAY_MS ? `; this was counted in ${formatDuration(observedMs)}, so look again after a day` : "";
  const command = `\`npx halo-cache home move ${better.region}${isSpread ? " --spread" : ""}\``;
  return warn(name, text, `${command} costs ${usd(movingUsd)} once, and ${running}${caution}`);
}

function usd(dollars: number): string {
  return dollars < 0.01 ? "less than $0.01" : `$${dollars.toFixed(2)}`;
}

function checkReadReplicas({ atMs, readReplicas }: RegionsView): Check {
  const name = "read replicas";
  if (readReplicas.length === 0) return pass(name, "none: they start in distant regions that read often");
  const found = readReplicas.map(({ region, shards, readMs, lag, usdPerDay }) => {
    const age = `read ${formatDuration(Math.max(0, atMs - readMs))} ago`;
    const state = lag === null ? "asleep" : `${plural(lag, "entry", "entries")} behind`;
    const cost = usdPerDay === null ? "" : `, ${usd(usdPerDay)} a day`;
    return `${region} has ${plural(shards, "shard")} (${age}, ${state}${cost})`;
  });
  return pass(name, found.join("; "));
}

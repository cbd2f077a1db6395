// Pure. The required values of `npm run bench -- world`, and what the figures say about them.

import type { Region } from "../../routing/regions/region.ts";
import { round, spread } from "../harness/statistics.ts";
import { type Bar, bar, type Finding, type Findings } from "../harness/targets.ts";
import { REGIONS, roundTripMs } from "./map.ts";
import { HOUR_JITTER_MS, type Latencies, type Traffic } from "./scenarios.ts";
import type { Kind } from "./user.ts";

export interface Figures extends Latencies {
  readonly home: Region;
  readonly elections: number;
  /** One for each kill. */
  readonly writeGapsMs: readonly number[];
  readonly traffic: Traffic;
}

export const BARS: readonly Bar[] = [
  bar("home_strong_get", "home: strong GET", { most: 4 }, "ms"),
  bar("home_put", "home: PUT", { most: 12 }, "ms"),
  bar("near_get", "beside a replica: session, bounded and eventual GET", { most: 4 }, "ms"),
  bar("near_first_get", "beside a replica: the first GET, beyond the round trip to home", { most: 10 }, "ms"),
  bar("far_strong_get", "elsewhere: strong GET, beyond the round trip to home", { most: 4 }, "ms"),
  bar("far_put", "elsewhere: PUT, beyond the round trip to home", { most: 12 }, "ms"),
  bar("everywhere_get", "beside a replica: strong GET with `reads: everywhere`", { most: 4 }, "ms"),
  bar("write_gap", "home: no write after the leader is killed, median", { most: 250 }, "ms"),
  bar("elections", `elections in an hour of health with ${HOUR_JITTER_MS} ms of jitter`, { most: 0 }, ""),
  bar(
    "calls_per_read",
    "elsewhere: calls between replicas for a read, at 100 GETs and a PUT a second",
    { most: 0.05 },
    "",
  ),
  bar("unread_calls", "a region without readers: calls a minute", { most: 2 }, ""),
];

export function findingsOf(figures: Figures): Findings {
  const { home, firstReads, replicaRegions, traffic } = figures;
  const away = REGIONS.filter((region) => region !== home);
  const near = away.filter((region) => replicaRegions.includes(region));
  const p50 = (region: Region, kind: Kind) => figures.regions[region]?.[kind]?.p50_ms ?? Number.NaN;
  const beyond = (kind: Kind) =>
    worst(
      away,
      away.map((region) => p50(region, kind) - roundTripMs(region, home)),
    );
  const nearReads = near.map((region) =>
    Math.max(...(["session_get", "bounded_get", "eventual_get"] as const).map((kind) => p50(region, kind))),
  );
  const nearFirst = near.map((region) => (firstReads[region]?.p50_ms ?? Number.NaN) - roundTripMs(region, home));
  return {
    home_strong_get: { value: spread([p50(home, "strong_get")]) },
    home_put: { value: spread([p50(home, "put")]) },
    near_get: worst(near, nearReads),
    near_first_get: worst(near, nearFirst),
    far_strong_get: beyond("strong_get"),
    far_put: beyond("put"),
    everywhere_get: worst(
      near,
      near.map((region) => p50(region, "everywhere_get")),
    ),
    write_gap: { value: spread(figures.writeGapsMs), note: `${figures.writeGapsMs.length} kills` },
    elections: { value: spread([figures.elections]) },
    calls_per_read: {
      value: spread([traffic.calls_per_read]),
      note: `from ${traffic.from}; ${traffic.calls_without_reads} of them for the writes alone`,
    },
    unread_calls: { value: spread([traffic.unread_calls_per_minute]) },
  };
}

/** The region with the highest value decides. */
function worst(regions: readonly Region[], values: readonly number[]): Finding {
  if (regions.length === 0) return { reason: "only the home has replicas" };
  const highest = round(Math.max(...values));
  return { value: spread([highest]), note: `from ${regions[values.indexOf(Math.max(...values))]}` };
}

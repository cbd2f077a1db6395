// Pure. Round trips between regions, from public measurements. Simulated worlds and local clusters delay their messages
// by them. A running deployment uses the estimates of region-distance.ts instead, which cover every region.

import type { Region } from "../../routing/regions/region.ts";
import { regionRoundTripMs } from "../../routing/regions/region-distance.ts";

/** Milliseconds. Each pair is listed once. */
const MEASURED_MS: Readonly<Partial<Record<Region, Readonly<Partial<Record<Region, number>>>>>> = {
  weur: { enam: 86, wnam: 152, apac: 203, sam: 189, oc: 267 },
  enam: { wnam: 74, apac: 211, sam: 120, oc: 201 },
  wnam: { apac: 151, sam: 173, oc: 146 },
  apac: { sam: 316, oc: 121 },
  sam: { oc: 298 },
};

/** Round trip between two machines of one region. */
const WITHIN_REGION_MS = 2;

/** Returns the round trip between two regions. For a pair that is not in the table, returns the estimate. */
export function measuredRoundTripMs(from: Region, to: Region): number {
  if (from === to) return WITHIN_REGION_MS;
  return MEASURED_MS[from]?.[to] ?? MEASURED_MS[to]?.[from] ?? regionRoundTripMs(from, to);
}

// Pure. The jurisdictions to which Cloudflare can restrict a Durable Object, and the regions that overlap each:
// https://developers.cloudflare.com/durable-objects/reference/data-location/

import { REGIONS, type Region } from "./region.ts";
import { locationOf, nearestOf } from "./region-distance.ts";

export const JURISDICTIONS = ["eu", "us", "fedramp"] as const;
export type Jurisdiction = (typeof JURISDICTIONS)[number];

/** The regions of each jurisdiction. The two are nearest to each other, so an automatic standby stays inside it. */
const REGIONS_OF = { eu: ["weur", "eeur"], us: ["enam", "wnam"], fedramp: ["enam", "wnam"] } as const;

/** The regions in which a cluster may have objects. Without a jurisdiction, these are all regions. */
export function regionsIn(jurisdiction: Jurisdiction | undefined): readonly Region[] {
  return jurisdiction === undefined ? REGIONS : REGIONS_OF[jurisdiction];
}

/** Returns the region of the jurisdiction that is nearest to `region`, which may be that region itself. */
export function nearestIn(jurisdiction: Jurisdiction | undefined, region: Region): Region {
  return jurisdiction === undefined ? region : (nearestOf(regionsIn(jurisdiction), locationOf(region)) ?? region);
}

/** Describes the first of `regions` that is outside the jurisdiction. Returns undefined if all are inside. */
export function outsideProblem(jurisdiction: Jurisdiction | undefined, regions: readonly string[]): string | undefined {
  const inside: readonly string[] = regionsIn(jurisdiction);
  const outside = jurisdiction && regions.find((region) => !inside.includes(region));
  if (outside === undefined) return undefined;
  return `${outside} is outside the jurisdiction ${jurisdiction}: expected ${inside.join(" or ")}`;
}

// Pure. The regions of the benchmark, and the round trips between them. They are those of the simulator's far worlds.

import type { Region } from "../../routing/regions/region.ts";
import { delayBetweenMs } from "../../test/simulation/far-worlds.ts";
import { DEFAULT_PLATFORM } from "../../test/simulation/platform-worlds.ts";
import { profileNamed } from "../../tools/platform/profiles.ts";

export const PLATFORM = profileNamed(DEFAULT_PLATFORM);

/** Where requests come from. The round trips between all of these are known. */
export const REGIONS: readonly Region[] = ["weur", "enam", "wnam", "apac", "sam", "oc"];
/**
 * The regions in which Cloudflare starts Durable Objects. An object that is requested in another region starts in the
 * nearest of these.
 */
export const OBJECT_REGIONS: readonly Region[] = ["weur", "enam", "wnam", "apac", "oc"];

/** Milliseconds from one region to the other and back, without jitter. */
export function roundTripMs(from: Region, to: Region): number {
  return Math.max(2 * delayBetweenMs(from, to), PLATFORM.roundTrip.p50Ms);
}

/** The one of `places` with the shortest round trip from `region`. */
export function nearest(region: Region, places: readonly Region[]): Region {
  return places.reduce((best, place) => (roundTripMs(region, place) < roundTripMs(region, best) ? place : best));
}

export function farthest(region: Region, places: readonly Region[]): Region {
  return places.reduce((best, place) => (roundTripMs(region, place) > roundTripMs(region, best) ? place : best));
}

// Pure. A rough map of the regions. It tells which replica is near before any latency has been measured. The estimate
// is the great circle between one well-connected city per region, at the speed of light in fibre, plus a detour.

import { REGIONS, type Region } from "./region.ts";

interface Coordinates {
  /** Degrees. North and east are positive. */
  readonly latitude: number;
  readonly longitude: number;
}

const CENTRES: Readonly<Record<Region, Coordinates>> = {
  wnam: { latitude: 37.4, longitude: -121.9 }, // San José
  enam: { latitude: 39.0, longitude: -77.5 }, // Ashburn
  sam: { latitude: -23.5, longitude: -46.6 }, // São Paulo
  weur: { latitude: 50.1, longitude: 4.9 }, // between Amsterdam and Paris
  eeur: { latitude: 52.2, longitude: 21.0 }, // Warsaw
  apac: { latitude: 22.3, longitude: 114.2 }, // Hong Kong
  "apac-ne": { latitude: 35.7, longitude: 139.7 }, // Tokyo
  "apac-se": { latitude: 1.35, longitude: 103.8 }, // Singapore
  oc: { latitude: -33.9, longitude: 151.2 }, // Sydney
  afr: { latitude: -26.2, longitude: 28.0 }, // Johannesburg
  me: { latitude: 25.2, longitude: 55.3 }, // Dubai
};

const EARTH_RADIUS_KM = 6_371;
/**
 * Milliseconds per kilometre, for the way there and back. Light in fibre covers 200 km in a millisecond, and cables are
 * about 1.4 times as long as the great circle.
 */
const ROUND_TRIP_MS_PER_KM = (2 * 1.4) / 200;
/** Round trip between two objects in one region (verification/platform-figures.ts has the source). */
const ROUND_TRIP_MS_MIN = 12;
/**
 * The factor by which an answer may exceed the estimated round trip before it is late. Estimates are up to a quarter
 * too low, and messages wait in queues.
 */
export const ROUND_TRIP_MARGIN = 1.5;

/** Estimated round trip between two regions. */
export function regionRoundTripMs(from: Region, to: Region): number {
  return Math.max(ROUND_TRIP_MS_MIN, Math.round(distanceKm(CENTRES[from], CENTRES[to]) * ROUND_TRIP_MS_PER_KM));
}

/**
 * Regions in which the platform starts no objects. It accepts their names, and starts the object in another region:
 * https://developers.cloudflare.com/durable-objects/reference/data-location/
 */
const WITHOUT_OBJECTS: readonly Region[] = ["sam", "afr", "me"];

/** Returns `from`, followed by the other regions in which the platform starts objects, the nearest first. */
export function regionsByDistance(from: Region): readonly Region[] {
  const others = REGIONS.filter((region) => region !== from && !WITHOUT_OBJECTS.includes(region));
  return [from, ...others.toSorted((one, other) => regionRoundTripMs(from, one) - regionRoundTripMs(from, other))];
}

/** Estimated round trip between the two members of a group that are farthest apart. */
export function widestRoundTripMs(group: readonly Region[]): number {
  return Math.max(0, ...group.flatMap((from) => group.map((to) => regionRoundTripMs(from, to))));
}

/**
 * Estimated round trip from a replica to the nearest majority of its group. `group`: regions of all replicas, including
 * this one.
 */
export function majorityRoundTripMs(from: Region, group: readonly Region[]): number {
  const nearestFirst = group.map((region) => regionRoundTripMs(from, region)).sort((left, right) => left - right);
  return nearestFirst[Math.floor(group.length / 2)] ?? 0;
}

/** The fields of `request.cf` that say where the visitor is, in degrees. They do not say where the Worker runs. */
export interface Geolocation {
  readonly latitude?: string | undefined;
  readonly longitude?: string | undefined;
}

/** Returns the location of a visitor in the region. */
export function locationOf(region: Region): Geolocation {
  const { latitude, longitude } = CENTRES[region];
  return { latitude: String(latitude), longitude: String(longitude) };
}

/**
 * Returns the region in `regions` that is nearest to `place`, or undefined if `place` has no coordinates. The result
 * does not depend on the order of `regions`.
 */
export function nearestOf(regions: readonly Region[], place: Geolocation): Region | undefined {
  const here = {
    latitude: Number.parseFloat(place.latitude ?? ""),
    longitude: Number.parseFloat(place.longitude ?? ""),
  };
  if (!Number.isFinite(here.latitude + here.longitude)) return undefined;
  return regions
    .toSorted()
    .toSorted((one, other) => distanceKm(here, CENTRES[one]) - distanceKm(here, CENTRES[other]))[0];
}

/** Great-circle distance by the haversine formula. */
function distanceKm(a: Coordinates, b: Coordinates): number {
  const radians = Math.PI / 180;
  const sinLatitude = Math.sin(((b.latitude - a.latitude) * radians) / 2);
  const sinLongitude = Math.sin(((b.longitude - a.longitude) * radians) / 2);
  const chord = sinLatitude ** 2 + Math.cos(a.latitude * radians) * Math.cos(b.latitude * radians) * sinLongitude ** 2;
  return 2 * EARTH_RADIUS_KM * Math.asin(Math.min(1, Math.sqrt(chord)));
}

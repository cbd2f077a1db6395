// Pure. Guesses the region nearest to this machine. A command knows no place, but it knows the time zone, and that is
// a fair guess. It returns only regions in which the platform starts objects.

import type { Region } from "../../routing/regions/region.ts";

/** For each area of time zones: the offset from UTC up to which a region is the nearest, in hours. West first. */
const AREAS: Readonly<Record<string, readonly (readonly [untilHours: number, region: Region])[]>> = {
  America: [
    [-7, "wnam"],
    [0, "enam"],
  ],
  Europe: [
    [1, "weur"],
    [5, "eeur"],
  ],
  Africa: [[4, "weur"]],
  Asia: [
    [4.5, "eeur"],
    [7, "apac-se"],
    [8, "apac"],
    [12, "apac-ne"],
  ],
  Australia: [[11, "oc"]],
  Pacific: [
    [-8, "wnam"],
    [14, "oc"],
  ],
};

/**
 * `timeZone`: an IANA name, such as `America/New_York`. `offsetHours`: its standard offset from UTC, positive in the
 * east. Returns undefined for names without a place, such as `UTC`.
 */
export function regionOfTimeZone(timeZone: string, offsetHours: number): Region | undefined {
  const [area = ""] = timeZone.split("/");
  return AREAS[area]?.find(([untilHours]) => offsetHours <= untilHours)?.[1];
}

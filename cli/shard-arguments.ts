// Parses the arguments of the commands that change shards.

import { REGIONS, type Region } from "../routing/regions/region.ts";
import { usageError } from "./exit.ts";
import { parseInteger } from "./terminal/units.ts";

/** The largest shard number, replica number or epoch. Epochs have up to nine digits after recoveries. */
const NUMBER_MAX = 999_999_999;

export function parseNumber(text: string): number {
  return parseInteger(text, { min: 0, max: NUMBER_MAX });
}

export function parseRegion(text: string): Region {
  const region = REGIONS.find((known) => known === text);
  if (region !== undefined) return region;
  throw usageError(`"${text}" is not a region: expected one of ${REGIONS.join(", ")}`);
}

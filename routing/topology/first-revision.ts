// Pure. Each home issues versions and tokens from its own range, so a version or token never matches in another home.

import type { Home } from "../regions/homes.ts";
import { INCARNATION_STRIDE, INCARNATIONS_MAX } from "./incarnation.ts";

/**
 * The number of each home's range. Stored logs are replayed from these ranges, so a number must never change. The
 * highest possible number is 55 (fill-token.ts).
 */
const RANGES: Readonly<Record<Home, number>> = {
  wnam: 1,
  enam: 2,
  sam: 3,
  weur: 4,
  eeur: 5,
  apac: 6,
  "apac-ne": 7,
  "apac-se": 8,
  oc: 9,
  afr: 10,
  me: 11,
};

/** The revision of an empty shard. `home`: undefined for the main home, whose incarnations use all lower ranges. */
export function firstRevisionOf(home: Home | undefined): number {
  return home === undefined ? 0 : (INCARNATIONS_MAX + RANGES[home]) * INCARNATION_STRIDE;
}

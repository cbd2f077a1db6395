// Pure. The Halo-Home header: `<home>`, `main`, `nearest`, or `nearest=<latitude>,<longitude>`. A client that does not
// know where its visitor is sends `nearest=`.

import { type Parsed, parsed, refused } from "../../common/http/problem.ts";
import type { Home, HomeList } from "../../routing/regions/homes.ts";
import { type Geolocation, nearestOf } from "../../routing/regions/region-distance.ts";

export const HOME_HEADER = "Halo-Home";
/** Selects the main home without looking up its name. Purges and metrics then cover no other home. */
export const MAIN_HOME = "main";

const NAME = /^[a-z][a-z-]{0,31}$/;
const NEAREST_TO = /^nearest=(-?\d{1,2}(?:\.\d{1,24})?), ?(-?\d{1,3}(?:\.\d{1,24})?)$/;

/**
 * Returns the listed home that the header selects, or undefined for the main home. If the visitor's location is
 * unknown, `nearest` selects the main home.
 *
 * The distance is measured to the region after which a home is named, and not to where it runs now. So a visitor keeps
 * the same home if the list is reordered, or if the home is moved or recovered.
 */
export function parseHome(text: string, list: HomeList, visitor: Geolocation = {}): Parsed<Home | undefined> {
  const homes = list.map(({ home }) => home);
  if (text === "nearest") return parsed(nearestOf(homes, visitor));
  if (text === "nearest=" || text === MAIN_HOME) return parsed(undefined);
  const [, latitude, longitude] = NEAREST_TO.exec(text) ?? [];
  if (Math.abs(Number(latitude)) <= 90 && Math.abs(Number(longitude)) <= 180) {
    return parsed(nearestOf(homes, { latitude, longitude }));
  }
  if (!NAME.test(text)) {
    return refused("malformed-home", "expected the name of a home, main, nearest, or nearest=<latitude>,<longitude>");
  }
  const home = homes.find((listed) => listed === text);
  if (home !== undefined) return parsed(home);
  return refused("unknown-home", `${text} is not listed in HALO_HOME; expected one of ${homes.join(", ")}`);
}

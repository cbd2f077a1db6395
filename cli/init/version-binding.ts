// Pure. The binding `version_metadata`, with which the Hono middleware keeps the HTML of each version of a Worker apart.
// The middleware finds it under any name. Neither environments nor Previews inherit it.

import { type Change, type Config, fieldAt, isObject } from "../project/change.ts";
import { environmentsOf, ownPlaceOf, placeOf } from "../project/environments.ts";
import { listAt } from "./requirements.ts";

const FIELD = "version_metadata";
/** The name in Cloudflare's own examples. */
const USUAL_NAME = "CF_VERSION_METADATA";

/** Returns the changes that give the binding to the environment and to its Previews, if they lack it. */
export function missingVersionBindings(config: Config, environment: string | undefined): readonly Change[] {
  const value = { binding: freeName(config, environment) };
  return scopesOf(config, environment)
    .filter((scope) => !isBoundIn(config, scope))
    .map((scope) => ({ path: [...scope, FIELD], value }));
}

export function hasVersionBinding(config: Config, environment: string | undefined): boolean {
  return isBoundIn(config, scopeOf(environment));
}

/** Returns the path of the object that has the environment's own fields. */
function scopeOf(environment: string | undefined): readonly string[] {
  return ownPlaceOf(environment, FIELD).slice(0, -1);
}

/** Returns the paths of the environment, and of the `previews` block that applies to it, if there is one. */
function scopesOf(config: Config, environment: string | undefined): readonly (readonly string[])[] {
  const previews = placeOf(config, environment, "previews");
  return [scopeOf(environment), ...(isObject(fieldAt(config, previews)) ? [previews] : [])];
}

function isBoundIn(config: Config, scope: readonly string[]): boolean {
  const unsafe = listAt(config, [...scope, "unsafe", "bindings"]);
  return fieldAt(config, [...scope, FIELD]) !== undefined || unsafe.some((each) => fieldAt(each, ["type"]) === FIELD);
}

/**
 * Returns a name that nothing else in the configuration has. Prefers a name that the binding has elsewhere, because the
 * application's code may read it.
 */
function freeName(config: Config, environment: string | undefined): string {
  // Searches all keys and strings, because each kind of binding has its name in another field.
  const others = JSON.stringify(config, (key, value) =>
    key === FIELD || typeof value === "bigint" ? undefined : value,
  );
  const isFree = (name: unknown): name is string => typeof name === "string" && !others.includes(JSON.stringify(name));
  const known = [environment, undefined, ...environmentsOf(config)]
    .flatMap((each) => scopesOf(config, each))
    .map((scope) => fieldAt(config, [...scope, FIELD, "binding"]));
  let name = [...known, USUAL_NAME].find(isFree);
  for (let number = 2; name === undefined; number++) name = [`${USUAL_NAME}_${number}`].find(isFree);
  return name;
}

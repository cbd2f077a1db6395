// Pure. The environments of a Wrangler configuration: which exist, and which value of a field applies to each. In this
// folder, the environment `undefined` is the top level.

import { usageError } from "../exit.ts";
import { type Change, type Config, fieldAt, isObject, type Json } from "./change.ts";

/** Of the fields that this program uses, those that a named environment inherits from the top level. */
const INHERITED: readonly string[] = [
  ...["main", "no_bundle", "assets", "compatibility_date", "compatibility_flags", "account_id", "compliance_region"],
  ...["exports", "migrations", "observability", "triggers", "minify", "upload_source_maps", "previews"],
];

/** Returns the names of the environments, without the top level. */
export function environmentsOf(config: Config | undefined): readonly string[] {
  const named = fieldAt(config, ["env"]);
  return isObject(named) ? Object.keys(named) : [];
}

/**
 * Returns the environment that Wrangler reads and deploys: that in --env, or else that in CLOUDFLARE_ENV. An empty --env
 * is the top level. It stays empty if the variable is set, because Wrangler would follow that in place of `undefined`.
 */
export function selectedEnvironment(
  given: string | undefined,
  variables: Readonly<Record<string, string | undefined>>,
): string | undefined {
  return variables.CLOUDFLARE_ENV ? (given ?? variables.CLOUDFLARE_ENV) : given || undefined;
}

/** Throws a usage error if the configuration lacks the environment. A change would otherwise create a mistyped one. */
export function checkEnvironment(config: Config | undefined, environment: string | undefined): void {
  const known = environmentsOf(config);
  if (config === undefined || environment === undefined || known.includes(environment)) return;
  const expected = known.length === 0 ? "it has none" : `expected ${known.join(" or ")}`;
  throw usageError(`the configuration has no environment "${environment}": ${expected}; add a new one there first`);
}

/** Returns the path at which the environment has, or would have, its own value of the field. */
export function ownPlaceOf(environment: string | undefined, field: string): readonly string[] {
  return environment === undefined ? [field] : ["env", environment, field];
}

/** Whether the environment takes the field from the top level. */
export function inherits(config: Config | undefined, environment: string | undefined, field: string): boolean {
  const hasOwn = fieldAt(config, ownPlaceOf(environment, field)) !== undefined;
  return environment !== undefined && INHERITED.includes(field) && !hasOwn;
}

/** Returns the path of the field that applies to the environment. */
export function placeOf(config: Config | undefined, environment: string | undefined, field: string): readonly string[] {
  return inherits(config, environment, field) ? [field] : ownPlaceOf(environment, field);
}

/** Returns the value of the field that applies to the environment. Undefined: there is none. */
export function valueIn(config: Config | undefined, environment: string | undefined, field: string): unknown {
  return fieldAt(config, placeOf(config, environment, field));
}

/**
 * Returns the changes that copy an inherited list or object into the environment. Wrangler does not merge: a field of
 * the environment replaces the whole field of the top level. Empty: there is nothing to copy.
 */
export function copyOfInherited(config: Config, environment: string | undefined, field: string): readonly Change[] {
  if (!inherits(config, environment, field)) return [];
  const path = ownPlaceOf(environment, field);
  const inherited = config[field];
  if (Array.isArray(inherited)) return inherited.map((item) => ({ path, item }));
  const entries = isObject(inherited) ? Object.entries(inherited) : [];
  return entries.map(([key, value]) => ({ path: [...path, key], value: value as Json }));
}

/** Whether the configuration describes a Pages project instead of a Worker. */
export function isPages(config: Config | undefined): boolean {
  return config?.pages_build_output_dir !== undefined;
}

/** Returns the name under which Wrangler deploys the environment. */
export function workerNameOf(config: Config | undefined, environment: string | undefined): string {
  const own = fieldAt(config, ownPlaceOf(environment, "name"));
  return own === undefined && environment !== undefined
    ? `${workerNameOf(config, undefined)}-${environment}`
    : String(own ?? "");
}

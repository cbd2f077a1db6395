// Pure. Changes to a configuration, as data. Each change is made twice: in the text of the file, and in the parsed
// configuration. The second result shows what the changed text must mean.

export type Json = string | number | boolean | null | readonly Json[] | { readonly [key: string]: Json };

/** A parsed configuration. Its fields are checked where they are read. */
export type Config = { readonly [key: string]: unknown };

/** The keys that lead to a field. A number is the position of an item that a list already has. */
export type Path = readonly (string | number)[];

export type Change =
  /** Sets the field at `path`, and creates the objects above it that are missing. */
  | { readonly path: Path; readonly value: Json }
  /** Adds an item to the list at `path`, and creates the list if it is missing. */
  | { readonly path: Path; readonly item: Json };

/**
 * Returns the configuration after the changes, or undefined if a change is impossible. A change is impossible if its
 * path leads through a value that is not an object, or if it adds an item to a value that is not a list.
 */
export function changed(config: Config, changes: readonly Change[]): Config | undefined {
  const copy = structuredClone(config);
  return changes.every((change) => apply(copy, change)) ? copy : undefined;
}

/** Makes the change in `config`. Returns false if the change is impossible. */
function apply(config: Config, change: Change): boolean {
  let place: unknown = config;
  for (const key of change.path.slice(0, -1)) {
    if (typeof key === "number") {
      place = Array.isArray(place) ? place[key] : undefined;
      continue;
    }
    if (!isObject(place)) return false;
    (place as Record<string, unknown>)[key] ??= {};
    place = place[key];
  }
  if (!isObject(place)) return false;
  const key = change.path.at(-1) ?? "";
  const before = place[key] ?? [];
  if ("item" in change && !Array.isArray(before)) return false;
  (place as Record<string, unknown>)[key] =
    "item" in change ? [...(before as unknown[]), change.item] : structuredClone(change.value);
  return true;
}

/** Returns the field at `path`, or undefined if it is missing. */
export function fieldAt(config: unknown, path: readonly string[]): unknown {
  let found = config;
  for (const key of path) found = isObject(found) && Object.hasOwn(found, key) ? found[key] : undefined;
  return found;
}

export function isObject(value: unknown): value is Config {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

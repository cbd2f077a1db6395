// Finds an application whose Worker lacks `AsyncLocalStorage`, with which the client recognises nested loads. `init`
// does not add the flag itself, because it also changes how the application's own code is bundled and run.

import { type Configuration, lineFor } from "../project/configuration.ts";
import { ownPlaceOf, valueIn } from "../project/environments.ts";
import { named } from "../project/files.ts";
import { flagsForNestedLoads } from "./compatibility.ts";

const TEXT = "without AsyncLocalStorage, a cached page can be built from a stale value, and keep it after a purge";

/** Returns the problem and its fix, or undefined if the Worker has `AsyncLocalStorage` or its date is unknown. */
export function nestedLoadsProblem(
  { file, config }: Configuration,
  environment: string | undefined,
): { readonly text: string; readonly advice: string } | undefined {
  const date = valueIn(config, environment, "compatibility_date");
  const listed = valueIn(config, environment, "compatibility_flags");
  const flags = typeof date === "string" && flagsForNestedLoads(date, Array.isArray(listed) ? listed.map(String) : []);
  if (!flags) return undefined;
  const line = lineFor(file, [{ path: ownPlaceOf(environment, "compatibility_flags"), value: flags }]);
  return { text: TEXT, advice: `set ${line} in ${named(file)}` };
}

export function nestedLoadsNotes(found: Configuration, environment: string | undefined): readonly string[] {
  const problem = nestedLoadsProblem(found, environment);
  if (problem === undefined) return [];
  return [
    `A cached page that shows a cached value can keep the old value after a purge. To prevent that, ${problem.advice}.`,
  ];
}

// Checks that the application's Worker has `AsyncLocalStorage`, with which the client recognises nested loads.

import { flagsForNestedLoads } from "../init/compatibility.ts";
import { type Configuration, lineFor } from "../project/configuration.ts";
import { ownPlaceOf, valueIn } from "../project/environments.ts";
import { named } from "../project/files.ts";
import { type Check, warn } from "./check.ts";

export function checkNestedLoads({ file, config = {} }: Configuration, environment: string | undefined): Check[] {
  const date = valueIn(config, environment, "compatibility_date");
  const listed = valueIn(config, environment, "compatibility_flags");
  const flags = typeof date === "string" && flagsForNestedLoads(date, Array.isArray(listed) ? listed.map(String) : []);
  if (!flags) return [];
  const line = lineFor(file, [{ path: ownPlaceOf(environment, "compatibility_flags"), value: flags }]);
  const text = "without AsyncLocalStorage, a cached page can be built from a stale value, and keep it after a purge";
  return [warn("nested loads", text, `in ${named(file)}, set ${line}`)];
}

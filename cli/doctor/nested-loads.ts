// Checks that the application's Worker has `AsyncLocalStorage`, with which the client recognises nested loads.

import { nestedLoadsProblem } from "../init/nested-loads.ts";
import type { Configuration } from "../project/configuration.ts";
import { type Check, warn } from "./check.ts";

export function checkNestedLoads(found: Configuration, environment: string | undefined): Check[] {
  const problem = nestedLoadsProblem(found, environment);
  return problem === undefined
    ? []
    : [warn("nested loads", problem.text, `${problem.advice}, and then purge such pages`)];
}

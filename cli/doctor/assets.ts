// Checks that the Worker's static assets leave the requests for the HTTP API to Halo.

import { assetsProblem, isKnownPath } from "../init/assets.ts";
import type { Configuration } from "../project/configuration.ts";
import type { Entry } from "../project/entry.ts";
import { valueIn } from "../project/environments.ts";
import { type Check, fail, pass, warn } from "./check.ts";

export function checkAssets(found: Configuration, environment: string | undefined, { basePath }: Entry): Check[] {
  if (!isKnownPath(basePath) || valueIn(found.config, environment, "assets") === undefined) return [];
  const problem = assetsProblem(found, environment, basePath);
  if (problem === undefined)
    return [pass("assets", `the configuration leaves the HTTP API at ${basePath || "/"} to the Worker`)];
  return [(problem.blocksApi ? fail : warn)("assets", problem.text, problem.advice)];
}

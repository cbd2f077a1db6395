// Pure. Checks that all environments with Halo keep their data in the same jurisdiction.

import { environmentsWith, jurisdictionDifference, runsHalo } from "../init/project-choices.ts";
import type { Configuration } from "../project/configuration.ts";
import { type Check, warn } from "./check.ts";

const ADVICE =
  "environments inherit no variables: unless you mean this, run `npx halo-cache init` with --env and --jurisdiction. " +
  "In a deployed environment, that starts an empty cluster, so export its data first";

export function checkEnvironments({ config = {} }: Configuration): Check[] {
  const difference = jurisdictionDifference(config, environmentsWith(config, runsHalo));
  return difference === undefined ? [] : [warn("environments", difference, ADVICE)];
}

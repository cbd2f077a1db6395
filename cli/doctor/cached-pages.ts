// Checks that an application with Hono has the binding with which the middleware keeps the HTML of its versions apart.

import { missingVersionBindings } from "../init/version-binding.ts";
import { type Configuration, lineFor } from "../project/configuration.ts";
import { named } from "../project/files.ts";
import { manifestOf } from "../project/wrangler.ts";
import { type Check, warn } from "./check.ts";

const TEXT = "without the binding version_metadata, cache() serves the HTML of an earlier deployment";

export function checkCachedPages({ file, config }: Configuration, environment: string | undefined): Check[] {
  if (config === undefined || manifestOf(file, "hono") === undefined) return [];
  const lines = missingVersionBindings(config, environment).map((change) => lineFor(file, [change]));
  if (lines.length === 0) return [];
  return [
    warn("cached pages", TEXT, `set ${lines.join(" and ")} in ${named(file)}, deploy, and purge your pages once`),
  ];
}

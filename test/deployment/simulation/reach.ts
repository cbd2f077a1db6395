// Finds the product's files in which no function has run, from V8's coverage of the bundles.

import { globSync, readFileSync } from "node:fs";
import { Session } from "node:inspector/promises";
import { join } from "node:path";
import { projectRoot } from "../../../tools/local/project.ts";
import { COMPILED_BUNDLES } from "../../support/platform/isolate.ts";

const PRODUCT = "{client,common,durable,routing,settings,worker}/**/*.ts";
/** A file without such a line has only types and constants. */
const DECLARES_CODE = /^(export )?(async )?(function|class)\b/m;

/**
 * Call this before the first run. Returns a function that lists the files that were reached since. Call that regularly,
 * because V8 does not inline a function until it has reported its coverage.
 */
export async function watchFiles(): Promise<() => Promise<readonly string[]>> {
  const session = new Session();
  session.connect();
  await session.post("Profiler.enable");
  await session.post("Profiler.startPreciseCoverage", { callCount: false, detailed: false });
  const reached = new Set<string | undefined>();
  return async () => {
    const { result } = await session.post("Profiler.takePreciseCoverage");
    for (const { url, functions } of result) {
      // The bundler begins the code of each file with a comment that names it.
      const files = [...(COMPILED_BUNDLES.get(url) ?? "").matchAll(/^\/\/ (\S+)$/gm)];
      for (const { startOffset, count } of functions.flatMap(({ ranges }) => ranges)) {
        if (count > 0) reached.add(files.findLast(({ index }) => index <= startOffset)?.[1]);
      }
    }
    return [...reached].filter((file) => file !== undefined);
  };
}

export function productFiles(): readonly string[] {
  const files = globSync(PRODUCT, { cwd: projectRoot }).map((file) => file.replaceAll("\\", "/"));
  return files.filter((file) => DECLARES_CODE.test(readFileSync(join(projectRoot, file), "utf8"))).sort();
}

// The last step of .github/workflows/search.yml. It prints the summary, and exits with 1 if the night has failed.

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { type Search, verdictOf } from "./verdict.ts";

const [folder = "", coreRuns = "", deploymentRuns = ""] = process.argv.slice(2);
if (![coreRuns, deploymentRuns].every((runs) => /^[1-9]\d*$/.test(runs))) {
  console.error("usage: node test/search/main.ts FOLDER CORE_RUNS DEPLOYMENT_RUNS");
  process.exit(2);
}

function searchOf(name: string, runs: string): Search {
  const file = join(folder, `${name}.json`);
  return { runs: Number(runs), json: existsSync(file) ? readFileSync(file, "utf8") : undefined };
}

const { reasons, summary } = verdictOf(searchOf("core", coreRuns), searchOf("deployment", deploymentRuns));
console.log(summary);
process.exitCode = reasons.length === 0 ? 0 : 1;

// In a thread that searches for a mutant (test/simulation/mutants/), puts its mistake into the Worker's bundles.

import { join } from "node:path";
import { workerData } from "node:worker_threads";
import type { Plugin } from "esbuild";
import { projectRoot } from "../../../tools/local/project.ts";
import { type Mutant, mutatedSources } from "../../simulation/mutants/mutate.ts";

function pluginOf(mutant: Mutant): Plugin {
  const sources = new Map([...mutatedSources(mutant)].map(([file, source]) => [join(projectRoot, file), source]));
  return {
    name: mutant.name,
    setup: ({ onLoad }) => onLoad({ filter: /\.ts$/ }, ({ path }) => ({ contents: sources.get(path), loader: "ts" })),
  };
}

export const MUTANT_PLUGINS: Plugin[] = workerData?.mutant === undefined ? [] : [pluginOf(workerData.mutant)];

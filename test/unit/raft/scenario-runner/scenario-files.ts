// Finds the scenario files and runs each on its own group.

import { readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { Scenario } from "./scenario.ts";
import { regenerated } from "./scenario-file.ts";

const FOLDER = new URL("../scenarios/", import.meta.url);

export interface ScenarioFile {
  /** File name without its extension. */
  readonly name: string;
  readonly path: string;
  readonly text: string;
  /**
   * The file with the current output. Equals `text` only if all outputs are as expected. Throws if a command is
   * invalid.
   */
  run(): string;
}

export function scenarioFiles(): readonly ScenarioFile[] {
  const names = readdirSync(FOLDER).filter((name) => name.endsWith(".txt"));
  return names.sort().map((fileName) => {
    const path = fileURLToPath(new URL(fileName, FOLDER));
    const text = readFileSync(path, "utf8");
    const scenario = new Scenario();
    return {
      name: fileName.replace(/\.txt$/, ""),
      path,
      text,
      run: () => regenerated(text, (commands) => scenario.run(commands)),
    };
  });
}

// `halo export` and `halo import`: write all data of a cluster to a file, and import such a file into any cluster
// (docs/operate/backup.md).

import { type Command, Option } from "commander";
import type { Start } from "../run.ts";
import { parseWhole } from "../terminal/units.ts";
import type { ExportOptions } from "../transfer/export.ts";
import type { ImportOptions } from "../transfer/import.ts";

const SEGMENTS_MAX = 1_000_000;
const MODES = ["if-absent", "if-newer", "overwrite"] as const;

export function addTransferCommands(program: Command, start: Start): void {
  program
    .command("export <file>")
    .description("writes all data and settings to a file, or with --namespace one namespace")
    .option("--resume", "continues an interrupted export")
    .option("--force", "replaces an existing file")
    .action(
      start(async (session, file: string, options: ExportOptions) => {
        const { exportTo } = await import("../transfer/export.ts");
        await exportTo(session, file, options);
      }),
    );

  program
    .command("import <file>")
    .description("imports an exported file; an incomplete file changes nothing")
    .addOption(new Option("--mode <mode>", "what to do with keys that exist").choices(MODES).default("if-absent"))
    .option("--skip <segments>", "skips segments that an earlier run has imported", (text) =>
      parseWhole(text, { min: 0, max: SEGMENTS_MAX }),
    )
    .option("--settings <file>", "only writes the settings into this Wrangler configuration or .env file")
    .option("--env <name>", "the environment in that Wrangler configuration")
    .action(
      start(async (session, file: string, options: ImportOptions) => {
        const { importFrom } = await import("../transfer/import.ts");
        await importFrom(session, file, options);
      }),
    );
}

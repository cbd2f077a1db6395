// `halo-cache export` and `halo-cache import`: write all data of a cluster to a file, and import such a file into any
// cluster (docs/operate/backup.md).

import { type Command, Option } from "commander";
import { backupPrefixProblem } from "../../common/keys/purge-prefix.ts";
import { usageError } from "../exit.ts";
import type { Start } from "../run.ts";
import { parseInteger } from "../terminal/units.ts";
import type { ExportOptions } from "../transfer/export.ts";
import type { ImportOptions } from "../transfer/import.ts";

const FORMATS = ["halo", "wrangler"] as const;
const MODES = ["if-absent", "overwrite"] as const;

function prefixOption(): Option {
  return new Option("--prefix <prefix>", "only keys with this prefix, in one namespace").argParser((prefix) => {
    const problem = backupPrefixProblem(prefix);
    if (problem !== undefined) throw usageError(problem);
    return prefix;
  });
}

export function addTransferCommands(program: Command, start: Start): void {
  program
    .command("export <file>")
    .description("export the values of all homes and the settings, or one home, namespace or prefix")
    .addOption(prefixOption())
    .addOption(
      new Option("--format <format>", "wrangler: KV data for `wrangler kv bulk put`").choices(FORMATS).default("halo"),
    )
    .option("--resume", "continue the interrupted export in <file>.partial")
    .option("--force", "replace an existing file, once the export is complete")
    .action(
      start(async (session, file: string, options: ExportOptions) => {
        const { exportTo } = await import("../transfer/export.ts");
        await exportTo(session, file, options);
      }),
    );

  program
    .command("import <file>")
    .description("import an export file, one of its namespaces or prefixes, or Wrangler's bulk JSON")
    .addOption(prefixOption().conflicts("settings"))
    .addOption(new Option("--mode <mode>", "how to handle existing keys").choices(MODES).default("if-absent"))
    .option("--include-evictable", "also restore evictable values, as when you move a cluster")
    .option("--skip <segments>", "skip segments that an earlier run has imported", (text) =>
      parseInteger(text, { min: 0, max: Number.MAX_SAFE_INTEGER }),
    )
    .option("--settings <file>", "write only the settings to this Wrangler configuration or .env file")
    .action(
      start(
        async (session, file: string, options: ImportOptions) => {
          const { importFrom } = await import("../transfer/import.ts");
          await importFrom(session, file, options);
        },
        { writesData: true },
      ),
    );
}

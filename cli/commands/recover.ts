import type { Command } from "commander";
import type { RecoverOptions } from "../recover.ts";
import type { Start } from "../run.ts";

export function addRecover(program: Command, start: Start): void {
  program
    .command("recover")
    .description("fail over to the standby after losing the home region")
    .requiredOption("--from <region>", "region to recover from, which becomes the new home region")
    .option("--abandon <shards>", "give up all data of these comma-separated shards, whose standbys do not answer")
    .option("--dry-run", "show the possible data loss without recovering")
    .action(
      start(async (session, options: RecoverOptions) => {
        const { recover } = await import("../recover.ts");
        await recover(session, options);
      }),
    );
}

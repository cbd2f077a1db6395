import type { Command } from "commander";
import type { RecoverOptions } from "../recover.ts";
import type { Start } from "../run.ts";

export function addRecover(program: Command, start: Start): void {
  program
    .command("recover")
    .description("gives up a home that is lost for good, and makes a new one of the copies in another region")
    .requiredOption("--from <region>", "the region with the copies, which becomes the new home")
    .option("-c, --config <file>", "the Wrangler configuration; default: the one in this folder")
    .option("--env <name>", "the environment in it")
    .option("--dry-run", "shows what the region has, and changes nothing")
    .action(
      start(async (session, options: RecoverOptions) => {
        const { recover } = await import("../recover.ts");
        await recover(session, options);
      }),
    );
}

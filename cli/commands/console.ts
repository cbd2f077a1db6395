// `halo-cache console`: serves the console on this machine (docs/operate/console.md).

import type { Command } from "commander";
import type { ConsoleOptions } from "../console.ts";
import type { Start } from "../run.ts";
import { parseInteger } from "../terminal/units.ts";

export function addConsole(program: Command, start: Start): void {
  program
    .command("console")
    .description("serve the console on this machine")
    .option("--port <port>", "port on 127.0.0.1; default: a free one", (text) =>
      parseInteger(text, { min: 1, max: 65_535 }),
    )
    .action(
      start(async (session, options: ConsoleOptions) => {
        const { serveConsole } = await import("../console.ts");
        await serveConsole(session, options);
      }),
    );
}

// `halo-cache completion <shell>`: prints a script with which a shell completes commands and options. The library,
// which Wrangler uses too, reads the names from the program. So this command must be added after all others.

import tab from "@bomb.sh/tab/commander";
import type { Command } from "commander";

export function addCompletion(program: Command): void {
  tab(program, { completionCommandName: "completion" });
}

// The root of the command tree. Commander takes global options out of the whole line before a command sees the rest.
// So a key such as `-Vx3` or `-yx3` would be read as options, and the command would act on something else.

import { Command, CommanderError, type Option, type ParseOptionsResult } from "commander";
import { VERSION } from "../common/version.ts";

export class RootCommand extends Command {
  override parseOptions(args: string[]): ParseOptionsResult {
    const parsed = super.parseOptions(args);
    this.#refuseGlobalOptionAsValue(args, parsed.operands);
    if (this.opts().version !== true) return parsed;
    if (parsed.operands.length + parsed.unknown.length > 0)
      this.error("-V and --version count only without a command: write an argument that begins with - after --");
    this.configureOutput().writeOut?.(`${VERSION}\n`);
    throw new CommanderError(0, "commander.version", VERSION);
  }

  /** Refuses a global option in the place of a value. It may be a value, or follow a shell variable that was empty. */
  #refuseGlobalOptionAsValue(args: readonly string[], operands: readonly string[]): void {
    const takingValues = optionsOf(this, operands).filter(({ required }) => required);
    for (const [at, arg] of args.entries()) {
      if (arg === "--") return;
      const option = takingValues.find(({ long, short }) => arg === long || arg === short);
      const next = args[at + 1] ?? "";
      const global = this.options.find(({ long, short }) => long === next.split("=")[0] || short === next.slice(0, 2));
      if (option !== undefined && global !== undefined)
        this.error(`${arg} expects a value, but is followed by ${global.long}: write such a value as ${option.long}=…`);
    }
  }
}

/** Returns the options of `command`, and of the subcommands that the operands select. */
function optionsOf(command: Command, [name, ...rest]: readonly string[]): readonly Option[] {
  const selected = command.commands.find((each) => each.name() === name);
  return [...command.options, ...(selected === undefined ? [] : optionsOf(selected, rest))];
}

// Refuses a repeated option that takes one value. Commander would keep the last value, and silently drop the others.

import type { Command, Option } from "commander";
import { collected } from "./terminal/units.ts";

/** What to do instead, by the option's name. */
const ADVICE: Readonly<Record<string, (values: readonly unknown[]) => string>> = {
  home: (homes) => `for init, write a list: --home ${homes.join(",")}`,
  "replace-kv": () => "run init once for each binding",
};

/**
 * Makes the current options of `command` and its subcommands refuse to be repeated. An option may be repeated only if
 * its parser is `collected`, or if it is a flag, which has no value to lose.
 */
export function refuseRepeatedOptions(command: Command): void {
  for (const option of command.options)
    if ((option.required || option.optional) && option.parseArg !== collected) allowOnce(command, option);
  for (const subcommand of command.commands) refuseRepeatedOptions(subcommand);
}

function allowOnce(command: Command, option: Option): void {
  const parse = option.parseArg?.bind(option);
  const name = option.attributeName();
  option.argParser((text, previous) => {
    // Also looks at the global options, because a subcommand may declare one again under another letter, as `kv get -c`
    // does for --config.
    if (command.getOptionValueSourceWithGlobals(name) !== "cli")
      return parse === undefined ? text : parse(text, previous);
    const advice = ADVICE[option.name()]?.([previous, text]) ?? "pass it once";
    return command.error(`--${option.name()} is repeated, but takes one value: ${advice}`);
  });
}

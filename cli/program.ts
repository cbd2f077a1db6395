// Creates the program with all commands and their common options.

import { type Command, Help, Option } from "commander";
import { addBackgroundCommands } from "./commands/background.ts";
import { addCompletion } from "./commands/completion.ts";
import { addConsole } from "./commands/console.ts";
import { addDoctor } from "./commands/doctor.ts";
import { addHomeCommands } from "./commands/home.ts";
import { addInit } from "./commands/init.ts";
import { addKeyCommands } from "./commands/keys.ts";
import { addKVCommands } from "./commands/kv.ts";
import { addRecover } from "./commands/recover.ts";
import { addShardRepair } from "./commands/repair.ts";
import { addSelftest } from "./commands/selftest.ts";
import { addSlowLog } from "./commands/slow-log.ts";
import { addStatus } from "./commands/status.ts";
import { addTokenCommands } from "./commands/token.ts";
import { addReplicaCommands, addResize } from "./commands/topology.ts";
import { addTransferCommands } from "./commands/transfer.ts";
import { addValueCommands } from "./commands/values.ts";
import { addVerify } from "./commands/verify.ts";
import { checkGlobalOptions, usesOption } from "./global-options.ts";
import { refuseRepeatedOptions } from "./repeated-options.ts";
import { RootCommand } from "./root-command.ts";
import { type Start, starter, usageLine } from "./run.ts";
import type { Surroundings } from "./session.ts";

type Add = (program: Command, start: Start) => void;
const COMMANDS: readonly Add[] = [
  addStatus,
  addConsole,
  addValueCommands,
  addResize,
  addReplicaCommands,
  addShardRepair,
  addHomeCommands,
  addRecover,
  addKeyCommands,
  addSlowLog,
  addBackgroundCommands,
  addTransferCommands,
  addKVCommands,
  addVerify,
  addDoctor,
  addSelftest,
  addInit,
  addTokenCommands,
  addCompletion,
];

const MORE = `
In a project's folder, commands reach its deployment through Wrangler, or \`wrangler dev\` with --local. Without a terminal, a command that writes data needs --remote or --local. Select another cluster with HALO_URL and HALO_TOKEN.
Exit codes: 0 ok, 1 failed, 2 usage, 3 not reachable, 4 not authorized, 5 not found, 6 conflict, 7 outcome unknown, 8 unavailable.`;

function visibleGlobalOptions(this: Help, command: Command): Option[] {
  return Help.prototype.visibleGlobalOptions.call(this, command).filter((option) => usesOption(command, option.name()));
}

export function createProgram(surroundings: Surroundings): Command {
  const program = new RootCommand("halo-cache")
    .description("Read, write and operate a Halo cluster")
    .option("-V, --version", "output the version number")
    .option("--json", "print JSON")
    .option("--verbose", "also show internals, such as shards, terms, epochs and slots")
    .addOption(new Option("--local", "use this project's running `wrangler dev` or Vite").conflicts(["remote", "url"]))
    .addOption(
      new Option("--remote", "use this project's deployment; the default, but writes of data ask first").conflicts([
        "url",
      ]),
    )
    .option("-e, --env <name>", "Wrangler environment")
    .option("--config <file>", "Wrangler configuration; default: the one in this folder")
    .option("--url <url>", "use the cluster at this URL; default: HALO_URL")
    .option("--home <home>", "use only this home; default: the main home, or all for status, doctor, purge and backups")
    .option("-n, --namespace <name>", "namespace of keys and tags")
    .option("-y, --yes", "skip the confirmation of irreversible changes")
    .hook("preAction", (root, command) => checkGlobalOptions(command, root.opts(), surroundings.environment))
    .addHelpText("after", MORE)
    .exitOverride()
    .showSuggestionAfterError()
    .configureHelp({ sortSubcommands: false, showGlobalOptions: true, visibleGlobalOptions })
    .configureOutput({
      writeOut: (text) => surroundings.stdout.write(text),
      writeErr: (text) => surroundings.stderr.write(text),
      outputError: (text, write) => write(usageLine(text)),
    });
  const start = starter(surroundings);
  for (const add of COMMANDS) add(program, start);
  refuseRepeatedOptions(program);
  return program;
}

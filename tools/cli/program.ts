// Creates the program with all commands and their common options.

import { Command } from "commander";
import { VERSION } from "../../common/version.ts";
import { addAudit } from "./commands/audit.ts";
import { addBackgroundCommands } from "./commands/background.ts";
import { addBench } from "./commands/bench.ts";
import { addCompletion } from "./commands/completion.ts";
import { addDoctor } from "./commands/doctor.ts";
import { addHomeCommands, addPlace } from "./commands/home.ts";
import { addInit } from "./commands/init.ts";
import { addInsightCommands } from "./commands/insight.ts";
import { addKeyCommands } from "./commands/keys.ts";
import { addKVCommands } from "./commands/kv.ts";
import { addProfileCommands } from "./commands/profile.ts";
import { addRecover } from "./commands/recover.ts";
import { addSelftest } from "./commands/selftest.ts";
import { addReplicaCommands, addShardCommands } from "./commands/shard.ts";
import { addStatus } from "./commands/status.ts";
import { addTokenCommands } from "./commands/token.ts";
import { addTop } from "./commands/top.ts";
import { addTransferCommands } from "./commands/transfer.ts";
import { addValueCommands } from "./commands/values.ts";
import { addVerify } from "./commands/verify.ts";
import { type Start, starter, usageLine } from "./run.ts";
import type { Surroundings } from "./session.ts";

type Add = (program: Command, start: Start) => void;
const COMMANDS: readonly Add[] = [
  addStatus,
  addTop,
  addValueCommands,
  addShardCommands,
  addReplicaCommands,
  addHomeCommands,
  addPlace,
  addRecover,
  addKeyCommands,
  addInsightCommands,
  addBackgroundCommands,
  addTransferCommands,
  addKVCommands,
  addVerify,
  addAudit,
  addBench,
  addDoctor,
  addSelftest,
  addInit,
  addTokenCommands,
  addProfileCommands,
  addCompletion,
];

const MORE = `
Select a cluster with HALO_URL and HALO_TOKEN or a profile (\`npx halo-cache profile add\`). Default: the local cluster of \`npm start\`.
Exit codes: 0 ok, 1 failed, 2 usage, 3 not reachable, 4 not authorized, 5 not found, 6 conflict, 7 outcome unknown, 8 unavailable.`;

export function createProgram(surroundings: Surroundings): Command {
  const program = new Command("halo")
    .description("Read, write and operate a Halo cluster")
    .version(VERSION, "-V, --version")
    .option("--json", "print JSON")
    .option("--url <url>", "URL of the cluster; default: HALO_URL, or the default profile")
    .option("--profile <name>", "use the cluster of this profile")
    .option("-n, --namespace <name>", "namespace of keys and tags")
    .option("-y, --yes", "skip the confirmation of irreversible changes")
    .addHelpText("after", MORE)
    .exitOverride()
    .showSuggestionAfterError()
    .configureHelp({ sortSubcommands: false, showGlobalOptions: true })
    .configureOutput({
      writeOut: (text) => surroundings.stdout.write(text),
      writeErr: (text) => surroundings.stderr.write(text),
      outputError: (text, write) => write(usageLine(text)),
    });
  const start = starter(surroundings);
  for (const add of COMMANDS) add(program, start);
  return program;
}

// Says which global options each command uses, and refuses the others. An option that is ignored would let a command
// change more than the user has selected, or another cluster.

import type { Command } from "commander";
import { type Environment, projectUse } from "./connection.ts";
import { usageError } from "./exit.ts";
import type { GlobalOptions } from "./session.ts";

type Name = keyof GlobalOptions;

const PLAIN: readonly Name[] = ["json"];
const PROJECT: readonly Name[] = [...PLAIN, "env", "config"];
const BINDING: readonly Name[] = [...PROJECT, "local", "remote"];
const DEPLOYMENT: readonly Name[] = [...BINDING, "url"];
const HOME: readonly Name[] = [...DEPLOYMENT, "home"];
const NAMESPACE: readonly Name[] = [...HOME, "namespace"];

/**
 * The global options of each command. A subcommand that is not listed takes its parent's options. Any other command
 * that is not listed takes none.
 */
const USED: Readonly<Record<string, readonly Name[]>> = {
  get: NAMESPACE,
  set: NAMESPACE,
  del: NAMESPACE,
  scan: NAMESPACE,
  count: NAMESPACE,
  purge: [...NAMESPACE, "yes"],
  inspect: NAMESPACE,
  export: NAMESPACE,
  import: NAMESPACE,
  status: [...HOME, "verbose"],
  console: HOME,
  resize: HOME,
  replica: HOME,
  "replica replace": [...HOME, "yes"],
  repair: [...HOME, "yes"],
  home: [...HOME, "yes"],
  "hot-keys": HOME,
  "slow-log": HOME,
  pause: HOME,
  resume: HOME,
  verify: HOME,
  doctor: [...HOME, "verbose"],
  selftest: [...HOME, "yes"],
  recover: [...DEPLOYMENT, "yes"],
  kv: BINDING,
  "kv backfill": [...BINDING, "yes"],
  "kv finish": [...BINDING, "yes"],
  init: [...PROJECT, "home", "yes"],
  token: PLAIN,
  "token new": [...PLAIN, "env"],
  // These forms reach no cluster.
  "doctor --offline": [...PROJECT, "verbose"],
  "import --settings": [...PLAIN, "env"],
};

const ADVICE: Readonly<Record<string, string>> = {
  "recover --home": "only the main home has a standby",
  "kv --url": "the binding selects the cluster",
  "kv --home": "the binding selects the home",
  "kv --namespace": "the binding selects the namespace",
  "token --home": "`token new --for-home` limits a token",
  "token --namespace": "`token new --for-namespace` limits a token",
};

export function usesOption(command: Command, name: string): boolean {
  return (USED[formOf(command)] ?? USED[firstWordOf(command)])?.includes(name as Name) === true;
}

/** Throws a usage error if the command line has a global option that `command` does not use. */
export function checkGlobalOptions(command: Command, given: GlobalOptions, environment: Environment): void {
  const [form, word] = [formOf(command), firstWordOf(command)];
  const unused = Object.keys(given).find((name) => !usesOption(command, name));
  if (unused !== undefined)
    throw usageError(`\`${form}\` does not take --${unused}: ${ADVICE[`${word} --${unused}`] ?? "remove it"}`);
  // Other commands that do not use HALO_URL ignore it, because it is set for a whole shell. The `kv` commands refuse
  // it, because they would reach a different cluster than the one it names.
  if (word === "kv" && projectUse(given, environment) === "unused")
    throw usageError("`kv` uses the project's binding, and not HALO_URL: pass --remote or --local");
}

function firstWordOf(command: Command): string {
  return command.parent?.parent ? command.parent.name() : command.name();
}

function formOf(command: Command): string {
  if (command.parent?.parent) return `${command.parent.name()} ${command.name()}`;
  const forms = Object.keys(command.opts()).map((option) => `${command.name()} --${option}`);
  return forms.find((form) => form in USED) ?? command.name();
}

// `init` in a project of the command `cf`. It plans as for Wrangler, and prints the changes of cloudflare.config.ts.

import { existsSync } from "node:fs";
import path from "node:path";
import { type CliError, EXIT, usageError } from "../exit.ts";
import { evaluated } from "../project/cf.ts";
import { CF_NAME, cfLines } from "../project/cf-lines.ts";
import { BESIDE_CONFIGURATION, type Configuration, lineFor } from "../project/configuration.ts";
import { immediateArguments, installWrangler, manifestOf } from "../project/wrangler.ts";
import type { InitOptions } from "./answers.ts";
import type { Plan } from "./plan.ts";
import { CLASSES, TOKEN_VARIABLE } from "./requirements.ts";

type Planner = (found: Configuration, options: InitOptions) => Promise<Plan>;

export async function planForCf(found: Configuration, options: InitOptions, planner: Planner): Promise<Plan> {
  // Refuses to write a token, because its file could become a static asset. Only the bundler knows which folder it
  // publishes.
  if (options.http === true)
    throw usageError(
      `--http writes no token in a project with ${CF_NAME}: add \`${TOKEN_VARIABLE}: bindings.secret()\` to its env, and follow docs/use/http-access.md`,
    );
  const notes: string[] = [];
  const read = await evaluated(found, options.env).catch((error: CliError) => {
    refuseToGuess(found, options, error);
    notes.push(`Your configuration was not checked, because ${error.message}`);
    return found;
  });
  const plan = await planner(read, { ...options, http: false });
  if (plan.changes.some((change) => change.path.includes("kv_namespaces")))
    throw usageError(
      `with ${CF_NAME}, --replace-kv works only for Halo inside your Worker: remove --beside. If Halo already runs beside it, see docs/use/beside.md`,
    );
  const lines = cfLines(plan.changes);
  const helpers = ["bindings", "exports", "triggers"].filter((name) => lines.join().includes(`${name}.`));
  const head = [
    ...(helpers.length === 0 ? [] : [`// In the import from "cf/config": ${helpers.join(", ")}`]),
    "// In `worker`, merged with the fields that it already has:",
  ];
  const install = `${installWrangler(found.file)}   # Halo's commands reach your Worker through it`;
  return {
    ...plan,
    declaration: lines.length === 0 ? [] : [...head, ...lines],
    notes: [...notes, ...plan.notes],
    next: [...(manifestOf(found.file, "wrangler") === undefined ? [install] : []), ...plan.next],
  };
}

/** Returns a command of `cf` for the selected mode. */
export function cfCommand(name: string, mode: string | undefined): string {
  return `npx cf ${name}${mode === undefined ? "" : ` --mode ${mode}`}`;
}

/** Returns the command that deploys the mode. It restarts the objects at once, if the project's `cf` can do that. */
export function cfRestartCommand(file: string, mode: string | undefined): string {
  return [cfCommand("deploy", mode), ...immediateArguments(file)].join(" ");
}

/**
 * Handles a configuration that cannot be read. Throws unless `init` can safely print the lines for a new installation
 * without knowing what the file contains.
 */
function refuseToGuess({ file, text }: Configuration, options: InitOptions, error: CliError): void {
  const isBeside = options.beside === true || existsSync(path.join(path.dirname(file), BESIDE_CONFIGURATION));
  if (error.exitCode === EXIT.usage || isBeside || options.replaceKv !== undefined) throw error;
  // Continues only if the file has no Halo variables. The variables for a new cluster would resize an existing one.
  if (!text.includes("HALO_")) return;
  if (CLASSES.every((name) => text.includes(name))) throw error;
  // The file has Halo's variables but lacks its classes. `cf migrate` causes that, because it drops the migrations.
  const classes = CLASSES.map((name) => ({ path: ["exports", name], value: true }));
  throw usageError(`${error.message} For Halo, its \`worker\` needs ${lineFor(file, classes)}`);
}

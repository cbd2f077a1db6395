// The variables in .env files. Each gets the value that Wrangler gives it, or a command could reach another Worker or
// account than a deployment. So this file uses Wrangler's libraries in Wrangler's order: it merges, and then expands.

import { statSync } from "node:fs";
import path from "node:path";
import { parse } from "dotenv";
import { expand } from "dotenv-expand";
import { readText } from "./files.ts";

type Variables = Readonly<Record<string, string | undefined>>;

/** The variables that this file has set in the process, each with the value that the shell gave it. */
const loaded = new Map<string, { readonly value: string; readonly ofShell: string | undefined }>();

/** Parses one .env or .dev.vars file. It expands nothing, as Wrangler never expands .dev.vars. */
export function variablesIn(text: string | undefined): Readonly<Record<string, string>> {
  return parse(text ?? "");
}

/**
 * Returns the values of the variables that the texts of .env files define. A later text overrides an earlier one, and a
 * variable of `shell` overrides all, unless it is empty.
 */
export function expandedVariables(texts: readonly (string | undefined)[], shell: Variables): Record<string, string> {
  const parsed: Record<string, string> = Object.assign({}, ...texts.map(variablesIn));
  // Passes a copy, because the library writes its results there too.
  const processEnv = Object.fromEntries(Object.entries(shell).filter(([, value]) => value !== undefined));
  expand({ parsed, processEnv: processEnv as Record<string, string> });
  return parsed;
}

/** Returns the paths of the .env files that Wrangler looks for in `directory`. A later one overrides an earlier one. */
export function envFilePaths(directory: string, environment: string | undefined): readonly string[] {
  const own = environment === undefined ? [] : [`.env.${environment}`, `.env.${environment}.local`];
  return [".env", ".env.local", ...own].map((name) => path.resolve(directory, name));
}

/**
 * Returns those of `envFilePaths` that exist. `kind` selects regular files, or the named pipes that some secret managers
 * provide. Reading a pipe could block, or drain it.
 */
export function envFilesIn(
  directory: string,
  environment: string | undefined,
  kind: "isFile" | "isFIFO" = "isFile",
): readonly string[] {
  return envFilePaths(directory, environment).filter((file) => statSync(file, { throwIfNoEntry: false })?.[kind]());
}

/**
 * Loads the .env files, from which `wrangler deploy` takes its token and account. Wrangler's API does not load them, so
 * the command could otherwise reach a Worker of the same name in another account.
 */
export function loadEnvFiles(environment: string | undefined): void {
  load(environment, () => true);
}

/**
 * Loads only CLOUDFLARE_ENV from the .env files. A command that reads the configuration before it opens a binding needs
 * this, so that both use the same environment. Loading all variables could change its target, through HALO_URL.
 */
export function loadSelectedEnvironment(): void {
  load(undefined, (name) => name === "CLOUDFLARE_ENV");
}

/** Returns the variables of the process, without those that it has loaded from .env files. */
export function shellVariables(): Variables {
  const shell = { ...process.env };
  for (const [name, { value, ofShell }] of loaded) if (shell[name] === value) shell[name] = ofShell;
  return shell;
}

function load(environment: string | undefined, isWanted: (name: string) => boolean): void {
  // Expands without the results of an earlier call. They would fill a reference to a later line, which is empty for
  // Wrangler.
  const shell = shellVariables();
  for (const [name, value] of Object.entries(expandedVariables(envFilesIn(".", environment).map(readText), shell))) {
    if (!isWanted(name)) continue;
    loaded.set(name, { value, ofShell: shell[name] });
    process.env[name] = value;
  }
}

// Cloudflare's Vite plugin also takes CLOUDFLARE_ENV from the .env files of Vite's mode, such as .env.production.
// Wrangler does not, so a command would choose another Worker than the build. A command cannot follow those files
// either, because a build may have any mode. So such a project must name its environment.

import path from "node:path";
import { usageError } from "../exit.ts";
import { envFilesIn, expandedVariables, shellVariables, variablesIn } from "./env-files.ts";
import { named, readText } from "./files.ts";

interface Selection {
  /** The project's configuration. Absent: it is in the working directory. */
  readonly config?: string | undefined;
  readonly env?: string | undefined;
  readonly local?: boolean | undefined;
}

/** Matches a command that `init` suggests for one environment, up to the end of its code span or its comment. */
const SUGGESTED_COMMAND = /npx halo-cache (?:init|console|doctor|kv backfill)\b[^`#]*?(?=`| +#|$)/g;

/** Returns the mode of `vite dev` or `vite build` without --mode. */
export function defaultViteMode(isLocal: boolean | undefined): string {
  return isLocal === true ? "development" : "production";
}

/**
 * Returns the environment that a file of Vite's mode selects, and that file. The empty name is the top level.
 * Undefined: no such file selects one, or --env or the shell overrides it.
 */
function viteEnvironment({ config, env, local }: Selection): { name: string; file: string } | undefined {
  const shell = shellVariables();
  if (env !== undefined || shell.CLOUDFLARE_ENV) return undefined;
  const directory = config === undefined ? "." : path.dirname(config);
  const [common, all] = [envFilesIn(directory, undefined), envFilesIn(directory, defaultViteMode(local))];
  const file = all.slice(common.length).findLast((each) => "CLOUDFLARE_ENV" in variablesIn(readText(each)));
  if (file === undefined) return undefined;
  const selectedBy = (files: readonly string[]) => expandedVariables(files.map(readText), shell).CLOUDFLARE_ENV ?? "";
  const name = selectedBy(all);
  // An empty value matters only if it overrides another.
  return name === "" && selectedBy(common) === "" ? undefined : { name, file };
}

/** Throws a usage error if a file of Vite's mode selects an environment, and the command names none. */
export function refuseViteEnvironment(selection: Selection): void {
  const found = viteEnvironment(selection);
  if (found === undefined) return;
  throw usageError(
    `${named(found.file)} sets CLOUDFLARE_ENV for Vite, but not for this command: pass --env ${found.name || '""'}, or the environment that you mean`,
  );
}

/** Adds an empty --env to the suggested commands for the top level, if the project would refuse them without it. */
export function namingTopLevel(texts: readonly string[], { config }: Selection): readonly string[] {
  if (viteEnvironment({ config }) === undefined) return texts;
  const explicit = (command: string) => (command.includes(" --env ") ? command : `${command} --env ""`);
  return texts.map((text) => text.replaceAll(SUGGESTED_COMMAND, explicit));
}

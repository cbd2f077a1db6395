// Projects of Cloudflare's command `cf`. Their configuration is a TypeScript program, so this program never edits it.
// The project's own `cf` evaluates it, and converts the result to Wrangler's fields, which all commands understand.

import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import path from "node:path";
import { pathToFileURL } from "node:url";
import { isDeepStrictEqual } from "node:util";
import { CliError, EXIT, usageError } from "../exit.ts";
import { CF_NAME, isCf } from "./cf-lines.ts";
import type { Config } from "./change.ts";
import type { Configuration } from "./configuration.ts";
import { loadEnvFiles } from "./env-files.ts";
import { addCommand } from "./package-manager.ts";
import { manifestOf, readWithWrangler } from "./wrangler.ts";

type Parsed =
  | { readonly success: true; readonly data: unknown }
  | { readonly success: false; readonly error: { readonly issues: { path: unknown[]; message: string }[] } };

/** The package @cloudflare/config, with which `cf` reads the file. */
interface Loader {
  loadAndParseConfig(
    file: string,
    context: { mode: string | undefined; isPreview: false },
  ): Promise<{ result: Parsed } | { config: unknown }>;
  convertToWranglerConfig(data: unknown): Config;
}

/**
 * Matches the error for a missing import. It is reworded, because for `exports`, Node's message blames the module
 * format.
 */
const MISSING_HELPER = /^(bindings|exports|triggers) is not defined.*/s;

interface Selection {
  /** The environment of Wrangler, or the mode of `cf`. */
  readonly env?: string | undefined;
  readonly local?: boolean | undefined;
}

/** Reads one environment of a configuration with the tool that deploys it. Throws if that tool refuses it. */
export async function readEnvironment(file: string, { env, local }: Selection): Promise<Config> {
  if (!isCf(file)) return await readWithWrangler(file, env);
  // The mode of `cf dev` or `cf deploy` without --mode.
  const usual = usesVite(file) ? (local === true ? "development" : "production") : undefined;
  const mode = (env ?? process.env.CLOUDFLARE_ENV) || usual;
  const config = await evaluate(file, mode);
  // Refuses a mode that gives the same configuration as the default mode. The file does not list its modes, so a
  // mistyped mode would select the default Worker, which is often production.
  if (mode !== usual && isDeepStrictEqual(config, await evaluate(file, usual).catch(() => undefined)))
    throw usageError(`${CF_NAME} has no separate configuration for the mode "${mode}": correct or remove --env`);
  return config;
}

/**
 * Evaluates cloudflare.config.ts, and returns it in the form of a Wrangler configuration whose only environment is the
 * mode `env`. Its top level has only the name and the variables of the default mode. Returns other files unchanged.
 * Throws if the evaluation fails.
 */
export async function evaluated(found: Configuration, env: string | undefined): Promise<Configuration> {
  if (!isCf(found.file)) return found;
  // Loads the .env files, because the configuration may read their variables. `readEnvironment` must not load them,
  // because it also evaluates the default mode, whose account would then stay set.
  loadEnvFiles(env);
  const config = await readEnvironment(found.file, { env });
  if (env === undefined) return { ...found, config };
  const usual = await readEnvironment(found.file, { env: "" }).catch(() => config);
  return { ...found, config: { name: usual.name, vars: usual.vars, env: { [env]: config } } };
}

/** Whether `cf` builds the project with Vite. `cf migrate` writes wrangler.config.ts if it chooses Wrangler. */
export function usesVite(file: string): boolean {
  const usesWrangler = existsSync(path.join(path.dirname(file), "wrangler.config.ts"));
  return !usesWrangler && manifestOf(file, "@cloudflare/vite-plugin") !== undefined;
}

async function evaluate(file: string, mode: string | undefined): Promise<Config> {
  const directory = path.dirname(file);
  try {
    if (manifestOf(file, "cf") === undefined)
      throw new Error(`cf is not installed: run \`${addCommand(directory)} -D cf\``);
    const loader = await loaderOf(file);
    const loaded = await loader.loadAndParseConfig(file, { mode, isPreview: false });
    // Later versions of the loader return no `result`, and throw for an invalid file instead.
    const result: Parsed = "result" in loaded ? loaded.result : { success: true, data: loaded.config };
    if (!result.success)
      throw new Error(result.error.issues.map((each) => `${each.path.join(".")}: ${each.message}`).join("; "));
    const config = loader.convertToWranglerConfig(result.data);
    if (typeof config.main !== "string") return config;
    // Makes `main` relative, because the loader gives an imported entry file an absolute path.
    const main = path.relative(directory, path.resolve(directory, config.main));
    return { ...config, main: main.split(path.sep).join("/") };
  } catch (error) {
    const reason = `${error instanceof Error ? error.message : error}`.replace(
      MISSING_HELPER,
      'it does not import `$1` from "cf/config"',
    );
    throw new CliError(EXIT.failed, `${CF_NAME} cannot be read: ${reason}`);
  }
}

/**
 * Imports the project's @cloudflare/config. It searches the folders itself, because that package has no export that
 * `require` can resolve.
 */
async function loaderOf(file: string): Promise<Loader> {
  const folders = createRequire(createRequire(file).resolve("cf/package.json")).resolve.paths("@cloudflare/config");
  const found = folders?.map((at) => path.join(at, "@cloudflare/config/dist/index.mjs")).find(existsSync);
  const loader = found === undefined ? undefined : await import(pathToFileURL(found).href);
  if (loader?.loadAndParseConfig && loader.convertToWranglerConfig) return loader;
  throw new Error("Halo does not support this version of cf: see docs/reference/cli.md");
}

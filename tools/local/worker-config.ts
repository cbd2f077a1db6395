// Reads the Worker's configuration from `wrangler.toml`, so that local clusters and deployments share it. Options of a
// command override variables by name. Wrangler's own reader would add two seconds to every start.

import path from "node:path";
import { readToml } from "../../cli/project/toml.ts";
import { textOf } from "../../settings/read.ts";
import { ConfigError } from "./config-error.ts";
import { projectRoot } from "./project.ts";
import { readText } from "./read-text.ts";

/** The variable with the root token. Deployments set it as a secret. A local cluster passes its own token instead. */
export const TOKEN_VARIABLE = "HALO_TOKEN";

export interface WorkerConfig {
  readonly name: string;
  readonly compatibilityDate: string;
  readonly compatibilityFlags: readonly string[];
  /** The variables, including those that a command overrides. All are strings, as in a deployment. */
  readonly vars: Readonly<Record<string, string>>;
  /** Names of the exported Durable Object classes. */
  readonly classes: readonly string[];
  readonly crons: readonly string[];
}

/** The fields of Wrangler's configuration that this file uses. */
interface WranglerConfig {
  readonly name?: string | undefined;
  readonly compatibility_date?: string | undefined;
  readonly compatibility_flags?: readonly string[];
  readonly vars?: Readonly<Record<string, unknown>>;
  readonly triggers?: { readonly crons?: readonly string[] | undefined };
  readonly exports?: Readonly<Record<string, { readonly type: string }>> | undefined;
  readonly migrations?: readonly { readonly new_sqlite_classes?: readonly string[] | undefined }[];
}

export const CONFIG_FILE = path.join(projectRoot, "wrangler.toml");

/** Returns the fields of a wrangler.toml. Throws a `ConfigError` if it is not text, or cannot be parsed. */
export function readConfigFile(file: string = CONFIG_FILE): Readonly<Record<string, unknown>> {
  const { config, problem } = readToml(readText(file));
  if (config === undefined) throw new ConfigError(`${file} cannot be parsed: ${problem}`);
  return config;
}

export function readWorkerConfig(
  overrides: Readonly<Record<string, string>> = {},
  configFile: string = CONFIG_FILE,
): WorkerConfig {
  const config = readConfigFile(configFile) as WranglerConfig;
  if (config.name === undefined || config.compatibility_date === undefined) {
    throw new Error("wrangler.toml: name and compatibility_date are needed");
  }
  const vars: Record<string, string> = {};
  for (const [name, value] of Object.entries({ ...config.vars, ...overrides })) vars[name] = textOf(value);
  return {
    name: config.name,
    compatibilityDate: config.compatibility_date,
    compatibilityFlags: config.compatibility_flags ?? [],
    vars,
    classes: classesOf(config),
    crons: config.triggers?.crons ?? [],
  };
}

/** Returns the names of the Durable Object classes. A project declares them either in `exports` or in `migrations`. */
function classesOf({ exports = {}, migrations = [] }: WranglerConfig): string[] {
  const exported = Object.entries(exports).filter(([, { type }]) => type === "durable-object");
  return [...exported.map(([name]) => name), ...migrations.flatMap(({ new_sqlite_classes: added = [] }) => added)];
}

// Turns a command's options into the deployment's variables, and checks them with the Worker's own parsers. So an
// invalid configuration fails before any process is started.

import type { ClusterConfig } from "../../routing/topology/cluster-config.ts";
import { clusterOf } from "../../settings/cluster.ts";
import { readSettings, SETTING_NAMES, type Settings } from "../../settings/read.ts";
import { unknownInEnvironment } from "../../settings/unknown.ts";
import { ConfigError } from "./config-error.ts";
import { readWorkerConfig, TOKEN_VARIABLE, type WorkerConfig } from "./worker-config.ts";

export interface ClusterOptions {
  /** The number of shards, or a range such as `1-8`. Default: HALO_SHARDS in `vars` or `configFile`, or four. */
  readonly shards?: number | string | undefined;
  /** Default: the value in wrangler.toml. */
  readonly replicas?: number | string | undefined;
  /** Variables by name. They override those of wrangler.toml. */
  readonly vars?: Readonly<Record<string, string>> | undefined;
  /** The root token. In deployments, it is a secret. */
  readonly token?: string | undefined;
  /** The configuration file. Default: the project's wrangler.toml. */
  readonly configFile?: string | undefined;
}

export interface CheckedConfig extends WorkerConfig {
  readonly cluster: ClusterConfig;
  readonly settings: Settings;
}

/**
 * Fixes the number of shards of a local cluster, so that it shows sharding without any load. A cluster that grew by
 * itself would not shrink again, because it has no cron trigger locally.
 */
const LOCAL_VARIABLES = { HALO_SHARDS: "4" };

export function clusterConfig(options: ClusterOptions): CheckedConfig {
  const local = options.configFile === undefined ? LOCAL_VARIABLES : {};
  const configured = readWorkerConfig({ ...local, ...options.vars }, options.configFile);
  const overrides: Record<string, string> = {};
  if (options.shards !== undefined) overrides.HALO_SHARDS = String(options.shards);
  if (options.replicas !== undefined) overrides.HALO_REPLICAS = String(options.replicas);
  if (options.token !== undefined) overrides[TOKEN_VARIABLE] = options.token;

  const vars = { ...configured.vars, ...overrides };
  const read = readSettings(vars);
  if (!read.ok) throw new ConfigError(read.problems.join("; "));
  return { ...configured, vars, cluster: clusterOf(read.settings), settings: read.settings };
}

/**
 * Variables that are not taken from the environment. A local cluster creates its own root token. The tokens in the
 * environment are for `halo-cache`, and belong to another cluster.
 */
const NOT_FROM_ENVIRONMENT: ReadonlySet<string> = new Set(["HALO_TOKEN", "HALO_TOKEN_PREVIOUS"]);

/**
 * Returns the settings in a command's environment. They apply to the local cluster that the command starts. Prints a
 * warning for each misspelt one.
 */
export function variablesFrom(environment: Readonly<Record<string, string | undefined>>): Record<string, string> {
  for (const name of unknownInEnvironment(environment))
    console.error(`warning: Halo has no setting ${name}: docs/operate/settings.md lists the names`);
  const variables: Record<string, string> = {};
  for (const name of SETTING_NAMES) {
    const value = environment[name];
    if (value !== undefined && !NOT_FROM_ENVIRONMENT.has(name)) variables[name] = value;
  }
  return variables;
}

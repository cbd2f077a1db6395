// Turns a command's options into the deployment's variables, and checks them with the Worker's own parsers. So an
// invalid configuration fails before any process is started.

import { regionsOfShard } from "../../routing/regions/home.ts";
import type { ClusterConfig } from "../../routing/topology/cluster-config.ts";
import { clusterOf } from "../../settings/cluster.ts";
import { homeList } from "../../settings/homes.ts";
import { readSettings, SETTING_NAMES, type Settings } from "../../settings/read.ts";
import { SETTINGS } from "../../settings/table.ts";
import { ConfigError } from "./config-error.ts";
import { readWorkerConfig, TOKEN_VARIABLE, type WorkerConfig } from "./worker-config.ts";

export interface ClusterOptions {
  /** The number of shards, or a range such as `1-8`. Default: HALO_SHARDS in `vars` or `configFile`, or four. */
  readonly shards?: number | string | undefined;
  /** Default: the value in wrangler.toml. */
  readonly replicas?: number | string | undefined;
  /**
   * The names of the regions, or their number: the main home and the nearest others. Default: as the variables say,
   * which is normally one region.
   */
  readonly regions?: readonly string[] | number | undefined;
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

/** A local cluster shows sharding without load, and has no cron trigger that would shrink it again. So it is pinned. */
const LOCAL_VARIABLES = { HALO_SHARDS: "4" };

export function clusterConfig(options: ClusterOptions): CheckedConfig {
  const local = options.configFile === undefined ? LOCAL_VARIABLES : {};
  const configured = readWorkerConfig({ ...local, ...options.vars }, options.configFile);
  const overrides: Record<string, string> = {};
  if (options.shards !== undefined) overrides.HALO_SHARDS = String(options.shards);
  if (options.replicas !== undefined) overrides.HALO_REPLICAS = String(options.replicas);
  if (options.token !== undefined) overrides[TOKEN_VARIABLE] = options.token;
  const regions = regionsOf(options.regions, configured.vars.HALO_HOME);
  if (regions !== undefined) overrides.HALO_REGIONS = regions.join(",");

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

/** Returns the settings in a command's environment. They apply to the local cluster that the command starts. */
export function variablesFrom(environment: Readonly<Record<string, string | undefined>>): Record<string, string> {
  const variables: Record<string, string> = {};
  for (const name of SETTING_NAMES) {
    const value = environment[name];
    if (value !== undefined && !NOT_FROM_ENVIRONMENT.has(name)) variables[name] = value;
  }
  return variables;
}

/** Parses `--regions`: a number, or names separated by commas. */
export function parseRegions(text: string | undefined): readonly string[] | number | undefined {
  if (text === undefined) return undefined;
  return /^\d+$/.test(text) ? Number(text) : text.split(",");
}

function regionsOf(regions: ClusterOptions["regions"], homeText: string | undefined): readonly string[] | undefined {
  if (typeof regions !== "number") return regions;
  const homes = homeList.read(homeText || SETTINGS.HALO_HOME.default);
  // Ignores an invalid home here. The parser of the variable refuses it later, and says what is expected.
  return homes.ok ? regionsOfShard(homes.value[0].region, "spread", regions) : undefined;
}

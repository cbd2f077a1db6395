// Pure. The choices that an environment takes from the rest of the project when it gets Halo. Wrangler's environments
// inherit no variables, so production would otherwise lose the jurisdiction of the first `init`.
//
// Invariant: an environment that has Halo takes nothing. It may be deployed, and another jurisdiction would start an
// empty cluster.

import { readSettings, type SettingName } from "../../settings/read.ts";
import { SETTINGS } from "../../settings/table.ts";
import type { Config } from "../project/change.ts";
import { environmentsOf } from "../project/environments.ts";
import { liveHaloClasses, settingsOf } from "./requirements.ts";

type Vars = Readonly<Record<string, string>>;

/** The settings that the options of `init` choose, except the cluster's name. */
const CHOICES: readonly SettingName[] = [
  "HALO_REPLICAS",
  "HALO_PLAN",
  "HALO_JURISDICTION",
  "HALO_SHARDS",
  "HALO_HOME",
  "HALO_PLACEMENT",
  "HALO_DEFAULT_CONSISTENCY",
];

export interface Choices {
  /** The environment that has made the choices. Undefined: the top level. */
  readonly source: string | undefined;
  readonly variables: Vars;
}

/**
 * Returns the choices of the top level, or else those of the first environment with Halo. Returns undefined if
 * `environment` has Halo, or no other one has. `jurisdiction` is the one in the options.
 */
export function projectChoices(
  config: Config,
  environment: string | undefined,
  jurisdiction: string | undefined,
): Choices | undefined {
  const sources = environmentsWith(config, hasHalo);
  if (sources.length === 0 || sources.includes(environment)) return undefined;
  const [source] = sources;
  const settings: Vars = { HALO_REPLICAS: String(SETTINGS.HALO_REPLICAS.default), ...settingsOf(config, source) };
  const wanted = jurisdiction ?? settingsOf(config, environment).HALO_JURISDICTION ?? settings.HALO_JURISDICTION;
  // The source's regions may be outside another jurisdiction.
  const { HALO_HOME, HALO_PLACEMENT, HALO_REPLICAS } = settings;
  const fits = readSettings({ HALO_HOME, HALO_PLACEMENT, HALO_REPLICAS, HALO_JURISDICTION: wanted }).ok;
  const unfit: readonly string[] = fits || wanted === settings.HALO_JURISDICTION ? [] : ["HALO_HOME", "HALO_PLACEMENT"];
  const chosen = Object.entries(settings).filter(([name]) => CHOICES.some((each) => each === name));
  return { source, variables: Object.fromEntries(chosen.filter(([name]) => !unfit.includes(name))) };
}

/** Returns what the user must know about the settings of `environment`. `config` includes the changes of `init`. */
export function choiceNotes(
  config: Config,
  environment: string | undefined,
  choices: Choices | undefined,
): readonly string[] {
  const difference = jurisdictionDifference(config, environmentsWith(config, hasHalo));
  const notes = difference === undefined ? [] : [`Warning: ${difference}.`];
  if (choices === undefined) return notes;
  const settings = settingsOf(config, environment);
  const taken = Object.entries(choices.variables).filter(([name, value]) => value !== "" && settings[name] === value);
  if (taken.length === 0) return notes;
  const list = taken.map((each) => each.join("=")).join(", ");
  const moves = taken.some(([name]) => name === "HALO_JURISDICTION" || name === "HALO_HOME");
  const caution = moves ? " If it is already deployed with Halo, keep the jurisdiction and the home that it has." : "";
  return [`This environment gets the choices of ${labelOf(choices.source)}: ${list}.${caution}`, ...notes];
}

/** Returns a clause with the jurisdiction of each environment, or undefined if all have the same. */
export function jurisdictionDifference(
  config: Config,
  environments: readonly (string | undefined)[],
): string | undefined {
  const jurisdictionOf = (name: string | undefined) => settingsOf(config, name).HALO_JURISDICTION || "unset";
  if (new Set(environments.map(jurisdictionOf)).size < 2) return undefined;
  const parts = environments.map((name) => `${jurisdictionOf(name)} in ${labelOf(name)}`);
  return `HALO_JURISDICTION is ${parts.join(", ")}`;
}

/** Returns the environments that pass the test. The top level comes first, as undefined. */
export function environmentsWith(
  config: Config,
  test: (config: Config, environment: string | undefined) => boolean,
): readonly (string | undefined)[] {
  return [undefined, ...environmentsOf(config)].filter((name) => test(config, name));
}

/** Whether a deployment of the environment would run Halo, also if it only inherits the classes. */
export function runsHalo(config: Config, environment: string | undefined): boolean {
  return liveHaloClasses(config, environment).length > 0 || "HALO_REPLICAS" in settingsOf(config, environment);
}

/**
 * Whether Halo was set up in the environment, by `init` or by hand. Inherited classes alone do not show that, because
 * `init` for the top level causes them. Nor do the rules for namespaces, which a user may copy from a recipe first.
 */
function hasHalo(config: Config, environment: string | undefined): boolean {
  const names = Object.keys(settingsOf(config, environment));
  if (names.some((name) => name !== "HALO_NAMESPACES")) return runsHalo(config, environment);
  const withoutInheritance = environment === undefined ? config : { env: config.env };
  return liveHaloClasses(withoutInheritance, environment).length > 0;
}

export function labelOf(environment: string | undefined): string {
  return environment === undefined ? "the top level" : `the environment ${environment}`;
}

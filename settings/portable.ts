// Pure. The portable settings, which move with a cluster's data because they say how the cluster behaves. Secrets and
// the settings that describe one deployment are not portable.

import { SETTING_NAMES, type SettingName, textOf, type Variables } from "./read.ts";
import { SETTINGS, type Setting } from "./table.ts";

/** The settings that belong to one deployment: its shape, regions, network timing, bindings and proxied origin. */
const OF_THE_DEPLOYMENT: readonly SettingName[] = [
  "HALO_CLUSTER",
  "HALO_SHARDS",
  "HALO_REPLICAS",
  "HALO_JURISDICTION",
  "HALO_HOME",
  "HALO_PLACEMENT",
  "HALO_REGION_WEIGHTS",
  "HALO_READ_REPLICAS",
  "HALO_STANDBY",
  "HALO_STANDBY_SECONDS",
  "HALO_INCARNATION",
  "HALO_LEASE_MS",
  "HALO_COLO_URL",
  "HALO_KV",
  "HALO_ORIGIN",
  "HALO_ORIGIN_HOSTS",
  "HALO_TRUSTED_PROXIES",
];

/** The value of each setting as one line of text, by the setting's name. */
export type SettingTexts = Readonly<Record<string, string>>;

export function isPortable(name: string): name is SettingName {
  const known = SETTING_NAMES.find((each) => each === name);
  return known !== undefined && (SETTINGS[known] as Setting).isSecret !== true && !OF_THE_DEPLOYMENT.includes(known);
}

/** Returns the portable settings that differ from their defaults. */
export function portableSettings(variables: Variables): SettingTexts {
  const texts = SETTING_NAMES.filter(isPortable).map((name) => [name, oneLine(textOf(variables[name]))] as const);
  return Object.fromEntries(texts.filter(([name, text]) => text !== "" && text !== SETTINGS[name].default));
}

/** Returns what must be set so that `present` has the portable settings of `wanted`. An empty text means the default. */
export function settingsToChange(present: Variables, wanted: Variables): SettingTexts {
  const [from, to] = [portableSettings(present), portableSettings(wanted)];
  const names = SETTING_NAMES.filter((name) => from[name] !== to[name]);
  return Object.fromEntries(names.map((name) => [name, to[name] ?? ""]));
}

/** Collapses whitespace, and minifies JSON. So a JSON text and a TOML table with the same content compare equal. */
function oneLine(text: string): string {
  const line = text.replaceAll(/\s+/g, " ");
  try {
    return /^[[{]/.test(text) ? JSON.stringify(JSON.parse(text)) : line;
  } catch {
    return line;
  }
}

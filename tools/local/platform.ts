// Runs a local cluster under a profile of Cloudflare's platform. tools/platform/workerd/ imposes it.

import type { Endpoint } from "../../cli/local/running.ts";
import { EDGE_REGION_VARIABLE } from "../../routing/regions/region.ts";
import type { Profile } from "../../verification/platform-figures.ts";
import {
  FAULT_PATH,
  type Fault,
  IMPOSED_VARIABLE,
  type Imposed,
  type ModelledObject,
  OBJECTS_PATH,
} from "../platform/imposed.ts";
import { PROFILE_NAMES, parseProfile, profileNamed } from "../platform/profiles.ts";
import { type CheckedConfig, type ClusterOptions, clusterConfig } from "./cluster-options.ts";
import { UsageError } from "./command.ts";
import { readText } from "./read-text.ts";

/** The file from which the build starts, in place of Halo's own Worker. */
export const PLATFORM_MAIN = "tools/platform/workerd/entry.ts";

/** The variables that `halo-cache init` sets for the free plan. */
const FREE_PLAN_VARIABLES = { HALO_PLAN: "free", HALO_REPLICAS: "1" };

/** Parses `--platform`: the name of a profile, or the path of a file that `halo-cache selftest --json` has written. */
export function parsePlatform(text: string | undefined): Profile | undefined {
  if (text === undefined) return undefined;
  const name = PROFILE_NAMES.find((known) => known === text);
  if (name !== undefined) return profileNamed(name);
  try {
    return parseProfile(JSON.parse(readText(text)).profile);
  } catch (error) {
    const expected = `${PROFILE_NAMES.join(", ")}, or a file from \`halo-cache selftest --json\``;
    const reason = (error instanceof Error ? error.message : String(error)).replace(/\s+/g, " ");
    throw new UsageError(`--platform is "${text}": expected ${expected} (${reason})`);
  }
}

/** As `clusterConfig`, for a cluster under `profile`. A profile with a quota of rows stands for the free plan. */
export function platformConfig(options: ClusterOptions, profile: Profile): CheckedConfig {
  const ofPlan = profile.rowsWrittenPerDay === null ? {} : FREE_PLAN_VARIABLES;
  const config = clusterConfig({ ...options, vars: { ...ofPlan, ...options.vars } });
  const imposed: Imposed = { profile, edgeRegion: config.cluster.regions[0] ?? config.settings.HALO_HOME[0].region };
  return {
    ...config,
    // The flag lets the model limit the size of a database.
    compatibilityFlags: [...config.compatibilityFlags, "experimental"],
    vars: { ...config.vars, [IMPOSED_VARIABLE]: JSON.stringify(imposed), [EDGE_REGION_VARIABLE]: imposed.edgeRegion },
  };
}

/** Injects a fault into a cluster that runs under a profile. */
export async function injectFault({ url, token }: Endpoint, fault: Fault): Promise<void> {
  const headers = { Authorization: `Bearer ${token}` };
  const response = await fetch(`${url}${FAULT_PATH}`, { method: "POST", headers, body: JSON.stringify(fault) });
  if (!response.ok) throw new Error(`POST ${FAULT_PATH}: ${response.status} ${await response.text()}`);
}

/** Lists the objects of a cluster that runs under a profile. */
export async function listObjects({ url, token }: Endpoint): Promise<readonly ModelledObject[]> {
  const response = await fetch(`${url}${OBJECTS_PATH}`, { headers: { Authorization: `Bearer ${token}` } });
  if (!response.ok) throw new Error(`GET ${OBJECTS_PATH}: ${response.status} ${await response.text()}`);
  return (await response.json()) as ModelledObject[];
}

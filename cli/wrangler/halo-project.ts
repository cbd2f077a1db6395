// Finds the Wrangler project in which a command runs, and the Worker that contains its cluster.

import { existsSync } from "node:fs";
import path from "node:path";
import { usageError } from "../exit.ts";
import { boundWorkers, KV_ENTRYPOINT } from "../init/replace-kv.ts";
import { CLASSES, ENTRYPOINT, liveHaloClasses } from "../init/requirements.ts";
import { projectRoot } from "../local/directories.ts";
import { evaluated, readEnvironment } from "../project/cf.ts";
import { isCf } from "../project/cf-lines.ts";
import type { Config } from "../project/change.ts";
import { BESIDE_CONFIGURATION, type Configuration, findConfiguration } from "../project/configuration.ts";
import { checkEnvironment, workerNameOf } from "../project/environments.ts";

/**
 * Returns the configuration in the file `given`, or else in the working directory, if it uses Halo. A clone of Halo
 * counts only if `isRequired`: its commands are meant for `npm start`, and must not fall back to production.
 */
export async function findProject(given: string | undefined, isRequired: boolean): Promise<Configuration | undefined> {
  const own = await findConfiguration(given);
  const isBeside = given === undefined && existsSync(BESIDE_CONFIGURATION) && !(await usesHalo(own));
  const found = isBeside ? await findConfiguration(BESIDE_CONFIGURATION) : own;
  if (isRequired && found === undefined) throw usageError("this folder has no Wrangler configuration: pass --config");
  if (isRequired || found === undefined) return found;
  return (await usesHalo(found)) && path.dirname(found.file) !== path.resolve(projectRoot) ? found : undefined;
}

/**
 * Whether the configuration uses Halo. It searches the raw text, so that a configuration with a syntax error is
 * reported, and no other cluster is used in its place.
 */
async function usesHalo(found: Configuration | undefined): Promise<boolean> {
  if (found === undefined) return false;
  if (!isCf(found.file)) return namesHalo(found.text);
  // Also searches the evaluated configuration, because the file may import its declarations. HALO_REPLICAS counts too,
  // because `cf migrate` drops the classes but keeps the variables.
  const config = await readEnvironment(found.file, {}).catch(() => undefined);
  const text = found.text + JSON.stringify(config);
  return config === undefined || namesHalo(text) || text.includes("HALO_REPLICAS");
}

function namesHalo(text: string): boolean {
  return [...CLASSES, ENTRYPOINT, KV_ENTRYPOINT].some((name) => text.includes(name));
}

/**
 * Returns the name of the Worker with the cluster: this one if it declares Halo's classes, or else the one that it
 * binds to. `config`: one environment, as Wrangler has read it.
 */
export function haloWorkerOf(config: Config): string {
  const { name } = config;
  if (typeof name === "string" && liveHaloClasses(config, undefined).length === CLASSES.length) return name;
  const [worker, ...others] = boundWorkers(config, undefined);
  if (worker === undefined)
    throw usageError(
      "this environment of the configuration does not use Halo: pass --env, or run `npx halo-cache init`",
    );
  if (others.length === 0) return worker;
  throw usageError(
    `this Worker binds to ${[worker, ...others].join(" and ")}: pass --config with the configuration of one`,
  );
}

/**
 * Returns the configuration that deploys the cluster of `findProject`, for a command that changes its variables. The
 * variables would have no effect in a Worker that only binds to Halo, and would harm another cluster. Throws a usage
 * error if there is no such configuration.
 */
export async function findHaloConfiguration(
  given: string | undefined,
  environment: string | undefined,
): Promise<Configuration> {
  const advice = "run it where the cluster is deployed from, or pass --config";
  const written = await findConfiguration(given);
  const own = written && (await evaluated(written, environment));
  const isBeside = given === undefined && !containsHalo(own, environment) && existsSync(BESIDE_CONFIGURATION);
  const found = isBeside ? await findConfiguration(BESIDE_CONFIGURATION) : own;
  if (found === undefined) throw usageError(`this folder has no Wrangler configuration: ${advice}`);
  checkEnvironment(found.config, environment);
  if (!containsHalo(found, environment)) throw usageError(`this Worker does not contain Halo's classes: ${advice}`);
  if (!isBeside || found.config === undefined) return found;
  const name = workerNameOf(found.config, environment);
  const other = boundWorkers(own?.config ?? {}, environment).find((bound) => bound !== name);
  if (other === undefined) return found;
  throw usageError(`this Worker binds to ${other}, but ${BESIDE_CONFIGURATION} deploys ${name}: ${advice}`);
}

function containsHalo(found: Configuration | undefined, environment: string | undefined): boolean {
  if (found === undefined) return false;
  const { config, text } = found;
  if (config === undefined) return CLASSES.every((name) => text.includes(name));
  return liveHaloClasses(config, environment).length === CLASSES.length;
}

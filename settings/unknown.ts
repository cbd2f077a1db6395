// Pure. Finds variables that look like settings of Halo, but are none. A misspelt setting would silently have no effect.

import { SETTING_NAMES } from "./read.ts";
import { SETTINGS, type Setting } from "./table.ts";

/**
 * Matches the valid `HALO_` variables that are not settings. They belong to the commands, the container and the tests,
 * or Kubernetes sets them for a service named `halo…`.
 */
const OF_ENVIRONMENT =
  /^HALO_(?:URL|DATA|CHROMIUM)$|_SERVICE_HOST$|_(?:SERVICE_PORT(?:_\w+)?|PORT_\d+_(?:TCP|UDP)\w*)$/;
/**
 * Matches the service address that Kubernetes puts into `HALO_PORT`. With any other value, `HALO_PORT` is a mistake for
 * `PORT` or `--port`.
 */
const SERVICE_ADDRESS = /^(?:tcp|udp):\/\//;

/** Returns the names of a Worker's variables or secrets that begin with `HALO_`, but are not settings. */
export function unknownVariables(names: readonly string[]): readonly string[] {
  return names.filter((name) => name.startsWith("HALO_") && !SETTING_NAMES.some((known) => known === name));
}

/**
 * Like `unknownVariables`, for the environment of a process. Also accepts `<secret>_FILE`, which gives a secret as a
 * file, and the variables of the commands and of Kubernetes.
 */
export function unknownInEnvironment(environment: Readonly<Record<string, string | undefined>>): readonly string[] {
  const secrets = SETTING_NAMES.filter((name) => (SETTINGS[name] as Setting).isSecret === true);
  const isFileOfSecret = (name: string) => secrets.some((secret) => name === `${secret}_FILE`);
  const isAddress = (name: string) => name.endsWith("_PORT") && SERVICE_ADDRESS.test(environment[name] ?? "");
  const isKnown = (name: string) => OF_ENVIRONMENT.test(name) || isFileOfSecret(name) || isAddress(name);
  return unknownVariables(Object.keys(environment)).filter((name) => !isKnown(name));
}

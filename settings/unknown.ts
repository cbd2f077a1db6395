// Pure. Finds variables that look like settings of Halo, but are none. A misspelt setting would silently have no effect.

import { SETTING_NAMES } from "./read.ts";
import { SETTINGS, type Setting } from "./table.ts";

/** The variables of the commands, the container and the tests, and those that Kubernetes sets for a service named `halo…`. */
const OF_ENVIRONMENT =
  /^HALO_(?:URL|DATA|CHROMIUM)$|_SERVICE_HOST$|_(?:SERVICE_PORT(?:_\w+)?|PORT_\d+_(?:TCP|UDP)\w*)$/;
/** Kubernetes also sets `HALO_PORT` to such an address. With another value, it is a mistake for `PORT` or `--port`. */
const SERVICE_ADDRESS = /^(?:tcp|udp):\/\//;

/** `names`: those of a Worker's variables or secrets. */
export function unknownVariables(names: readonly string[]): readonly string[] {
  return names.filter((name) => name.startsWith("HALO_") && !SETTING_NAMES.some((known) => known === name));
}

/** In the environment of a process, a secret may also be given as a file. */
export function unknownInEnvironment(environment: Readonly<Record<string, string | undefined>>): readonly string[] {
  const secrets = SETTING_NAMES.filter((name) => (SETTINGS[name] as Setting).isSecret === true);
  const isFileOfSecret = (name: string) => secrets.some((secret) => name === `${secret}_FILE`);
  const isAddress = (name: string) => name.endsWith("_PORT") && SERVICE_ADDRESS.test(environment[name] ?? "");
  const isKnown = (name: string) => OF_ENVIRONMENT.test(name) || isFileOfSecret(name) || isAddress(name);
  return unknownVariables(Object.keys(environment)).filter((name) => !isKnown(name));
}

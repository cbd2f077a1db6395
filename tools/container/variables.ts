// The settings in a container's environment. A secret may be in a file instead: HALO_TOKEN_FILE=/run/secrets/token.

import { SETTING_NAMES } from "../../settings/read.ts";
import { SETTINGS, type Setting } from "../../settings/table.ts";
import { ConfigError } from "../local/config-error.ts";
import { readText } from "../local/read-text.ts";

/**
 * Returns the settings in the environment, and reads secrets from their files. Throws a `ConfigError` if a secret's
 * file cannot be read, or if the root token is given but empty.
 */
export function variablesOf(environment: Readonly<Record<string, string | undefined>>): Record<string, string> {
  const variables: Record<string, string> = {};
  for (const name of SETTING_NAMES) {
    const { isSecret }: Setting = SETTINGS[name];
    const file = isSecret === true ? environment[`${name}_FILE`] : undefined;
    const value = file === undefined ? environment[name] : secretIn(file, name);
    if (file !== undefined && environment[name] !== undefined) {
      throw new ConfigError(`${name} and ${name}_FILE are both set: remove one of them`);
    }
    if (value !== undefined) variables[name] = value;
  }
  // Refuses an empty token. Compose passes one if compose.yaml refers to an unset variable, and creating a token
  // instead would hide that mistake.
  if (variables.HALO_TOKEN?.trim() === "") {
    throw new ConfigError("HALO_TOKEN is empty: set it to the output of `openssl rand -base64 32`, or remove it");
  }
  return variables;
}

function secretIn(file: string, name: string): string {
  let text: string;
  try {
    text = readText(file).trim();
  } catch (error) {
    if (error instanceof ConfigError) throw new ConfigError(`${name}_FILE: ${error.message}`);
    const { code } = error as NodeJS.ErrnoException;
    throw new ConfigError(
      `${name}_FILE: cannot read ${file} (${code}): mount the secret there, readable for this user`,
    );
  }
  if (text === "") throw new ConfigError(`${name}_FILE: ${file} is empty: write the secret into it`);
  return text;
}

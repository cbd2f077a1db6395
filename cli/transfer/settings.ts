// The settings in an export. They are variables of a deployment, which no request can change. So
// `halo-cache import --settings` writes them into the file that the cluster is deployed from, and `halo-cache import`
// compares them with the cluster's.

import path from "node:path";
import { validate } from "../../common/validate.ts";
import { isPortable, type SettingTexts, settingsToChange } from "../../settings/portable.ts";
import { readSetting } from "../../settings/read.ts";
import { settingsSchema } from "../../worker/admin/backup/format.ts";
import { CliError, EXIT, usageError } from "../exit.ts";
import { OWNER_ONLY, writeText } from "../files/partial-file.ts";
import { variablesOf } from "../init/requirements.ts";
import { readEnvironment } from "../project/cf.ts";
import { cfLines, isCf } from "../project/cf-lines.ts";
import { editedText, findConfiguration, writeConfiguration } from "../project/configuration.ts";
import { variablesIn } from "../project/env-files.ts";
import { checkEnvironment, placeOf } from "../project/environments.ts";
import { textOf } from "../project/files.ts";
import { endOfLine } from "../project/list-text.ts";
import type { Session } from "../session.ts";

/**
 * Replaces the settings that an export may have but a deployment refuses, and calls `note` for each. The user cannot
 * edit them in the file, because it has a digest. No replacement weakens a guarantee.
 */
export function supportedSettings(exported: unknown, note: (text: string) => void): SettingTexts | undefined {
  const parsed = validate(settingsSchema, exported);
  if (!parsed.success) return undefined;
  const settings = { ...parsed.data };
  if (settings.HALO_DEFAULT_CONSISTENCY === "session") {
    settings.HALO_DEFAULT_CONSISTENCY = "strong";
    note("the export's HALO_DEFAULT_CONSISTENCY is session, which this version lacks: strong takes its place");
  }
  // The pattern needs no spaces, because an export writes its JSON without them.
  const namespaces = settings.HALO_NAMESPACES?.replaceAll(/,"reads":"everywhere"|"reads":"everywhere",?/g, "");
  if (namespaces !== undefined && namespaces !== settings.HALO_NAMESPACES) {
    settings.HALO_NAMESPACES = namespaces;
    note("the export's HALO_NAMESPACES has the field reads, which this version lacks: it is left out");
  }
  return settings;
}

/** Returns the names of the settings in which the cluster differs from the export. */
export async function differingSettings(session: Session, exported: unknown): Promise<readonly string[]> {
  const wanted = validate(settingsSchema, exported);
  if (!wanted.success) return [];
  const admin = await session.admin();
  const present = await admin.read("/admin/v1/settings", settingsSchema, { signal: session.signal });
  return Object.keys(settingsToChange(present, wanted.data));
}

/**
 * Writes the settings into a Wrangler configuration, or into a file of lines `NAME=value` whose name ends in `.env`.
 * Returns those that have changed. Throws a `CliError`, and changes nothing, if one of them is not acceptable.
 */
export async function writeSettings(exported: unknown, file: string, environment?: string): Promise<SettingTexts> {
  const wanted = checkedSettings(exported);
  if (isCf(file)) {
    const missing = settingsToChange(
      variablesOf(await readEnvironment(path.resolve(file), { env: environment }), undefined),
      wanted,
    );
    const changes = Object.entries(missing).map(([name, value]) => ({ path: ["vars", name], value }));
    if (changes.length === 0) return missing;
    throw new CliError(
      EXIT.failed,
      `${file} is not changed: set ${cfLines(changes)
        .map((line) => line.trim())
        .join(" ")}`,
    );
  }
  if (/\.(?:toml|jsonc?)$/.test(file)) return await writeVars(wanted, file, environment);
  if (environment !== undefined) throw usageError(`${file} has no Wrangler environments: remove --env`);
  if (file.endsWith(".env")) return await writeEnvFile(wanted, file);
  throw usageError(`--settings is ${file}: expected a Wrangler configuration, or a name that ends in .env`);
}

/**
 * Throws unless all exported settings are portable and valid. An export has no signature, so a forged one could
 * otherwise set a token or any other variable.
 */
function checkedSettings(exported: unknown): SettingTexts {
  const refusal = (problem: string) => new CliError(EXIT.failed, `${problem}; nothing was changed`);
  const settings = validate(settingsSchema, exported);
  if (!settings.success) throw refusal("the export has no settings: export the whole cluster, without --namespace");
  for (const [name, text] of Object.entries(settings.data)) {
    if (!isPortable(name)) throw refusal(`malformed-import: this version cannot import the setting ${name}`);
    const read = readSetting(name, text);
    if (!read.ok) throw refusal(`malformed-import: ${read.problem}`);
  }
  return settings.data;
}

async function writeVars(wanted: SettingTexts, file: string, environment: string | undefined): Promise<SettingTexts> {
  const configuration = await findConfiguration(file);
  if (configuration?.config === undefined)
    throw new CliError(EXIT.failed, `${file} cannot be parsed: ${configuration?.problem}`);
  checkEnvironment(configuration.config, environment);
  const changed = settingsToChange(variablesOf(configuration.config, environment), wanted);
  const place = placeOf(configuration.config, environment, "vars");
  const changes = Object.entries(changed).map(([name, value]) => ({ path: [...place, name], value }));
  const text = editedText(configuration, changes);
  if (text === undefined) throw new CliError(EXIT.failed, `${file} is not changed: set ${linesOf(changed).join(", ")}`);
  await writeConfiguration(configuration, text);
  return changed;
}

/** Writes values without quotes, because `docker run --env-file` would take those as part of the value. */
async function writeEnvFile(wanted: SettingTexts, file: string): Promise<SettingTexts> {
  const text = (await textOf(file)) ?? "";
  const changed = settingsToChange(variablesIn(text), wanted);
  // Refuses values that Compose and Docker read differently. Compose would replace `$HALO_TOKEN` in a value by the
  // token, and cut the value at ` #`. Docker would do neither.
  const unsafe = linesOf(changed).find((line) => /\$| #/.test(line));
  if (unsafe !== undefined) throw new CliError(EXIT.failed, `${file} is not changed: quote and add ${unsafe} yourself`);
  const lines = text === "" ? [] : text.trimEnd().split(/\r?\n/);
  const kept = lines.filter((line) => !Object.hasOwn(changed, line.split("=", 1)[0] ?? ""));
  await writeText(file, [...kept, ...linesOf(changed), ""].join(endOfLine(text)), text === "" ? OWNER_ONLY : undefined);
  return changed;
}

export function linesOf(settings: SettingTexts): readonly string[] {
  return Object.entries(settings).map(([name, text]) => `${name}=${text}`);
}

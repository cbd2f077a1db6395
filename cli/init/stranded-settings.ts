// Finds Halo's settings in an application whose Halo runs in another Worker, where they have no effect.

import { isSecretSetting, SETTING_NAMES } from "../../settings/read.ts";
import type { Configuration } from "../project/configuration.ts";
import { named } from "../project/files.ts";
import { settingsOf } from "./requirements.ts";

/** The application's own code may pass these to a client, or sign URLs with them. */
const USED_BY_CLIENTS: readonly string[] = ["HALO_TOKEN", "HALO_SIGNING_KEY"];

/** A deployed Halo would switch to an empty cluster if it got another value for one of these. */
const IDENTITY: readonly string[] = ["HALO_CLUSTER", "HALO_JURISDICTION", "HALO_INCARNATION"];

/**
 * Returns a warning for each setting of the application that Halo's Worker does not have with the same value. `worker`
 * includes the planned changes. The warnings quote no value, because it may be a secret.
 */
export function strandedNotes(
  app: Configuration,
  worker: Pick<Configuration, "file" | "config">,
  environment: string | undefined,
): readonly string[] {
  const own = settingsOf(app.config ?? {}, environment);
  const applied = settingsOf(worker.config ?? {}, environment);
  const vars = environment === undefined ? "vars" : `env.${environment}.vars`;
  const adviceFor = (name: string) => {
    if (name === "HALO_KV") return "Remove it, and replace each of its bindings with `init --replace-kv`.";
    if (isSecretSetting(name)) return `Make it a secret of the Worker in ${named(worker.file)}.`;
    if (name in applied || IDENTITY.includes(name))
      return `Remove it, because only the value in ${named(worker.file)} counts. Read docs/operate/settings.md before you change that one.`;
    return `Move it to \`${vars}\` in ${named(worker.file)} before you deploy.`;
  };
  return SETTING_NAMES.filter(
    (name) => name in own && own[name] !== applied[name] && !USED_BY_CLIENTS.includes(name),
  ).map((name) => `Warning: ${name} in ${named(app.file)} does not apply to Halo's own Worker. ${adviceFor(name)}`);
}

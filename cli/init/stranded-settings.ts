// Finds Halo's settings in an application whose Halo runs in another Worker, where they have no effect.

import { isSecretSetting, SETTING_NAMES } from "../../settings/read.ts";
import type { Configuration } from "../project/configuration.ts";
import { named } from "../project/files.ts";
import { settingsOf } from "./requirements.ts";

/** The application's own code may pass these to a client, or sign URLs with them. */
const USED_BY_CLIENTS: readonly string[] = ["HALO_TOKEN", "HALO_SIGNING_KEY"];

/** Names the option that sets a part of the cluster's identity. `init` cannot tell whether Halo's Worker is deployed. */
function identityAdvice(option: string, environment: string | undefined): string {
  const command = `init --beside${environment === undefined ? "" : ` --env ${environment}`} ${option} <name>`;
  return `run \`${command}\` before you first deploy that Worker. A later change starts an empty cluster.`;
}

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
    if (name === "HALO_JURISDICTION")
      return own[name] === ""
        ? "Remove it."
        : `To keep Halo's data in that jurisdiction, ${identityAdvice("--jurisdiction", environment)}`;
    if (name === "HALO_CLUSTER") return `Remove it. To keep the name, ${identityAdvice("--cluster", environment)}`;
    if (name === "HALO_INCARNATION")
      return "Remove it, because only `recover` sets it, for the cluster that it recovers.";
    if (name === "HALO_NAMESPACES" && name in applied)
      return `Merge it into the value in ${named(worker.file)} before you deploy, and then remove it here.`;
    if (name in applied)
      return `Remove it, because only the value in ${named(worker.file)} counts. Read docs/operate/settings.md before you change that one.`;
    return `Move it to \`${vars}\` in ${named(worker.file)} before you deploy.`;
  };
  return SETTING_NAMES.filter(
    (name) => name in own && own[name] !== applied[name] && !USED_BY_CLIENTS.includes(name),
  ).map((name) => `Warning: ${name} in ${named(app.file)} does not apply to Halo's own Worker. ${adviceFor(name)}`);
}

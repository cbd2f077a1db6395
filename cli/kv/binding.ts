// Opens the application's own binding to the entrypoint HaloKV. So the `kv` commands read and write as the application
// does in each phase of a migration, and a backfill moves the data inside Cloudflare.

import type { KVJob, KVMigrationStatus, KVProgress } from "../../client/kv/jobs.ts";
import type { KVMethods } from "../../client/kv/types.ts";
import { usageError } from "../exit.ts";
import { bindingsIn, kvServiceIn, kvServicesIn } from "../init/replace-kv.ts";
import { type Config, isObject } from "../project/change.ts";
import { findConfiguration } from "../project/configuration.ts";
import type { Session } from "../session.ts";
import { openBinding } from "../wrangler/binding.ts";

/** The methods of worker/kv-entrypoint.ts for migrations. */
export interface MigrationService {
  migrate(job: KVJob): Promise<KVProgress>;
  migrationStatus(): Promise<KVMigrationStatus | "markers-left" | "halo-only">;
  finishMigration(): Promise<void>;
}

/** Opens the binding with this name until the session ends. */
export async function openKV(session: Session, name: string): Promise<KVMethods & MigrationService> {
  const found = await findConfiguration(session.options.config);
  if (found === undefined) throw usageError("this folder has no Wrangler configuration: pass --config");
  const { service } = await openBinding(session, found, (read) => kvBindingOf(read, name));
  return service as KVMethods & MigrationService;
}

/** Returns the service binding with this name. Throws a usage error if it does not lead to HaloKV. */
export function kvBindingOf(config: Config, name: string): Config {
  const service = kvServiceIn(config, undefined, name);
  if (service === undefined) throw usageError(`${name} is not a binding to HaloKV: ${adviceFor(config, name)}`);
  return service;
}

/** Returns the names of the bindings that lead to Halo, each with the name of the KV binding that it migrates from. */
export function replacedBindingsIn(config: Config): ReadonlyMap<string, unknown> {
  const services = kvServicesIn(config, undefined);
  return new Map(services.map(({ binding, props }) => [String(binding), isObject(props) ? props.kv : undefined]));
}

function adviceFor(config: Config, name: string): string {
  const services = kvServicesIn(config, undefined);
  const replacement = services.find(({ props }) => isObject(props) && props.kv === name);
  if (replacement !== undefined) return `pass ${replacement.binding}, which replaces it`;
  const isKV = bindingsIn(config, undefined, "kv_namespaces").some(({ binding }) => binding === name);
  return isKV || services.length === 0
    ? `run \`npx halo-cache init --replace-kv ${name}\` first`
    : `expected ${services.map(({ binding }) => binding).join(" or ")}`;
}

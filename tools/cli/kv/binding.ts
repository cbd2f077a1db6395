// Calls the entrypoint HaloKV from this machine, through a binding that Wrangler opens. So a migration needs the user's
// Wrangler login, but no token and no HTTP route, and the data moves inside Cloudflare.

import { Console } from "node:console";
import { rmSync, statSync } from "node:fs";
import { mkdtemp, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import type { KVJob, KVProgress } from "../../../client/kv/jobs.ts";
import { CliError, EXIT, usageError } from "../exit.ts";
import { bindingsIn, KV_ENTRYPOINT, kvServiceIn } from "../init/replace-kv.ts";
import { DATE_TESTED } from "../init/requirements.ts";
import { type Config, isObject } from "../project/change.ts";
import { findConfiguration } from "../project/configuration.ts";
import { checkEnvironment } from "../project/environments.ts";
import { loadWrangler, readWithWrangler } from "../project/wrangler.ts";

export interface BindingOptions {
  readonly local?: boolean;
  readonly env?: string;
  readonly config?: string;
}

/** The methods of worker/kv-entrypoint.ts for migrations. */
export interface MigrationService {
  migrate(job: KVJob): Promise<KVProgress>;
  finishMigration(): Promise<void>;
}

/** Opens the binding of the user's configuration while `work` runs. */
export async function withBinding(
  name: string,
  options: BindingOptions,
  work: (service: MigrationService) => Promise<void>,
): Promise<void> {
  const found = await findConfiguration(options.config);
  if (found === undefined) throw usageError("this folder has no Wrangler configuration: pass --config");
  checkEnvironment(found.config, options.env);
  loadEnvFiles(options.env);
  const proxyConfig = proxyConfigOf(await readWithWrangler(found.file, options.env), name, options.local !== true);
  const wrangler = await loadWrangler(found.file);
  const directory = await mkdtemp(path.join(tmpdir(), "halo-kv-"));
  const remove = () => rmSync(directory, { recursive: true, force: true });
  // At Ctrl-C, Miniflare ends the process before `finally` runs.
  process.once("exit", remove);
  const { console } = globalThis;
  try {
    // Wrangler prints its progress and the link for a login. Standard output is for the result of this command.
    globalThis.console = new Console(process.stderr) as typeof console;
    const configPath = path.join(directory, "wrangler.json");
    await writeFile(configPath, JSON.stringify(proxyConfig));
    // Miniflare would otherwise download an example of `request.cf`, which no call here needs.
    process.env.CLOUDFLARE_CF_FETCH_ENABLED ??= "false";
    // The empty name selects the top level, whatever CLOUDFLARE_ENV says.
    const { env, dispose } = await wrangler
      .getPlatformProxy({ configPath, environment: "", persist: false })
      .catch((error: Error) => {
        throw options.local === true ? error : unreachable(error);
      });
    try {
      await work(env[name] as MigrationService);
    } finally {
      await dispose();
    }
  } finally {
    globalThis.console = console;
    process.off("exit", remove);
    remove();
  }
}

/**
 * `wrangler deploy` takes its token and account from these files, but Wrangler's API does not. Without them, the command
 * could reach a Worker of the same name in another account. A variable that is already set stays.
 */
function loadEnvFiles(environment: string | undefined): void {
  const own = environment === undefined ? [] : [`.env.${environment}.local`, `.env.${environment}`];
  for (const file of [...own, ".env.local", ".env"])
    if (statSync(file, { throwIfNoEntry: false })?.isFile()) process.loadEnvFile(file);
}

/** The innermost cause says what is wrong. The notes of an API error have the reply of Cloudflare's API. */
function unreachable(error: Error): CliError {
  let inner: { readonly message?: string; readonly cause?: unknown; readonly notes?: { text: string }[] } = error;
  while (isObject(inner.cause)) inner = inner.cause;
  const reason = [inner.message ?? error.message, ...(inner.notes ?? []).map(({ text }) => text)].join(" ");
  const advice = "check `npx wrangler whoami`, or pass --local for `wrangler dev`";
  return new CliError(EXIT.unreachable, `cannot reach the deployment (${advice}): ${reason.replaceAll(/\s+/g, " ")}`);
}

/** Returns a configuration with only that binding, so that Wrangler opens no other resource of the account. */
export function proxyConfigOf(config: Config, name: string, isRemote: boolean): Config {
  const service = kvServiceIn(config, undefined, name);
  if (service === undefined) {
    throw usageError(`${name} is not a binding to HaloKV: ${adviceFor(config, name)}`);
  }
  return {
    name: "halo-kv-command",
    compatibility_date: DATE_TESTED,
    account_id: config.account_id,
    compliance_region: config.compliance_region,
    services: [{ ...service, remote: isRemote }],
  };
}

function adviceFor(config: Config, name: string): string {
  const services = bindingsIn(config, undefined, "services").filter(({ entrypoint }) => entrypoint === KV_ENTRYPOINT);
  const replacement = services.find(({ props }) => isObject(props) && props.kv === name);
  if (replacement !== undefined) return `pass ${replacement.binding}, which replaces it`;
  const isKV = bindingsIn(config, undefined, "kv_namespaces").some(({ binding }) => binding === name);
  return isKV || services.length === 0
    ? `run \`npx halo-cache init --replace-kv ${name}\` first`
    : `expected ${services.map(({ binding }) => binding).join(" or ")}`;
}

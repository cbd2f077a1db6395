// `halo-cache init --replace-kv BINDING` starts the first phase of a migration (docs/use/migrate-from-kv.md). If Halo
// is part of the Worker, it lists the binding in HALO_KV. Otherwise it renames the binding, and gives its name to a
// service binding to HaloKV.

import { existsSync, readdirSync } from "node:fs";
import path from "node:path";
import { NAMESPACE_PATTERN } from "../../common/keys/keyspace.ts";
import { kvNamespaceOf } from "../../common/keys/kv-namespace.ts";
import type { KVReplacement } from "../../settings/kv-replacements.ts";
import { readSetting, type Settings } from "../../settings/read.ts";
import { usageError } from "../exit.ts";
import { type Change, type Config, changed, fieldAt, isObject, type Json } from "../project/change.ts";
import type { Configuration } from "../project/configuration.ts";
import { ownPlaceOf, workerNameOf } from "../project/environments.ts";
import { type Edit, named } from "../project/files.ts";
import type { InitOptions } from "./answers.ts";
import type { Choices } from "./project-choices.ts";
import { ENTRYPOINT, listAt, variablesOf } from "./requirements.ts";
import { assertRpc } from "./rpc.ts";
import { vitestOverrides } from "./vitest-overrides.ts";

export const KV_ENTRYPOINT = "HaloKV";

export interface Replacement {
  /** The changes of the application's configuration. */
  readonly changes: readonly Change[];
  /** The renamed KV bindings, which the Worker with HaloKV needs. */
  readonly sources: readonly Json[];
  readonly edits: readonly Edit[];
  readonly notes: readonly string[];
}

const NOTHING: Replacement = { changes: [], sources: [], edits: [], notes: [] };

/**
 * Returns a service binding to HaloKV for each replaced KV binding. For an entry of HALO_KV, it builds a binding that
 * only the commands use.
 */
export function kvServicesIn(config: Config, environment: string | undefined): readonly Config[] {
  const listed = Array.from(listedIn(config, environment), ([name, { namespace, home, read }]) => ({
    binding: name,
    service: workerNameOf(config, environment),
    entrypoint: KV_ENTRYPOINT,
    props: { namespace, ...(home && { home }), ...(read && { kv: name, read }), replaces: name },
  }));
  return [
    ...bindingsIn(config, environment, "services").filter(({ entrypoint }) => entrypoint === KV_ENTRYPOINT),
    ...listed,
  ];
}

export function kvServiceIn(config: Config, environment: string | undefined, name: string): Config | undefined {
  return kvServicesIn(config, environment).find(({ binding }) => binding === name);
}

/** Returns the entries of HALO_KV. Throws a usage error if it is invalid. */
export function listedIn(config: Config, environment: string | undefined): ReadonlyMap<string, KVReplacement> {
  const read = readSetting("HALO_KV", variablesOf(config, environment).HALO_KV);
  if (!read.ok) throw usageError(read.problem);
  return (read.value as Settings["HALO_KV"]) ?? new Map();
}

/** The last step of a migration for an entry of HALO_KV. After it, code that still uses the KV binding throws. */
export function lastStepOf(name: string, { namespace, home }: KVReplacement): string {
  const place = `the namespace ${namespace}${home === undefined ? "" : ` and the home ${home}`}`;
  return (
    `move the code to haloKV or a service binding, with ${place}; ` +
    `then remove the KV binding ${name} and its entry in HALO_KV together, and deploy`
  );
}

export function bindingsIn(config: Config, environment: string | undefined, field: string): readonly Config[] {
  return listAt(config, ownPlaceOf(environment, field)).map((each) => (isObject(each) ? each : {}));
}

/** Returns the names of the Workers with Halo that the environment binds to. */
export function boundWorkers(config: Config, environment: string | undefined): readonly string[] {
  const bound = bindingsIn(config, environment, "services")
    .filter(({ entrypoint }) => entrypoint === ENTRYPOINT || entrypoint === KV_ENTRYPOINT)
    .map(({ service }) => String(service));
  return [...new Set(bound)];
}

/**
 * Returns the KV binding in --replace-kv. Without that option, it returns the environment's KV bindings that the source
 * of the choices has replaced.
 */
export function bindingsToReplace(
  app: Configuration | undefined,
  { env, replaceKv }: InitOptions,
  choices: Choices | undefined,
): readonly string[] {
  if (replaceKv !== undefined) return [replaceKv];
  if (choices === undefined || app?.config === undefined) return [];
  const { config } = app;
  const own = bindingsIn(config, env, "kv_namespaces").map(({ binding }) => String(binding));
  return own.filter((name) => kvServiceIn(config, choices.source, name) !== undefined);
}

/**
 * Plans the replacement of those KV bindings in `names` that are not yet replaced. `beside` names the separate Worker
 * that exports HaloKV, and is undefined if the application exports it. Throws a usage error if a binding cannot be
 * replaced safely.
 */
export function planReplacements(
  app: Configuration | undefined,
  environment: string | undefined,
  names: readonly string[],
  beside?: string,
): Replacement {
  return names.reduce((earlier, name) => {
    const current = app?.config && { ...app, config: changed(app.config, earlier.changes) };
    const next = planReplacement(current, environment, name, beside);
    return {
      changes: [...earlier.changes, ...next.changes],
      sources: [...earlier.sources, ...next.sources],
      edits: [...earlier.edits, ...next.edits],
      notes: [...earlier.notes, ...next.notes],
    };
  }, NOTHING);
}

function planReplacement(
  app: Configuration | undefined,
  environment: string | undefined,
  name: string,
  beside: string | undefined,
): Replacement {
  if (app?.config === undefined)
    throw usageError("--replace-kv needs a valid Wrangler configuration with that binding");
  const { config } = app;
  if (kvServiceIn(config, environment, name) !== undefined) return NOTHING;
  const known = bindingsIn(config, environment, "kv_namespaces").map(({ binding }) => binding);
  if (!known.includes(name))
    throw usageError(
      `there is no KV binding ${name}: ${known.length ? `expected ${known.join(" or ")}` : "found none"}`,
    );
  return beside === undefined
    ? planSetting(app, config, environment, name)
    : planService(app, config, environment, name, beside);
}

function planSetting(
  { file }: Configuration,
  config: Config,
  environment: string | undefined,
  name: string,
): Replacement {
  const entry = { namespace: namespaceFor(config, environment, name), read: "kv" };
  const place = [...ownPlaceOf(environment, "vars"), "HALO_KV"];
  const change =
    typeof variablesOf(config, environment).HALO_KV === "string"
      ? { path: place, value: JSON.stringify(Object.fromEntries([...listedIn(config, environment), [name, entry]])) }
      : { path: [...place, name], value: entry };
  const notes = [
    startNote(name, environment),
    `A Preview, or a copy of your Worker under another name, may write to the production KV namespace of ${name} ` +
      `without production's Halo, which then lacks those writes. Bind each to another KV namespace. ` +
      `From now on, use \`npx halo-cache kv\` instead of \`wrangler kv key\`, which also reaches only KV.`,
    ...vitestOverrides(path.dirname(file), name).map(
      (each) =>
        `${named(each)} defines ${name} in kvNamespaces. Those tests stay on KV, ` +
        "unless it also passes your Wrangler configuration as wrangler.configPath.",
    ),
  ];
  return { changes: [change], sources: [], edits: [], notes };
}

function planService(
  app: Configuration,
  config: Config,
  environment: string | undefined,
  name: string,
  service: string,
): Replacement {
  const bindings = bindingsIn(config, environment, "kv_namespaces");
  const at = bindings.findIndex(({ binding }) => binding === name);
  assertRenamable(app, name, bindings[at]);
  assertRpc(app, environment, "kv");
  const renamed = /(^|_)KV(_|$)|KV$/i.test(name) ? `${name}_SOURCE` : `${name}_KV`;
  const props = { namespace: namespaceFor(config, environment, name), kv: renamed, read: "kv" };
  return {
    changes: [
      { path: [...ownPlaceOf(environment, "kv_namespaces"), at, "binding"], value: renamed },
      { path: ownPlaceOf(environment, "services"), item: { binding: name, service, entrypoint: KV_ENTRYPOINT, props } },
    ],
    sources: [{ ...(bindings[at] as Record<string, Json>), binding: renamed }],
    edits: declaration(app, name),
    notes: notesOn(app, environment, name, service),
  };
}

function startNote(name: string, environment: string | undefined): string {
  const backfill = `npx halo-cache kv backfill ${name}${environment === undefined ? "" : ` --env ${environment}`}`;
  return (
    `${name} now reads from KV, and also writes to Halo. ` +
    `When all code that writes to this KV namespace is deployed like this, run \`${backfill}\`.`
  );
}

function notesOn(
  { file }: Configuration,
  environment: string | undefined,
  name: string,
  service: string,
): readonly string[] {
  return [
    startNote(name, environment),
    `${name} is now a service binding, so its arguments must be plain data. getPlatformProxy, which the development ` +
      `servers of Next.js, Nuxt and SvelteKit use, reaches it only while ${service} runs in \`wrangler dev\`.`,
    `${name} is bound to the Worker ${service} by name. A Preview or a copy of your Worker with the same binding ` +
      `reads and writes production data. Bind each to a separate environment of Halo. ` +
      `If you rename ${service}, change the binding's service too.`,
    ...vitestOverrides(path.dirname(file), name).map(
      (each) =>
        `${named(each)} defines ${name} in kvNamespaces, which overrides the new binding, so those tests stay on KV. ` +
        "To test with Halo, remove it there, and pass your Wrangler configuration as wrangler.configPath.",
    ),
  ];
}

function assertRenamable({ file }: Configuration, name: string, kv: Config | undefined): void {
  if (name === "SESSION" && readdirSync(path.dirname(file)).some((each) => each.startsWith("astro.config.")))
    throw usageError(
      "Astro adds its own KV binding SESSION to a Worker without one, so a service binding cannot have that name: " +
        "give the Worker an entry file of your own, and run this command without --beside. " +
        "If Halo already runs beside it, see docs/use/beside.md",
    );
  // Requires an id. Without one, Wrangler finds the namespace by the binding's name, and would create an empty
  // namespace for the new name.
  if (typeof kv?.id !== "string")
    throw usageError(`the KV binding ${name} has no id: add the one that \`npx wrangler kv namespace list\` shows`);
}

/** Derives the namespace from the binding's name. Two bindings must not share one. */
function namespaceFor(config: Config, environment: string | undefined, name: string): string {
  const namespace = kvNamespaceOf(name.toLowerCase());
  const services = kvServicesIn(config, environment);
  if (
    NAMESPACE_PATTERN.test(namespace) &&
    !services.some((each) => fieldAt(each, ["props", "namespace"]) === namespace)
  )
    return namespace;
  throw usageError(
    `the namespace ${namespace} is invalid or in use: write the binding by hand, as docs/use/migrate-from-kv.md shows`,
  );
}

/** `wrangler types` declares the new binding as a plain service. This declaration adds KV's methods to it. */
function declaration({ file }: Configuration, name: string): readonly Edit[] {
  const directory = path.dirname(file);
  const source = path.join(directory, "src");
  const target = path.join(existsSync(source) ? source : directory, `${name.toLowerCase()}-binding.d.ts`);
  if (!existsSync(path.join(directory, "worker-configuration.d.ts")) || existsSync(target)) return [];
  const type = 'Service<typeof import("halo-cache/kv/worker").HaloKV> & import("halo-cache/kv").HaloKVNamespace';
  const env = `interface Env { ${JSON.stringify(name)}: ${type} }`;
  const lines = [
    `// The service binding ${name} is a KV namespace.`,
    env,
    `declare namespace Cloudflare { ${env} }`,
    "",
  ];
  return [{ file: target, before: undefined, after: lines.join("\n") }];
}

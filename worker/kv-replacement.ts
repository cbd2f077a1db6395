// Sends the calls of the KV bindings that HALO_KV lists to Halo, within the caller's invocation and without RPC
// (docs/use/kv.md). The configuration keeps its KV binding, so every tool that reads it still finds one.
//
// Invariant: once this Worker has started, no call of a listed binding reaches Workers KV alone.
//
// That is why this replaces the methods on the prototype of KV bindings. A wrapper around the default export would miss
// Durable Objects, Workflows, other entrypoints and the imported `env`. A change to `env` would miss modules that have
// already stored the binding, and deployments that change only bindings: they may give a running isolate a new `env`.

import { env as currentEnv, waitUntil } from "cloudflare:workers";
import { Halo } from "../client/halo.ts";
import { KV_METHODS, Namespace } from "../client/kv/namespace.ts";
import type { KVMethods } from "../client/kv/types.ts";
import type { KVReplacement } from "../settings/kv-replacements.ts";
import { readSetting, type Settings, textOf, type Variables } from "../settings/read.ts";
import { hasSettings } from "./current-variables.ts";
import { embedded } from "./exports.ts";

type Env = Variables & Readonly<Record<string, unknown>>;
type Method = (...args: readonly unknown[]) => Promise<unknown>;
type Methods = Record<string, Method | undefined>;

interface Registration {
  readonly name: string;
  /** The text of HALO_KV from which `replacement` was read. */
  readonly setting: string;
  /** The binding's entry in HALO_KV, or undefined if it is not listed there. */
  readonly replacement: KVReplacement | undefined;
}

/**
 * The property in which the prototype keeps the runtime's own methods. Development servers and test runners load this
 * module again in the same isolate. The second copy would otherwise mistake the replaced methods for the originals.
 */
const ORIGINAL = Symbol.for("halo-cache.kv.original");

/** The runtime's own methods of KV bindings. Undefined: they are not replaced. */
let original: Methods | undefined;
/**
 * All KV bindings that this isolate has seen. That includes those of an earlier `env`, which a module may have stored.
 */
const registrations = new WeakMap<object, Registration>();
/**
 * For each binding, an object with its original methods. It is reused, because a migration keys its state by that
 * object.
 */
const originalViews = new WeakMap<object, KVMethods>();

/**
 * Replaces the methods of KV bindings at start-up. Throws if HALO_KV is invalid or lists anything but a KV binding, so
 * that the deployment fails.
 */
export function replaceKVBindings(): void {
  // Replaces the methods even if HALO_KV lists no binding, because a later deployment may list one without restarting
  // this isolate.
  const [binding] = register({ ...currentEnv });
  if (binding === undefined || original !== undefined) return;
  const prototype: Methods & { [ORIGINAL]?: Methods } = Object.getPrototypeOf(binding);
  prototype[ORIGINAL] ??= Object.fromEntries(KV_METHODS.map((name) => [name, prototype[name]]));
  original = prototype[ORIGINAL];
  for (const name of KV_METHODS) {
    const own = original[name] ?? (() => Promise.reject(new TypeError(`KV ${name}() needs a binding in HALO_KV.`)));
    prototype[name] = function (this: object, ...args) {
      const replacement = replacementOf(this);
      const namespace = replacement && open(this, replacement);
      return Reflect.apply(namespace?.[name] ?? own, namespace ?? this, args);
    };
  }
}

/**
 * Returns the Workers KV namespace behind the binding `name`. Throws if HALO_KV lists it without effect: a backfill would
 * then succeed while the application still writes only to KV.
 */
export function workersKVOf(env: object, name: string): KVMethods | undefined {
  if (original === undefined && listedIn(env as Env).has(name))
    throw new TypeError("HALO_KV has no effect: remove the flag disallow_importable_env, and deploy the code again");
  const binding = (env as Env)[name];
  return original !== undefined && isKVBinding(binding) ? originalViewOf(binding) : (binding as KVMethods | undefined);
}

/** Throws unless HALO_KV has this entry. A command must not act on a phase that the application is not in. */
export function assertDeployed(env: object, name: string, { namespace, home, read }: Partial<KVReplacement>): void {
  const deployed = listedIn(env as Env).get(name);
  if (deployed === undefined || deployed.namespace !== namespace || deployed.home !== home || deployed.read !== read)
    throw new TypeError(
      `HALO_KV in the deployment differs from the configuration for ${name}: deploy first, or restart \`wrangler dev\``,
    );
}

/** What the current HALO_KV says about the binding. */
function replacementOf(binding: object): KVReplacement | undefined {
  const env = currentEnv as Env;
  const known = registrations.get(binding);
  if (known === undefined) register({ ...env });
  // Registers the binding again if HALO_KV has changed. An `env` without any setting is ignored: it comes from the
  // application's own `withEnv`, and says nothing about the deployment.
  else if (known.setting !== textOf(env.HALO_KV) && hasSettings(env)) {
    // A module may have stored the binding in an isolate that survives the deployment that removes it. Its calls fail,
    // because they would otherwise reach stale data in Workers KV.
    if (known.replacement !== undefined && !isKVBinding(env[known.name]))
      throw new TypeError(`the KV binding ${known.name} was removed: expected it to be read from the current env`);
    registrations.set(binding, registrationOf(env, known.name));
  }
  return registrations.get(binding)?.replacement;
}

/** Records all KV bindings of `env`, and returns them. */
function register(env: Env): readonly object[] {
  const listed = listedIn(env);
  for (const name of listed.keys())
    if (!isKVBinding(env[name])) throw new TypeError(`HALO_KV lists ${name}: expected a KV binding with that name`);
  for (const [name, binding] of Object.entries(env))
    if (isKVBinding(binding) && (listed.has(name) || !registrations.has(binding)))
      registrations.set(binding, registrationOf(env, name));
  return Object.values(env).filter(isKVBinding);
}

function registrationOf(env: Env, name: string): Registration {
  return { name, setting: textOf(env.HALO_KV), replacement: listedIn(env).get(name) };
}

function listedIn({ HALO_KV }: Env): ReadonlyMap<string, KVReplacement> {
  const read = readSetting("HALO_KV", HALO_KV);
  if (!read.ok) throw new TypeError(read.problem);
  return (read.value as Settings["HALO_KV"]) ?? new Map();
}

function isKVBinding(value: unknown): value is object {
  return (
    typeof value === "object" && value !== null && Object.getPrototypeOf(value)?.constructor?.name === "KvNamespace"
  );
}

function open(binding: object, { namespace, home, read }: KVReplacement): Namespace {
  const halo = new Halo({ binding: embedded, namespace });
  return new Namespace(
    home === undefined ? halo : halo.at(home),
    read && { kv: originalViewOf(binding), read, waitUntil },
  );
}

function originalViewOf(binding: object): KVMethods {
  const methods = () => KV_METHODS.map((name) => [name, original?.[name]?.bind(binding)]);
  const view: KVMethods = originalViews.get(binding) ?? Object.fromEntries(methods());
  originalViews.set(binding, view);
  return view;
}

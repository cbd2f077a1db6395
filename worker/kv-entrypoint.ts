// The entrypoint through which other Workers and the `kv` commands reach a KV namespace in Halo (docs/use/kv.md). The
// `props` of their service binding choose the namespace, the home and the phase of a migration.

import { WorkerEntrypoint } from "cloudflare:workers";
import { Halo } from "../client/halo.ts";
import { finishKVMigration, hasMigrationRecords, type KVJob, kvMigrationStatus, migrateKV } from "../client/kv/jobs.ts";
import { KV_METHODS, Namespace } from "../client/kv/namespace.ts";
import type { KVMigration } from "../client/kv/types.ts";
import { defined } from "../client/wire/given.ts";
import { HaloEntrypoint } from "./exports.ts";
import { assertDeployed, replaceKVBindings, workersKVOf } from "./kv-replacement.ts";

interface Props {
  /** Default: `kv`. */
  readonly namespace?: string;
  /** Default: the main home. */
  readonly home?: string;
  /** During a migration: the name of the KV binding in this Worker, and the store that answers reads. */
  readonly kv?: string;
  readonly read?: KVMigration["read"];
  /** Set by the commands: the entry of HALO_KV from which they took the other props. */
  readonly replaces?: string;
}

const EXPECTED =
  'HaloKV: expected the props { "namespace" } with an optional "home", and during a migration also "kv" and "read"';

type MethodName = keyof Namespace;

class KVEntrypoint extends WorkerEntrypoint<object> {
  static {
    // The call is in this static block, so that a bundler keeps it as long as the Worker exports this class.
    replaceKVBindings();
    for (const name of KV_METHODS)
      Object.defineProperty(KVEntrypoint.prototype, name, {
        get(this: KVEntrypoint) {
          return this.#method(name);
        },
      });
  }

  /** Runs one step of `kv backfill`, `kv repair` or `kv reconcile`. */
  migrate(job: KVJob) {
    const migration = this.#migration();
    if (migration === undefined)
      throw new TypeError(
        'HaloKV: this binding has no migration: set "read" (and "kv" in a service binding), and deploy first',
      );
    return migrateKV(this.#client(), migration, job);
  }

  /** Without a migration, returns `markers-left` if `finishMigration` has anything to remove, and otherwise `halo-only`. */
  async migrationStatus() {
    const migration = this.#migration();
    if (migration !== undefined) return await kvMigrationStatus(this.#client(), migration);
    return (await hasMigrationRecords(this.#client())) ? "markers-left" : "halo-only";
  }

  finishMigration() {
    if (this.#migration() !== undefined)
      throw new TypeError('HaloKV: remove "read" (and "kv" from a service binding), and deploy first');
    return finishKVMigration(this.#client());
  }

  /**
   * Returns the KV method, with its own `call`, `apply` and `bind`. Over RPC, `kv.get.bind(kv)` calls the remote
   * property `bind`, and RPC finds only a function's own properties.
   */
  #method(name: MethodName) {
    const method = (...args: readonly unknown[]): Promise<unknown> => {
      refuseStubs(name, args);
      const namespace = new Namespace(this.#client(), this.#migration());
      return Reflect.apply(namespace[name], namespace, args);
    };
    return Object.assign(method, {
      call: (_this: unknown, ...args: readonly unknown[]) => method(...args),
      apply: (_this: unknown, args?: ArrayLike<unknown> | null) => method(...Array.from(args ?? [])),
      bind:
        (_this: unknown, ...first: readonly unknown[]) =>
        (...args: readonly unknown[]) =>
          method(...first, ...args),
    });
  }

  /** Calls the edge in this isolate directly, without a second RPC. */
  #client(): Halo {
    const binding = new HaloEntrypoint(this.ctx, this.env);
    const { namespace, home } = this.#props();
    const halo = new Halo({ binding, ...defined({ namespace }) });
    return home === undefined ? halo : halo.at(home);
  }

  #migration(): KVMigration | undefined {
    const { kv: name, read } = this.#props();
    if (name === undefined || read === undefined) return undefined;
    const kv = workersKVOf(this.env, name);
    if (kv === undefined) throw new TypeError(`HaloKV: the Worker that exports HaloKV has no KV binding named ${name}`);
    return { kv, read, waitUntil: (promise) => this.ctx.waitUntil(promise) };
  }

  /**
   * Validates the binding's props. A mistyped prop would otherwise silently end the migration, or choose another
   * namespace.
   */
  #props(): Props {
    const { namespace, home, kv, read, replaces, ...others }: Props = Object(this.ctx.props);
    const isValid = Object.keys(others).length === 0 && (kv === undefined) === (read === undefined);
    if (!isValid) throw new TypeError(EXPECTED);
    if (replaces !== undefined) assertDeployed(this.env, replaces, { namespace, home, read });
    return { namespace, home, kv, read } as Props;
  }
}

/**
 * Throws if the arguments contain an RPC stub. RPC delivers a function or a Proxy as a stub, whose contents cannot be
 * read. Metadata would silently become null, and options would be ignored.
 */
function refuseStubs(name: MethodName, args: readonly unknown[]): void {
  // The loop also visits the values that it adds, each once.
  const values = new Set(args);
  for (const value of values) {
    if (typeof value === "function")
      throw new TypeError(
        `KV ${name}() cannot take a function or a Proxy through a service binding. Pass plain data, such as JSON.parse(JSON.stringify(metadata)).`,
      );
    if (typeof value === "object" && value !== null && !ArrayBuffer.isView(value))
      for (const field of Object.values(value)) values.add(field);
  }
}

/**
 * Serves a `KVNamespace` over a service binding. Its type shows no methods, because RPC types lose overloads: declare the
 * binding as `Service<typeof HaloKV> & HaloKVNamespace`, as `npx halo-cache init --replace-kv` does.
 *
 * @example
 * ```ts
 * export {
 *   HaloDirectory,
 *   HaloEntrypoint,
 *   HaloKV,
 *   HaloReplica,
 * } from "halo-cache/kv/worker";
 * ```
 */
export const HaloKV: new (context: ExecutionContext, env: object) => WorkerEntrypoint<object> = KVEntrypoint;
export type HaloKV = WorkerEntrypoint<object>;

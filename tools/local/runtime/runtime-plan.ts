// What one Miniflare process runs, as plain data that can travel over IPC.

import { readFileSync } from "node:fs";
import path from "node:path";
import type { MiniflareOptions } from "miniflare";
import { LOOPBACK } from "../ports.ts";

export interface ObjectBinding {
  readonly binding: string;
  readonly className: string;
  /** The Worker that defines the class, in this process or in another, found through the dev registry. */
  readonly worker: string;
}

/** Another Worker in the same workerd, with a service binding to Halo. */
export interface GuestPlan {
  readonly name: string;
  readonly workerPath: string;
  readonly compatibilityDate: string;
  readonly services: readonly { readonly binding: string; readonly service: string; readonly entrypoint: string }[];
  readonly vars?: Readonly<Record<string, string>> | undefined;
  /** Port on loopback. */
  readonly port: number;
}

export interface RuntimePlan {
  /** Name of the Worker. Other processes bind to its Durable Objects by this name. */
  readonly name: string;
  readonly workerPath: string;
  readonly compatibilityDate: string;
  readonly compatibilityFlags: readonly string[];
  readonly vars: Readonly<Record<string, string>>;
  /** Durable Object classes that the Worker reaches through `exports`, besides those that it binds. Default: none. */
  readonly classes?: readonly string[] | undefined;
  /** The bindings of the Worker to Durable Objects. Default: none. */
  readonly objects?: readonly ObjectBinding[] | undefined;
  /** Directory of the persistent data, which survives restarts. */
  readonly dataDir: string;
  /** The port of the Worker on loopback. 0: the system chooses a port. */
  readonly port: number;
  /** The directory of the dev registry. Absent: the process does not look for other processes. */
  readonly registryDir?: string | undefined;
  readonly guests?: readonly GuestPlan[] | undefined;
}

type WorkerOptions = MiniflareOptions["workers"][number];

export function miniflareOptions(plan: RuntimePlan): MiniflareOptions {
  const env: NonNullable<WorkerOptions["config"]["env"]> = {};
  const exports: NonNullable<WorkerOptions["config"]["exports"]> = {};
  for (const [name, value] of Object.entries(plan.vars)) env[name] = { type: "text", value };
  for (const name of plan.classes ?? []) exports[name] = { type: "durable-object", storage: "sqlite" };
  for (const { binding, className, worker } of plan.objects ?? []) {
    env[binding] = { type: "durable-object", worker, exportName: className };
    if (worker === plan.name) exports[className] = { type: "durable-object", storage: "sqlite" };
  }
  return {
    host: LOOPBACK,
    cf: false,
    logRequests: false,
    resourcePersistencePath: plan.dataDir,
    enableDevRegistry: plan.registryDir !== undefined,
    ...(plan.registryDir === undefined ? {} : { unsafeDevRegistryPath: plan.registryDir }),
    workers: [
      {
        config: {
          name: plan.name,
          compatibilityDate: plan.compatibilityDate,
          compatibilityFlags: [...plan.compatibilityFlags],
          manifest: manifestOf(plan.workerPath),
          env,
          exports,
        },
        // Miniflare's entry port is a proxy Worker, through which throughput is several times lower. The direct socket
        // belongs to the Worker itself.
        dev: { unsafeDirectSockets: [{ host: LOOPBACK, port: plan.port }] },
      },
      ...(plan.guests ?? []).map(guestOptions),
    ],
  };
}

function guestOptions({ name, workerPath, compatibilityDate, services, vars = {}, port }: GuestPlan): WorkerOptions {
  const env: NonNullable<WorkerOptions["config"]["env"]> = {};
  for (const [variable, value] of Object.entries(vars)) env[variable] = { type: "text", value };
  for (const { binding, service, entrypoint } of services) {
    env[binding] = { type: "worker", worker: service, exportName: entrypoint };
  }
  return {
    config: { name, compatibilityDate, manifest: manifestOf(workerPath), env },
    dev: { unsafeDirectSockets: [{ host: LOOPBACK, port }] },
  };
}

export function manifestOf(workerPath: string): NonNullable<WorkerOptions["config"]["manifest"]> {
  const mainModule = path.basename(workerPath);
  return {
    mainModule,
    modulesRoot: path.dirname(workerPath),
    modules: { [mainModule]: { type: "esm", contents: readFileSync(workerPath, "utf8") } },
  };
}

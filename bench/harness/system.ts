// The measured systems. Each runs in its own workerd, started in the same way, on its own port of loopback.

import { mkdir } from "node:fs/promises";
import path from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { build } from "esbuild";
import type { ReplicaStatus } from "../../durable/wire/protocol.ts";
import type { LoadTarget } from "../../tools/load/workload.ts";
import type * as Local from "../../tools/local/local.ts";
import { freePort, LOOPBACK } from "../../tools/local/ports.ts";
import { projectRoot } from "../../tools/local/project.ts";
import { Runtime } from "../../tools/local/runtime/runtime.ts";
import { answeringReplicas, readStatus } from "../../tools/local/status.ts";
import { newToken } from "../../tools/local/token.ts";
import { readWorkerConfig } from "../../tools/local/worker-config.ts";
import { DATA } from "../mixes/catalogue.ts";
import { KEY_PATHS } from "../mixes/dialect.ts";
import { Mix } from "../mixes/mix.ts";
import { sum } from "./statistics.ts";

/** Something that a run has started and must stop. */
export interface Inmate {
  readonly name: string;
  readonly url: string;
  /** Processes whose CPU time counts as the system's. */
  readonly pids: readonly number[];
  readonly logFile: string;
  stop(): Promise<void>;
}

export interface System extends Inmate {
  readonly target: LoadTarget;
  /** URL of V8's inspector, if it was requested. */
  readonly inspectorUrl: string | undefined;
  /** The keys of the data set. If `startsEmpty`, load them before the first read. */
  readonly data: Mix;
  readonly startsEmpty: boolean;
  /**
   * Returns the statuses of all replicas. Throws if a replica does not answer, because sums would be too low. Absent:
   * the system is not Halo.
   */
  readonly replicas?: () => Promise<readonly ReplicaStatus[]>;
}

export interface Halo extends System {
  readonly replicas: () => Promise<readonly ReplicaStatus[]>;
  /** Ends every process at once, like a power failure. The data stays. */
  kill(): Promise<void>;
}

/** Names of files in `bench/baselines/`. */
type BaselineName =
  | "constant"
  | "constant-headers"
  | "object-constant"
  | "map-read"
  | "binding"
  | "halo-binding"
  | "halo-service"
  | "row-write"
  | "naive-replication";
export type SystemName = BaselineName | "halo-1x3" | "halo-4x3";

const BASELINES = fileURLToPath(new URL("../baselines/", import.meta.url));
/** Replicas of each shard of Halo, as the required values assume. */
export const REPLICAS = 3;

export async function startSystem(name: SystemName, directory: string, isInspectable = false): Promise<System> {
  if (name === "halo-1x3" || name === "halo-4x3") {
    return await startHalo({ name, directory, isInspectable, shards: name === "halo-1x3" ? 1 : 4 });
  }
  return await startBaseline(name, directory, isInspectable);
}

/**
 * Starts a baseline with the same compatibility settings as Halo. `halo-service` is the Worker of `halo-binding` twice:
 * one has the data, and the other reads it through a service binding.
 */
async function startBaseline(name: BaselineName, directory: string, isInspectable: boolean): Promise<System> {
  const isGuest = name === "halo-service";
  const workerPath = path.join(directory, `${name}.mjs`);
  await build({
    entryPoints: [path.join(BASELINES, `${isGuest ? "halo-binding" : name}.ts`)],
    absWorkingDir: projectRoot,
    outfile: workerPath,
    bundle: true,
    format: "esm",
    target: "es2024",
    external: ["cloudflare:*", "http", "url"],
    loader: { ".txt": "text" },
    logLevel: "silent",
  });
  const { compatibilityDate, compatibilityFlags } = readWorkerConfig();
  const worker = `bench-${name}`;
  const isHalo = name.startsWith("halo-");
  const hasStore = !isHalo && !name.startsWith("constant");
  const objects = hasStore ? [{ binding: "STORE", className: "Store", worker }] : [];
  const classes = isHalo ? ["HaloReplica", "HaloDirectory"] : [];
  const vars: Record<string, string> = isHalo ? { HALO_SHARDS: "1" } : {};
  const logFile = path.join(directory, `${name}.log`);
  const settings = { compatibilityDate, compatibilityFlags, vars, classes, objects, port: 0, isInspectable };
  const services = [{ binding: "HALO", service: worker, entrypoint: "HaloEntrypoint" }];
  const guest = { name: "guest", workerPath, compatibilityDate, services, port: await freePort() };
  const guests = isGuest ? [guest] : [];
  const runtime = await Runtime.start(
    { name: worker, workerPath, dataDir: path.join(directory, name), guests, ...settings },
    // If the parent process is killed, the runtime process removes `runDir`. That is fine, because a benchmark's data
    // is temporary.
    { runDir: directory, logFile },
  );
  const url = isGuest ? `http://${LOOPBACK}:${guest.port}` : runtime.url;
  return {
    name,
    url,
    target: { url },
    pids: [runtime.workerdPid],
    logFile,
    inspectorUrl: runtime.inspectorUrl,
    data: new Mix(DATA, { dialect: KEY_PATHS, isWritten: true }),
    startsEmpty: false,
    stop: () => runtime.stop(),
  };
}

export interface HaloOptions {
  /**
   * Name of the system and of its data directory. A second start with the same name and token finds the data of the
   * first.
   */
  readonly name: string;
  readonly directory: string;
  readonly shards?: number;
  readonly token?: string;
  /** Settings by name. */
  readonly vars?: Readonly<Record<string, string>>;
  readonly isInspectable?: boolean;
  /** The directory of the Halo to start. Default: this project. */
  readonly checkout?: string;
}

/** Starts the edge and `shards` × 3 replicas in one workerd, without any keys. */
export async function startHalo({ name, directory, shards = 1, ...options }: HaloOptions): Promise<Halo> {
  const persistTo = path.join(directory, name);
  await mkdir(persistTo, { recursive: true });
  const logFile = path.join(directory, `${name}.log`);
  const { token = newToken(), isInspectable, vars, checkout = projectRoot } = options;
  const { startLocal }: typeof Local = await import(pathToFileURL(path.resolve(checkout, "tools/local/local.ts")).href);
  const cluster = await startLocal({ shards, replicas: REPLICAS, persistTo, token, logFile, isInspectable, vars });
  return {
    name,
    url: cluster.url,
    target: { url: cluster.url, headers: { Authorization: `Bearer ${token}` } },
    pids: cluster.workerdPids,
    logFile,
    inspectorUrl: cluster.inspectorUrl,
    data: new Mix(DATA),
    startsEmpty: true,
    replicas: async () => {
      const replicas = answeringReplicas(await readStatus(cluster));
      if (replicas.length !== shards * REPLICAS) throw new Error(`${name}: only ${replicas.length} replicas answer`);
      return replicas;
    },
    kill: () => cluster.kill(),
    stop: () => cluster.stop(),
  };
}

/** Work of all replicas together since their start. */
export interface Work {
  /** Rows written, and rows that the replicas will have to write later because of them. */
  readonly rows: number;
  /** Calls between replicas. */
  readonly calls: number;
  readonly batches: number;
}

type Counted = Pick<ReplicaStatus, "counters" | "rowsOwed">;

export function workOf(replicas: readonly Counted[]): Work {
  const counted = (name: string) => sum(replicas.map(({ counters }) => counters[name] ?? Number.NaN));
  return { rows: sum(replicas.map(rowsOf)), calls: counted("rpcs_sent"), batches: counted("batches") };
}

/**
 * Returns the rows that were written, plus an estimate of those that checkpoints and merges will write later. A short run
 * may see no checkpoint, or one that writes rows from before the run. Log entries are deleted with their tables, which
 * costs no rows.
 */
function rowsOf({ counters, rowsOwed }: Counted): number {
  return (counters.rows_written ?? Number.NaN) + rowsOwed;
}

export function workSince(before: Work, after: Work): Work {
  if (after.calls < before.calls) throw new Error("counters went backwards: a replica was restarted during the run");
  return {
    rows: after.rows - before.rows,
    calls: after.calls - before.calls,
    batches: after.batches - before.batches,
  };
}

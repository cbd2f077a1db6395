// The measured systems. Each runs in its own workerd, started in the same way, on its own port of loopback.

import { mkdir } from "node:fs/promises";
import path from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import type { ReplicaStatus } from "../../durable/wire/protocol.ts";
import type { LoadTarget } from "../../tools/load/workload.ts";
import { startLocal } from "../../tools/local/local.ts";
import { projectRoot } from "../../tools/local/project.ts";
import { Runtime } from "../../tools/local/runtime/runtime.ts";
import { answeringReplicas, readStatus } from "../../tools/local/status.ts";
import { newToken } from "../../tools/local/token.ts";
import { readWorkerConfig, type WorkerConfig } from "../../tools/local/worker-config.ts";
import { DATA } from "../mixes/catalogue.ts";
import { KEY_PATHS } from "../mixes/dialect.ts";
import { Mix } from "../mixes/mix.ts";
import { sum } from "./statistics.ts";

/** Something that a run has started and must stop. */
export interface Service {
  readonly name: string;
  readonly url: string;
  /** Processes whose CPU time counts as the system's. */
  readonly pids: readonly number[];
  readonly logFile: string;
  stop(): Promise<void>;
}

export interface System extends Service {
  readonly target: LoadTarget;
  /** The keys of the data set. If `startsEmpty`, load them before the first read. */
  readonly data: Mix;
  readonly startsEmpty: boolean;
  /**
   * Returns the statuses of all replicas. Throws if a replica does not answer, because sums would be too low. Only Halo
   * has this method.
   */
  readonly replicas?: () => Promise<readonly ReplicaStatus[]>;
}

export interface Halo extends System {
  readonly replicas: () => Promise<readonly ReplicaStatus[]>;
}

/** Names of files in `bench/baselines/`. */
type BaselineName = "constant" | "map-read" | "row-write" | "naive-replication";
export type SystemName = BaselineName | "halo";

const BASELINES = fileURLToPath(new URL("../baselines/", import.meta.url));
/** The number of replicas in each of Halo's shards. The targets assume this number. */
export const REPLICAS = 3;

export async function startSystem(name: SystemName, directory: string): Promise<System> {
  return name === "halo" ? await startHalo({ name, directory }) : await startBaseline(name, directory);
}

/** Starts a baseline. `config`: its compatibility settings, by default those of Halo, and its variables. */
export async function startBaseline(
  name: BaselineName | "on-platform",
  directory: string,
  config: Pick<WorkerConfig, "compatibilityDate" | "compatibilityFlags" | "vars"> = { ...readWorkerConfig(), vars: {} },
): Promise<System> {
  const workerPath = path.join(directory, `${name}.mjs`);
  await build({
    entryPoints: [path.join(BASELINES, `${name}.ts`)],
    absWorkingDir: projectRoot,
    outfile: workerPath,
    bundle: true,
    format: "esm",
    target: "es2024",
    external: ["cloudflare:*"],
    logLevel: "silent",
  });
  const { compatibilityDate, compatibilityFlags, vars } = config;
  const worker = `bench-${name}`;
  const objects = name === "constant" ? [] : [{ binding: "STORE", className: "Store", worker }];
  const logFile = path.join(directory, `${name}.log`);
  const settings = { compatibilityDate, compatibilityFlags, vars, classes: [], objects, port: 0 };
  const runtime = await Runtime.start(
    { name: worker, workerPath, dataDir: path.join(directory, name), ...settings },
    // If the parent process is killed, the runtime process removes `runDir`. That is fine, because a benchmark's data
    // is temporary.
    { runDir: directory, logFile },
  );
  const { url } = runtime;
  return {
    name,
    url,
    target: { url },
    pids: [runtime.workerdPid],
    logFile,
    data: new Mix(DATA, { dialect: KEY_PATHS, isWritten: true }),
    startsEmpty: false,
    stop: () => runtime.stop(),
  };
}

export interface HaloOptions {
  /** Name of the system and of its data directory. */
  readonly name: string;
  readonly directory: string;
  /** Settings by name. */
  readonly vars?: Readonly<Record<string, string>>;
  /** The file from which the build starts. Default: Halo's own Worker. */
  readonly main?: string;
}

/** Starts the edge and one empty shard in one workerd. */
export async function startHalo({ name, directory, vars, main }: HaloOptions): Promise<Halo> {
  const persistTo = path.join(directory, name);
  await mkdir(persistTo, { recursive: true });
  const logFile = path.join(directory, `${name}.log`);
  const token = newToken();
  const cluster = await startLocal({ shards: 1, replicas: REPLICAS, persistTo, token, logFile, vars, main });
  return {
    name,
    url: cluster.url,
    target: { url: cluster.url, headers: { Authorization: `Bearer ${token}` } },
    pids: cluster.workerdPids,
    logFile,
    data: new Mix(DATA),
    startsEmpty: true,
    replicas: async () => {
      const replicas = answeringReplicas(await readStatus(cluster));
      if (replicas.length !== REPLICAS) throw new Error(`${name}: only ${replicas.length} replicas answer`);
      return replicas;
    },
    stop: () => cluster.stop(),
  };
}

/** Work of all replicas together since their start. */
export interface Work {
  /** Rows written, and rows that the replicas will have to write later because of them. */
  readonly rows: number;
  /** Calls between replicas. */
  readonly calls: number;
}

type Counted = Pick<ReplicaStatus, "counters" | "rowsOwed">;

export function workOf(replicas: readonly Counted[]): Work {
  const counted = (name: string) => sum(replicas.map(({ counters }) => counters[name] ?? Number.NaN));
  return { rows: sum(replicas.map(rowsOf)), calls: counted("rpcs_sent") };
}

/**
 * Returns the rows that were written, plus an estimate of the rows that checkpoints and merges will write later.
 * Without the estimate, a short run would count no checkpoint at all, or one that writes data from before the run.
 * Deleting log entries costs no rows, because their whole tables are dropped.
 */
function rowsOf({ counters, rowsOwed }: Counted): number {
  return (counters.rows_written ?? Number.NaN) + rowsOwed;
}

export function workSince(before: Work, after: Work): Work {
  if (after.calls < before.calls) throw new Error("counters went backwards: a replica was restarted during the run");
  return {
    rows: after.rows - before.rows,
    calls: after.calls - before.calls,
  };
}

// A complete cluster in one workerd: the edge and every replica of every shard. Use it to try Halo out, and for
// benchmarks. To test the failure of a region, use supervisor.ts, which runs each region in its own process.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import type { Profile } from "../../verification/platform-figures.ts";
import { buildWorker } from "./build.ts";
import { type ClusterOptions, clusterConfig } from "./cluster-options.ts";
import { PLATFORM_MAIN, platformConfig } from "./platform.ts";
import { Runtime } from "./runtime/runtime.ts";
import type { GuestPlan } from "./runtime/runtime-plan.ts";

export interface LocalOptions extends ClusterOptions {
  /** The port on loopback. Absent or 0: the system chooses a port. */
  readonly port?: number | undefined;
  /** Directory of the persistent data. */
  readonly persistTo: string;
  readonly token: string;
  /** The file for the log. Default: a file beside the data. */
  readonly logFile?: string | undefined;
  /** Workers that use this cluster through a service binding. */
  readonly guests?: readonly GuestPlan[] | undefined;
  /** Directory of the dev registry, in which other local Workers find this cluster. Absent: they cannot. */
  readonly registryDir?: string | undefined;
  /** The latencies and limits to impose, such as `{ ...profileNamed("free"), rowsWrittenPerDay: 50 }`. Absent: none. */
  readonly platform?: Profile | undefined;
  /** The file from which the build starts. Default: Halo's own Worker, which `platform` wraps. */
  readonly main?: string | undefined;
}

export interface LocalCluster {
  readonly url: string;
  readonly token: string;
  /** The ids of the workerd processes, for reading their CPU time. They change only if workerd crashes. */
  readonly workerdPids: readonly number[];
  /** Ends every process at once, like a power failure. The data stays. */
  kill(): Promise<void>;
  stop(): Promise<void>;
}

/** Starts the cluster. If the configuration is invalid, throws a `ConfigError` whose message has one line. */
export async function startLocal(options: LocalOptions): Promise<LocalCluster> {
  const { platform } = options;
  const config = platform === undefined ? clusterConfig(options) : platformConfig(options, platform);
  const workerPath = await buildWorker(options.main ?? (platform && PLATFORM_MAIN));
  const runDir = await mkdtemp(path.join(tmpdir(), "halo-local-"));
  const logFile = options.logFile ?? path.join(options.persistTo, "local.log");
  try {
    const runtime = await Runtime.start(
      {
        name: config.name,
        workerPath,
        compatibilityDate: config.compatibilityDate,
        compatibilityFlags: config.compatibilityFlags,
        vars: config.vars,
        classes: config.classes,
        dataDir: options.persistTo,
        port: options.port ?? 0,
        guests: options.guests,
        registryDir: options.registryDir,
      },
      { runDir, logFile },
    );
    return {
      url: runtime.url,
      token: options.token,
      workerdPids: [runtime.workerdPid],
      kill: async () => {
        await runtime.kill();
        await rm(runDir, { recursive: true, force: true });
      },
      stop: async () => {
        await runtime.stop();
        await rm(runDir, { recursive: true, force: true });
      },
    };
  } catch (error) {
    await rm(runDir, { recursive: true, force: true });
    throw error;
  }
}

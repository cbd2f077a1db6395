// A cluster with a process for each machine (machines.ts), for testing what happens when a machine dies, freezes or
// returns. The supervisor ends only processes that it started, and leaves none behind.
//
// Miniflare 5's dev registry is a directory with a file for each Worker, which every process watches:
// - A call to an object of a dead workerd fails within milliseconds: the connection is refused, or an open one is reset
//   ("Network connection lost"). A call to a frozen workerd hangs until the caller's own deadline.
// - A restarted machine listens on a new debug port. The others notice the rewritten file at once and reconnect.
// - A killed Node process leaves its file behind. A new instance of the Worker does not register while that file is
//   less than 90 s old. So `#forget` removes the file, but only just before the restart: until then, callers must see a
//   dead machine, not the error "Worker not found".

import { existsSync } from "node:fs";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import type { Endpoint } from "../../cli/local/running.ts";
import type { Placement } from "../../routing/regions/home.ts";
import { REGIONS, type Region } from "../../routing/regions/region.ts";
import { STANDBY_REGIONS, type StandbyRegion } from "../../routing/topology/standby.ts";
import { buildWorker } from "./build.ts";
import { clusterConfig } from "./cluster-options.ts";
import { ConfigError } from "./config-error.ts";
import { type Edge, isEdge, type Machine, type Place, REGIONS_FILE } from "./machines.ts";
import { type ClusterNetwork, type OpenNetwork, openSharedRegistry, type Site } from "./network.ts";
import { planSites, sitesOf } from "./runtime/region-plans.ts";
import { Runtime } from "./runtime/runtime.ts";
import type { RuntimePlan } from "./runtime/runtime-plan.ts";
import { untilAllAnswer } from "./status.ts";

/** The time in which all processes must find each other. This is enough for four processes on two busy cores. */
const START_TIMEOUT_MS = 60_000;

export interface RegionClusterOptions {
  /** HALO_REPLICAS. Each replica number gets a machine. Default: as the variables say. */
  readonly replicas?: number | undefined;
  /** HALO_PLACEMENT. Default: as the variables say. */
  readonly placement?: Placement | undefined;
  /** The regions with an edge, each once. Default: the region of the first replica. */
  readonly edges?: readonly Region[] | undefined;
  /** HALO_SHARDS: a number, or a range such as "2-4". Default: as the variables say, or four. */
  readonly shards?: number | string | undefined;
  /**
   * The directory of the persistent data, with a folder for each process. Absent: a temporary directory, which is
   * removed at the end.
   */
  readonly dataDir?: string | undefined;
  /** The file for the logs of all processes. Default: a file for each, in the folder `logs` of `runDir`. */
  readonly logFile?: string | undefined;
  readonly token: string;
  /** The port of the first edge on loopback. Absent or 0: the system chooses a port. */
  readonly port?: number | undefined;
  /** Variables by name. They override those of wrangler.toml. */
  readonly vars?: Readonly<Record<string, string>> | undefined;
  /**
   * Opens the network between the processes. The cluster closes it at the end. Default: the processes connect directly.
   */
  readonly openNetwork?: OpenNetwork | undefined;
  /** Waits until the cluster has started. Default: until every replica answers, which a test of failures needs. */
  readonly untilReady?: ((endpoint: Endpoint, timeoutMs: number) => Promise<unknown>) | undefined;
}

export interface EdgeEndpoint extends Endpoint {
  readonly place: Edge;
  readonly region: Region;
}

export interface RegionCluster {
  /** URL of the first edge. */
  readonly url: string;
  readonly token: string;
  readonly edges: readonly EdgeEndpoint[];
  /** The region of each replica of a shard. */
  readonly regions: readonly Region[];
  /** The machine of each replica of a shard. */
  readonly machines: readonly Machine[];
  /** The temporary directory. Its folder `logs` has the logs of all processes. */
  readonly runDir: string;
  /** Returns the ids of all running processes, for printing. */
  pids(): readonly { readonly name: string; readonly node: number; readonly workerd: number }[];
  processName(place: Place): string;
  /** Returns the path of the process's entry in its dev registry. */
  registryFileOf(place: Place): string;
  isUp(machine: Machine): boolean;
  /** Returns the ids of the machine's objects that are in memory. It calls none, so it keeps none from hibernating. */
  objectsInMemory(machine: Machine): readonly string[];
  /** Kills the Node process and workerd of a machine or an edge with -9. A machine stays down until `restart`. */
  kill(place: Place): Promise<void>;
  /** Kills only workerd with -9. Miniflare respawns it with its data in about 0.3 s. */
  killWorkerdOnly(machine: Machine): Promise<void>;
  freeze(machine: Machine): void;
  thaw(machine: Machine): void;
  /**
   * Restarts a killed machine with its data. Resolves when its process serves requests; its replicas may still have to
   * catch up.
   */
  restart(machine: Machine): Promise<void>;
  /** Returns the last lines of all logs, which a failed test prints. */
  logTails(): string;
  stop(): Promise<void>;
}

/** Starts the cluster. If the configuration is invalid, throws a `ConfigError` whose message has one line. */
export async function startRegionCluster(options: RegionClusterOptions): Promise<RegionCluster> {
  const { shards, replicas, placement, token, edges = [] } = options;
  const vars = { ...options.vars, ...(placement && { HALO_PLACEMENT: placement }) };
  const wanted = clusterConfig({ shards, replicas, vars }).cluster.regions;
  const regionsFile = options.dataDir === undefined ? undefined : path.join(options.dataDir, REGIONS_FILE);
  const regions = (await keptRegions(regionsFile)) ?? wanted;
  const config = clusterConfig({ shards, replicas, token, vars: { HALO_STANDBY: standbyIn(regions, edges), ...vars } });
  const sites = sitesOf(config.name, regions, options.edges ?? regions.slice(0, 1));
  const workerPath = await buildWorker();
  const runDir = await mkdtemp(path.join(tmpdir(), "halo-cluster-"));
  const openNetwork = options.openNetwork ?? openSharedRegistry;
  const network = await openNetwork(path.join(runDir, "registry"), sites);
  const plans = planSites({
    config,
    sites,
    workerPath,
    vars: config.vars,
    dataDir: options.dataDir ?? path.join(runDir, "data"),
    registryDirOf: (name) => network.registryDirOf(name),
    edgePort: options.port ?? 0,
  });
  const supervisor = new Supervisor({ token, regions, sites, plans, runDir, network, logFile: options.logFile });
  try {
    await supervisor.start();
    await (options.untilReady ?? untilAllAnswer)(supervisor, START_TIMEOUT_MS);
    if (regionsFile !== undefined && !existsSync(regionsFile)) await writeFile(regionsFile, regions.join(","));
    return supervisor;
  } catch (error) {
    const logs = supervisor.logTails();
    await supervisor.stop();
    if (error instanceof ConfigError) throw error;
    throw new Error(`the cluster did not start: ${error instanceof Error ? error.message : error}\n${logs}`, {
      cause: error,
    });
  }
}

/**
 * Returns the regions with which the data was created, or undefined if it is new. These regions override the settings.
 * Each machine has databases of its own, so on other machines the replicas would start without their data and votes.
 */
async function keptRegions(file: string | undefined): Promise<readonly Region[] | undefined> {
  if (file === undefined || !existsSync(file)) return undefined;
  const kept = (await readFile(file, "utf8")).trim().split(",");
  if (kept.every((name): name is Region => REGIONS.some((region) => region === name))) return kept;
  throw new ConfigError(`${file} is damaged: expected the region of each replica, such as weur,weur,weur`);
}

/** Returns the default for HALO_STANDBY: a region that has an edge but no voter, or "off" if there is none. */
function standbyIn(regions: readonly Region[], edges: readonly Region[]): StandbyRegion {
  const away = edges.filter((region) => !regions.includes(region));
  return STANDBY_REGIONS.find((region) => away.includes(region)) ?? "off";
}

interface SupervisorParts {
  readonly token: string;
  readonly regions: readonly Region[];
  readonly sites: readonly Site[];
  readonly plans: ReadonlyMap<Place, RuntimePlan>;
  readonly runDir: string;
  readonly network: ClusterNetwork;
  readonly logFile: string | undefined;
}

class Supervisor implements RegionCluster {
  readonly token: string;
  readonly regions: readonly Region[];
  readonly machines: readonly Machine[];
  readonly runDir: string;
  readonly #parts: SupervisorParts;
  readonly #runtimes = new Map<Place, Runtime>();

  constructor(parts: SupervisorParts) {
    this.token = parts.token;
    this.regions = parts.regions;
    this.machines = parts.sites.flatMap(({ place }) => (isEdge(place) ? [] : [place]));
    this.runDir = parts.runDir;
    this.#parts = parts;
  }

  async start(): Promise<void> {
    const starts = this.#parts.sites.map(({ place }) => this.#launch(place));
    // Waits for all starts before it reports a failure, so that `stop` knows every process that was started.
    const failed = (await Promise.allSettled(starts)).find((result) => result.status === "rejected");
    if (failed !== undefined) throw failed.reason;
  }

  get url(): string {
    return this.#running("edge").url;
  }

  get edges(): readonly EdgeEndpoint[] {
    return this.#parts.sites.flatMap(({ place, region }) =>
      isEdge(place) ? [{ place, region, url: this.#running(place).url, token: this.token }] : [],
    );
  }

  pids(): readonly { name: string; node: number; workerd: number }[] {
    return this.#all().map((runtime) => ({ name: runtime.plan.name, node: runtime.pid, workerd: runtime.workerdPid }));
  }

  processName(place: Place): string {
    return this.#plan(place).name;
  }

  registryFileOf(place: Place): string {
    const { name } = this.#plan(place);
    return path.join(this.#parts.network.registryDirOf(name), name);
  }

  isUp(machine: Machine): boolean {
    return this.#runtimes.get(machine)?.isUp() ?? false;
  }

  objectsInMemory(machine: Machine): readonly string[] {
    return this.#running(machine).objectsInMemory();
  }

  async kill(place: Place): Promise<void> {
    await this.#running(place).kill();
    this.#runtimes.delete(place);
  }

  async killWorkerdOnly(machine: Machine): Promise<void> {
    await this.#running(machine).killWorkerd();
  }

  freeze(machine: Machine): void {
    this.#running(machine).freeze();
  }

  thaw(machine: Machine): void {
    this.#running(machine).thaw();
  }

  async restart(machine: Machine): Promise<void> {
    if (this.#runtimes.has(machine)) await this.kill(machine);
    await this.#forget(machine);
    await this.#launch(machine);
  }

  logTails(): string {
    return this.#all()
      .map((runtime) => runtime.logTail())
      .join("\n");
  }

  async stop(): Promise<void> {
    await Promise.all(this.#all().map((runtime) => runtime.stop()));
    this.#runtimes.clear();
    await this.#parts.network.close();
    await rm(this.runDir, { recursive: true, force: true });
  }

  async #launch(place: Place): Promise<void> {
    const plan = this.#plan(place);
    const logFile = this.#parts.logFile ?? path.join(this.runDir, "logs", `${plan.name}.log`);
    const host = this.#parts.network.hostOf?.(plan.name);
    this.#runtimes.set(place, await Runtime.start(plan, { runDir: this.runDir, logFile, host }));
  }

  /** Removes the dead process's entry from the dev registry. */
  async #forget(machine: Machine): Promise<void> {
    await rm(this.registryFileOf(machine), { force: true });
  }

  #plan(place: Place): RuntimePlan {
    const plan = this.#parts.plans.get(place);
    if (plan === undefined) throw new Error(`no ${place} in this cluster`);
    return plan;
  }

  #running(place: Place): Runtime {
    const runtime = this.#runtimes.get(place);
    if (runtime === undefined) throw new Error(`${place} is not running`);
    return runtime;
  }

  /** Returns the running processes: first the edges, then the machines. */
  #all(): readonly Runtime[] {
    return this.#parts.sites.flatMap(({ place }) => this.#runtimes.get(place) ?? []);
  }
}

// The context of one benchmark run: its directory, the systems that it started, and the errors. However the command
// ends, it stops all systems and removes the directory.

import { mkdirSync, readFileSync, rmSync } from "node:fs";
import path from "node:path";
import type { ReplicaStatus } from "../../durable/wire/protocol.ts";
import type { LoadResult } from "../../tools/load/workload.ts";
import { stateDir } from "../../tools/local/project.ts";
import { until } from "../../tools/local/until.ts";
import type { MixSpec } from "../mixes/catalogue.ts";
import { Mix } from "../mixes/mix.ts";
import { UsageError } from "./command.ts";
import type { Contender, Listener } from "./contender.ts";
import { PATHS, type PathName } from "./paths.ts";
import {
  type Halo,
  type HaloOptions,
  type Service,
  type System,
  type SystemName,
  startHalo,
  startSystem,
} from "./system.ts";

/** The exit status after a signal, as in shells: 128 plus the signal's number. */
const EXIT_OF_SIGNAL = { SIGHUP: 129, SIGINT: 130, SIGTERM: 143 } as const;
const LOG_TAIL_LINES = 10;
const LOAD_SPREAD_MS_MAX = 60_000;

export class Stage implements Listener {
  readonly connections = 32;
  readonly directory: string;
  /** Number of wrong replies. */
  errors = 0;
  /** Descriptions of some wrong replies. */
  readonly errorSamples: string[] = [];
  readonly #services = new Set<Service>();
  readonly #shared = new Map<SystemName, System>();

  constructor(directory: string) {
    this.directory = directory;
    mkdirSync(directory, { recursive: true });
  }

  complain(where: string, { errors, errorSamples }: LoadResult): void {
    this.errors += errors;
    this.errorSamples.push(...errorSamples.map((sample) => `${where}: ${sample}`));
  }

  progress(line: string): void {
    console.error(line);
  }

  adopt<T extends Service>(service: T): T {
    this.#services.add(service);
    return service;
  }

  /** Returns a running system with its data set. Starts it at the first call, and all callers share it. */
  async system(name: SystemName): Promise<System> {
    const running = this.#shared.get(name);
    if (running !== undefined) return running;
    const system = this.adopt(await startSystem(name, this.directory));
    this.#shared.set(name, system);
    if (system.startsEmpty) await loadEverywhere(system.data, system);
    return system;
  }

  /** Starts an empty Halo for the caller alone. */
  async ownHalo(name: string, options: Partial<HaloOptions> = {}): Promise<Halo> {
    return this.adopt(await startHalo({ name, directory: this.directory, ...options }));
  }

  async end(service: Service): Promise<void> {
    await service.stop();
    this.#services.delete(service);
  }

  /** Returns a contender for one of the paths in `paths.ts`. */
  async path(id: PathName, options: Partial<Contender> = {}): Promise<Contender> {
    const [title, name, workloadOf] = PATHS[id];
    const system = await this.system(name);
    const { target, pids } = system;
    const { connections = this.connections } = options;
    const workload = () => workloadOf(system);
    return { id, title, target, pids, connections, workload, ...options };
  }

  /** Returns a contender for a workload of the catalogue, after loading its keys. */
  async mix(spec: MixSpec, system: System): Promise<Contender> {
    const mix = new Mix(spec);
    await loadEverywhere(mix, system);
    const { id, title } = spec;
    const { target, pids } = system;
    const workload = () => mix.workload();
    return { id, title, target, pids, connections: this.connections, workload };
  }

  describe(): string {
    const lines = [...this.#services].map(({ name, url, pids, logFile }) => {
      const tail = readFileSync(logFile, "utf8").trimEnd().split("\n").slice(-LOG_TAIL_LINES);
      return [`${name}: ${url}, processes ${pids.join(", ")}, log:`, ...tail].join("\n    ");
    });
    return [`storage (removed at the end): ${this.directory}`, ...lines].join("\n  ");
  }

  async close(): Promise<void> {
    await Promise.allSettled([...this.#services].map((service) => service.stop()));
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
  }
}

/**
 * Writes the initial keys, and waits until the replicas have applied them. Otherwise an `eventual` read may reach a
 * follower that still lacks the last write, and its reply would count as wrong.
 */
async function loadEverywhere(mix: Mix, system: System): Promise<void> {
  await mix.load(system);
  const isEverywhere = async () => {
    const all = (await system.replicas?.()) ?? [];
    const lags = ({ shard, appliedIndex, quiesced }: ReplicaStatus) =>
      !quiesced && all.some((other) => other.shard === shard && other.appliedIndex > appliedIndex);
    return !all.some(lags);
  };
  await until("all replicas have the load", isEverywhere, { timeoutMs: LOAD_SPREAD_MS_MAX });
}

/** Runs `work` with a new directory, by default under the project's ignored `.halo/`. Resolves with the exit status. */
export async function onStage(parent: string | undefined, work: (stage: Stage) => Promise<number>): Promise<number> {
  const stage = new Stage(path.resolve(parent ?? stateDir, `bench-${process.pid}`));
  let interruptedBy: keyof typeof EXIT_OF_SIGNAL | undefined;
  const interrupt = (signal: keyof typeof EXIT_OF_SIGNAL) => {
    // A second Ctrl-C ends the command at once. The systems' processes then either end by themselves, or are killed by
    // an exit handler.
    if (interruptedBy !== undefined) process.exit(EXIT_OF_SIGNAL[signal]);
    interruptedBy = signal;
    void stage.close().finally(() => process.exit(EXIT_OF_SIGNAL[signal]));
  };
  process.on("SIGHUP", interrupt);
  process.on("SIGINT", interrupt);
  process.on("SIGTERM", interrupt);
  try {
    return await work(stage);
  } catch (error) {
    // After an interruption, errors of running requests are expected.
    if (interruptedBy !== undefined) return EXIT_OF_SIGNAL[interruptedBy];
    if (!(error instanceof UsageError)) console.error(stage.describe());
    throw error;
  } finally {
    if (interruptedBy === undefined) await stage.close();
  }
}

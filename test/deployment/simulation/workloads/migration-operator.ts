// The operator of a migration, who follows docs/use/migrate-from-kv.md forwards and back, again and again.

import type { KVJob, KVMethods, KVMigration } from "../../../../client/kv/index.ts";
import { bindingOf, ModelKV } from "../../../support/model-kv.ts";
import { Scope } from "../../../support/platform/isolate.ts";
import type { SeededRandom } from "../../../support/random.ts";
import type { Space } from "../call.ts";
import type { Visit } from "../visit.ts";
import type { World } from "../world.ts";

/** The stores that the application uses. With `kv` and `halo`, it writes to both and reads from the named one. */
export type Mode = "only kv" | KVMigration["read"] | "only halo";

/** The time in which every isolate notices a missed write, and in which a marker stops counting as recent. */
export const NOTICE_MS = 160_000;

type StageName = "before" | "backfill" | "switched" | "finish" | "export" | "go back" | "leave";

interface Stage {
  readonly mode: Mode;
  /** `status`: repair missed writes until the status shows none. */
  readonly task: Exclude<KVJob["name"], "repair"> | "status" | "finish" | "nothing";
  /** How long the operator waits before the task. */
  readonly waitMs: number;
  readonly next: readonly StageName[];
}

const STAGES: Readonly<Record<StageName, Stage>> = {
  before: { mode: "only kv", task: "nothing", waitMs: NOTICE_MS, next: ["backfill"] },
  backfill: { mode: "kv", task: "backfill", waitMs: 0, next: ["switched", "switched", "export", "export", "go back"] },
  switched: { mode: "halo", task: "status", waitMs: 240_000, next: ["finish", "finish", "export"] },
  finish: { mode: "only halo", task: "finish", waitMs: 0, next: ["export"] },
  export: { mode: "halo", task: "reconcile", waitMs: 0, next: ["go back"] },
  "go back": { mode: "kv", task: "reconcile", waitMs: 0, next: ["leave"] },
  leave: { mode: "kv", task: "status", waitMs: 0, next: ["before"] },
};

interface Version {
  readonly mode: Mode;
  readonly kv: KVMethods;
}

export class MigrationOperator {
  /** How far a read of KV may be behind. It is shorter than on Cloudflare, so that a job fits into a round. */
  readonly staleMs: number;
  /** Each lasts until a run succeeds. `runMs`: when that run began. */
  readonly reconciliations: { readonly fromMs: number; runMs: number; untilMs: number }[] = [];
  stage: StageName = "before";
  /** When the next step is due. */
  dueMs = 0;
  /** The share of KV's writes that fail, before or after their effect. */
  failureShare = 0;
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #space: Space;
  /** The visits that may still run, with their versions. */
  readonly #visits = new Map<Visit, Version>();
  #model: ModelKV;
  #version: Version;
  /** The version that a gradual deployment is replacing. */
  #former: { readonly version: Version; readonly untilMs: number } | undefined;
  #working: Visit | undefined;
  #needsRepair = false;
  #hasDiffered = false;
  #isNewJob = true;

  constructor(world: World, random: SeededRandom, space: Space) {
    this.#world = world;
    this.#random = random;
    this.#space = space;
    this.staleMs = random.pick([0, 1_000, 4_000]);
    this.#model = this.#createKV();
    this.#version = { mode: "only kv", kv: bindingOf(this.#model) };
  }

  /** Chooses the deployed version that serves a request. */
  versionFor(visit: Visit): Version {
    const former = this.#former;
    const version =
      former && this.#world.nowMs < former.untilMs && visit.random.chance(0.5) ? former.version : this.#version;
    this.#visits.set(visit, version);
    return version;
  }

  /** Whether a step is due, the last one has ended, and no former version runs. */
  get isReady(): boolean {
    for (const visit of this.#visits.keys()) if (!isRunning(visit)) this.#visits.delete(visit);
    const isDeployed = [...this.#visits.values()].every((version) => version === this.#version);
    return isDeployed && this.#world.nowMs >= this.dueMs && !(this.#working && isRunning(this.#working));
  }

  async step(visit: Visit): Promise<void> {
    this.#working = visit;
    const { task, next } = STAGES[this.stage];
    if (this.#needsRepair) this.#needsRepair = !(await this.#runJob(visit, "repair"));
    else if (await this.#runTask(visit, task)) this.#enter(this.#random.pick(next));
  }

  /** Returns whether the task has succeeded. */
  async #runTask(visit: Visit, task: Stage["task"]): Promise<boolean> {
    const [{ app }, halo] = [visit, visit.client(this.#space)];
    if (task === "nothing") return true;
    if (task === "finish") return (await this.#call(visit, task, () => app.finishKVMigration(halo))).outcome === "ok";
    if (task !== "status") return this.#runJob(visit, task);
    const call = await this.#call(visit, task, () => app.kvMigrationStatus(halo, this.#migration(visit)));
    if (call.value === undefined) return false;
    if (call.value.isBackfilled !== (this.stage === "switched"))
      this.#world.violation("safety", "wrong migration status", JSON.stringify(call.value), { call });
    this.#needsRepair = call.value.hasMissedWrites;
    return !this.#needsRepair;
  }

  /** Runs one step of a job. Returns whether the job has ended without differences. */
  async #runJob(visit: Visit, name: KVJob["name"]): Promise<boolean> {
    const world = this.#world;
    const job: KVJob & Record<keyof KVJob, unknown> = {
      name,
      // The last comparison must not miss differences in recent writes, so it waits for the default time.
      waitMs: name === "reconcile" && this.stage === "go back" ? undefined : this.staleMs + 3_000,
      repair: name === "backfill" && this.#hasDiffered,
      restart: this.#isNewJob,
    };
    const send = () => visit.app.migrateKV(visit.client(this.#space), this.#migration(visit), job);
    const { value: progress, error } = await this.#call(visit, JSON.stringify(job), send);
    if (error?.message.includes("kv repair")) this.#needsRepair = true;
    if (progress === undefined) return false;
    this.#isNewJob = false;
    this.dueMs = world.nowMs + (progress.wait?.leftMs ?? 0);
    if (progress.pass !== "done") return false;
    for (const [result, count] of Object.entries(progress.counts))
      if (count > 0) world.count(`migration ${name} ${result}`);
    const isClean = progress.counts.different + progress.counts.failed === 0;
    if (name === "backfill") this.#hasDiffered = !isClean;
    if (name === "reconcile" && isClean)
      Object.assign(this.reconciliations.at(-1) ?? {}, {
        runMs: progress.startedAt - world.skewMs,
        untilMs: world.nowMs,
      });
    return isClean;
  }

  #enter(stage: StageName): void {
    const world = this.#world;
    const { mode, task, waitMs } = STAGES[stage];
    // A short wait cannot find the writes of code that uses only KV, so that code is replaced at once.
    const deployedMs = world.nowMs + (this.stage === "before" ? 0 : this.#random.pick([0, 3_000]));
    if (this.stage === "finish") this.#model = this.#createKV();
    if (mode !== this.#version.mode) {
      this.#former = { version: this.#version, untilMs: deployedMs };
      this.#version = { mode, kv: bindingOf(this.#model) };
    }
    if (task === "reconcile")
      this.reconciliations.push({ fromMs: world.nowMs, runMs: 0, untilMs: Number.POSITIVE_INFINITY });
    this.stage = stage;
    this.dueMs = deployedMs + waitMs;
    this.#isNewJob = true;
    world.count(`migration stage ${stage}`);
    world.note("operator", `migration: ${stage} (${mode}; KV is up to ${this.staleMs} ms stale)`);
  }

  #migration({ invocation: { waitUntil } }: Visit): KVMigration {
    return { kv: this.#version.kv, read: this.#version.mode as KVMigration["read"], waitUntil };
  }

  /** A step may fail for KV's errors, for missed writes, and for the fill lease of an interrupted step. */
  #call<T>(visit: Visit, label: string, send: () => Promise<T>) {
    return visit.call(
      { label, space: this.#space, needs: "home", kind: "write", role: "impatient", expects: ["Error", "TypeError"] },
      send,
    );
  }

  #createKV(): ModelKV {
    const [world, random] = [this.#world, this.#random];
    const serve = async <T>(call: string, run: () => T): Promise<T> => {
      await world.sleep(random.logarithmic(2, 150));
      if (!/^KV (put|delete)/.test(call) || !random.chance(this.failureShare)) return run();
      if (random.chance(0.5)) run();
      throw new Error("KV PUT failed: 500 Internal Server Error");
    };
    const model = new ModelKV({ around: (call, run) => Scope.running.waitFor(serve(call, run)) });
    model.staleMs = () => random.pick([0, this.staleMs]);
    return model;
  }
}

function isRunning({ invocation }: Visit): boolean {
  return invocation.isolate.invocations.has(invocation);
}

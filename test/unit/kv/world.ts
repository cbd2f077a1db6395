// An in-memory Halo beside a model of Workers KV, with calls that a test can hold or fail. Both follow a fake date.

import { onTestFinished, vi } from "vitest";
import { Halo } from "../../../client/halo.ts";
import { haloKV, type KVJob, type KVProgress, migrateKV } from "../../../client/kv/index.ts";
import { Migration, type MigrationOptions } from "../../../client/kv/migration.ts";
import { KVStore } from "../../../client/kv/store.ts";
import { utf8 } from "../../../client/wire/codec.ts";
import type { HaloRequest } from "../../../client/wire/transport.ts";
import { PROBLEM_CONTENT_TYPE, problem, problemBody } from "../../../common/http/problem.ts";
import { createTestHalo } from "../../../testing/test-halo.ts";
import { bindingOf, ModelKV } from "../../support/model-kv.ts";

export const now = () => Math.floor(Date.now() / 1_000);
export const pass = (seconds: number) => void vi.setSystemTime(Date.now() + seconds * 1_000);

const FULL = {
  status: 507,
  headers: { "content-type": PROBLEM_CONTENT_TYPE },
  body: utf8(problemBody(problem("storage-full", "the shard is full"))),
};

/** Runs other work at one point of a call, such as `before KV put a` or `after Halo DELETE /v1/kv/a`. */
class Hooks {
  readonly #hooks = new Map<string, () => unknown>();

  once(point: string, work: () => unknown): void {
    this.#hooks.set(point, work);
  }

  /** The points that no call has reached. */
  get unreached(): readonly string[] {
    return [...this.#hooks.keys()];
  }

  async around<T>(call: string, run: () => T | Promise<T>): Promise<T> {
    await this.#reach(`before ${call}`);
    const result = await run();
    await this.#reach(`after ${call}`);
    return result;
  }

  async #reach(point: string): Promise<void> {
    const work = this.#hooks.get(point);
    this.#hooks.delete(point);
    await work?.();
  }
}

/** `data`: what KV has had for an hour. */
export async function createWorld(data: Readonly<Record<string, string>> = {}) {
  vi.useFakeTimers({ toFake: ["Date"], now: 1_800_000_000_000 });
  const hooks = new Hooks();
  let isFinished = false;
  onTestFinished(() => {
    isFinished = true;
    vi.useRealTimers();
    if (hooks.unreached.length > 0) throw new Error(`the test never got to: ${hooks.unreached}`);
  });
  const { binding, faults } = createTestHalo();
  const shard = { isFull: false };
  const request = (sent: HaloRequest) =>
    hooks.around(`Halo ${sent.method} ${sent.path}`, () =>
      shard.isFull && sent.method === "PUT" ? FULL : binding.request(sent),
    );
  const halo = new Halo({ binding: { request }, retry: { attemptsMax: 1 } });
  const kv = new ModelKV(hooks);
  for (const [key, value] of Object.entries(data)) await kv.put(key, value);
  pass(3_600);
  const background: Promise<unknown>[] = [];
  const optionsOf = (read: "kv" | "halo"): MigrationOptions => ({
    kv: bindingOf(kv),
    read,
    waitUntil: (promise) => void background.push(promise),
    // Background work that outlives its test must not move the date of a later one.
    pause: (ms) => (isFinished ? new Promise(() => undefined) : hooks.around("pause", () => pass(ms / 1_000))),
    // A busy machine must not make Halo look slow.
    timeout: () => new Promise(() => undefined),
  });
  const step = (job: KVJob, read: "kv" | "halo" = "kv") => migrateKV(halo, optionsOf(read), job);
  return {
    halo,
    binding,
    faults,
    /** While it is full, every put is refused. */
    shard,
    hooks,
    kv,
    /** The application in the first phase, in the last, and after the migration. */
    readsKV: haloKV(halo, optionsOf("kv")),
    readsHalo: haloKV(halo, optionsOf("halo")),
    onlyHalo: haloKV(halo),
    /** The options of a new isolate. */
    optionsOf,
    /** Lets Halo answer reads as if an earlier backfill had succeeded. */
    recordBackfill: () => new Migration(new KVStore(halo), optionsOf("halo")).gate.recordBackfill(),
    step,
    /** Runs a job up to the first step of a pass. */
    async runUntil(name: KVProgress["pass"], job: KVJob): Promise<void> {
      for (let progress = await step(job); progress.pass !== name; progress = await step(job))
        pass((progress.wait?.leftMs ?? 0) / 1_000);
    },
    /** Waits for the work in the background. */
    async idle(): Promise<void> {
      while (background.length > 0) await background.shift();
    },
    /** Runs a job to its end. Returns the counts that are not 0, and the keys that differ. */
    async run(job: KVJob, read: "kv" | "halo" = "kv") {
      let progress: KVProgress;
      do {
        progress = await step(job, read);
        pass((progress.wait?.leftMs ?? 0) / 1_000);
      } while (progress.pass !== "done");
      const counts = Object.fromEntries(Object.entries(progress.counts).filter(([, count]) => count > 0));
      return progress.examples.length === 0 ? counts : { ...counts, examples: progress.examples };
    },
  };
}

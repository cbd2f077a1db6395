// The guarantee of a migration (docs/reference/kv.md) under generated interleavings. Each isolate stops before and after every
// call to either store. A seeded schedule then chooses which one continues, which call fails, and which isolate dies.

import { setImmediate as turn } from "node:timers/promises";
import { beforeEach, expect, test, vi } from "vitest";
import { Halo } from "../../../client/halo.ts";
import { haloKV, migrateKV } from "../../../client/kv/index.ts";
import { type MigrationOptions, WRITE_MS_MAX } from "../../../client/kv/migration.ts";
import { GATE_CHECK_MS, KV_CHECK_MS } from "../../../client/kv/read-gate.ts";
import type { KVMethods } from "../../../client/kv/types.ts";
import type { HaloRequest } from "../../../client/wire/transport.ts";
import { SeededRandom } from "../../../tools/load/seeded-random.ts";
import { IS_FULL_EFFORT, scaled, sweep, sweepBelow } from "../../support/effort.ts";
import { createWorld, pass } from "./world.ts";

const SEEDS = 45;
const KV_STALE_MS = 60_000;
/** The documented time after which every isolate knows of a missed write. */
const NOTICE_SECONDS = (KV_STALE_MS + KV_CHECK_MS + GATE_CHECK_MS) / 1_000;

type World = Awaited<ReturnType<typeof createWorld>>;
type Phase = MigrationOptions["read"];
type Value = string | null;

interface Isolate {
  readonly startedAt: number;
  isDead: boolean;
}

/** An isolate that waits at an `await`. */
interface Stop {
  readonly isolate: Isolate;
  readonly at: "KV" | "Halo" | "timer";
  readonly dueAt: number;
  resume(): void;
  fail(error: Error): void;
}

type Action = "continue" | "fail" | "die";

class Schedule {
  readonly #world: World;
  readonly #stops = new Set<Stop>();
  #running = 0;

  constructor(world: World) {
    this.#world = world;
  }

  /** A dead isolate's calls fail without an effect, so it changes nothing after its death. */
  isolate(read: Phase) {
    const isolate: Isolate = { startedAt: Date.now(), isDead: false };
    const call = async <T>(at: Stop["at"], run: () => Promise<T>): Promise<T> => {
      await this.#stop(isolate, at);
      this.#running++;
      const result = await run().finally(() => this.#running--);
      await this.#stop(isolate, at);
      return result;
    };
    const methods = Object.entries(this.#world.optionsOf(read).kv);
    const kv = methods.map(([name, method]) => [name, (...args: unknown[]) => call("KV", () => method(...args))]);
    const request = (sent: HaloRequest) => call("Halo", () => this.#world.binding.request(sent));
    const halo = new Halo({ binding: { request }, retry: { attemptsMax: 1 } });
    const wait = (ms: number) => this.#stop(isolate, "timer", ms);
    const options = { kv: Object.fromEntries(kv) as KVMethods, read, waitUntil: () => {}, pause: wait, timeout: wait };
    return { isolate, halo, options };
  }

  /** Runs until no isolate waits. `choose` gets the stops that are due. Returns the number of steps. */
  async run(choose: (due: readonly Stop[], step: number) => readonly [Stop, Action]): Promise<number> {
    for (let step = 0; ; step++) {
      do await turn();
      while (this.#running > 0);
      await turn();
      if (this.#stops.size === 0) return step;
      vi.setSystemTime(Math.max(Date.now(), Math.min(...[...this.#stops].map(({ dueAt }) => dueAt))));
      const due = [...this.#stops].filter(({ dueAt }) => dueAt <= Date.now());
      const [stop, action] = choose(due, step);
      this.#stops.delete(stop);
      stop.isolate.isDead ||= action === "die" || Date.now() - stop.isolate.startedAt > WRITE_MS_MAX;
      if (stop.isolate.isDead || (action === "fail" && stop.at !== "timer"))
        stop.fail(new Error(`${stop.at} has failed`));
      else stop.resume();
    }
  }

  #stop(isolate: Isolate, at: Stop["at"], ms = 0): Promise<void> {
    if (isolate.isDead) return Promise.reject(new Error("the isolate is dead"));
    return new Promise((resume, fail) => this.#stops.add({ isolate, at, dueAt: Date.now() + ms, resume, fail }));
  }

  /** Starts a put, or a delete for null. The result is filled in when the write ends. */
  write(read: Phase, value: Value) {
    const { isolate, halo, options } = this.isolate(read);
    const kv = haloKV(halo, options);
    const result = { read, value, isAcknowledged: false, error: "" };
    (value === null ? kv.delete("a") : kv.put("a", value)).then(
      () => (result.isAcknowledged = !isolate.isDead),
      (error: Error) => (result.error = isolate.isDead ? "" : error.message),
    );
    return result;
  }
}

beforeEach(() => {
  const logged = vi.spyOn(console, "error").mockImplementation(() => undefined);
  return () => logged.mockRestore();
});

async function backfilledWorld() {
  const world = await createWorld({ a: "old" });
  await world.run({ name: "backfill" });
  await world.readsHalo.getWithVersion("a");
  return world;
}

/** What an isolate that has switched long ago reads. Undefined: it has gone back to KV. */
async function readFromHalo({ readsHalo }: World): Promise<Value | undefined> {
  return await readsHalo.getWithVersion("a").then(
    ({ value }) => value,
    (error: Error) => void expect(error.message).toContain("needs Halo to answer reads"),
  );
}

/** Checks that Halo answers only with an allowed value, that a repair lets it answer, and that the way back keeps that. */
async function expectGuarantee(world: World, allowed: ReadonlySet<Value>, label: string): Promise<void> {
  pass(NOTICE_SECONDS);
  expect([undefined, ...allowed], label).toContain(await readFromHalo(world));
  await world.step({ name: "repair", restart: true });
  expect(await world.run({ name: "repair" }), label).not.toHaveProperty("skipped");
  pass(NOTICE_SECONDS);
  const value = await readFromHalo(world);
  expect([...allowed], label).toContain(value);
  expect(await world.run({ name: "reconcile" }), label).not.toHaveProperty("examples");
  expect(
    [...world.kv.rows.keys()].map((key) => world.kv.text(key)),
    label,
  ).toEqual(value === null ? [] : [value]);
}

const inKV = ({ kv }: World) => new Set([kv.text("a") ?? null]);

test.each(
  sweep([
    ["a put", "new"],
    ["a delete", null],
  ] as const),
)("%s survives the isolate's death at every await, after an outage of Halo from every await", async (_, value) => {
  // An outage lasts for three seconds, so the work in the background sees Halo return.
  const run = async (outageStep: number, deathStep: number) => {
    const world = await backfilledWorld();
    const schedule = new Schedule(world);
    const write = schedule.write("kv", value);
    let downUntil = 0;
    const steps = await schedule.run(([first], step) => {
      const stop = first as Stop;
      if (step === outageStep) downUntil = Date.now() + 3_000;
      return [stop, step === deathStep ? "die" : stop.at === "Halo" && Date.now() < downUntil ? "fail" : "continue"];
    });
    const label = `outage at step ${outageStep}, death at step ${deathStep}`;
    if (deathStep === -1) expect([write.isAcknowledged, world.kv.text("a") ?? null], label).toEqual([true, value]);
    await expectGuarantee(world, inKV(world), label);
    return steps;
  };
  const steps = await run(-1, -1);
  for (const step of sweepBelow(steps - 1)) await run(step + 1, -1);
  // An outage after the first step only ends the write early, as a death does.
  for (const outageStep of [-1, 0]) {
    const count = await run(outageStep, -1);
    for (const deathStep of sweepBelow(count)) await run(outageStep, deathStep);
  }
});

test("a write that a delete overtakes at any await never stays in Halo unnoticed", async () => {
  for (let overtakenAt = 0, isOvertaken = true; isOvertaken; overtakenAt += IS_FULL_EFFORT ? 1 : 5) {
    const world = await backfilledWorld();
    const schedule = new Schedule(world);
    schedule.write("kv", "new");
    isOvertaken = false;
    await schedule.run((due, step) => {
      if (step === overtakenAt) {
        isOvertaken = true;
        // KV refuses a second write within a second.
        pass(1);
        schedule.write("kv", null);
      }
      const calls = due.filter(({ at }) => at !== "timer");
      const [latest] = (calls.length > 0 ? calls : due).toSorted((a, b) => b.isolate.startedAt - a.isolate.startedAt);
      return [latest as Stop, "continue"];
    });
    await expectGuarantee(world, inKV(world), `overtaken at step ${overtakenAt}`);
  }
});

/** Runs up to three concurrent writes, perhaps beside a step of a repair. Returns the writes. */
async function runRound(world: World, random: SeededRandom, phases: readonly Phase[], round: number) {
  const schedule = new Schedule(world);
  const pick = <T>(items: readonly T[]) => items[random.below(items.length)] as T;
  pass(pick([31, 70, 200]));
  if (round > 0 && random.below(2) === 0) {
    await world.step({ name: "repair", restart: true });
    await world.runUntil(pick(["repair", "repair-kv"] as const), { name: "repair" });
    const { halo, options } = schedule.isolate("kv");
    migrateKV(halo, options, { name: "repair" }).catch(() => undefined);
  }
  const writes = Array.from({ length: 1 + random.below(3) }, (_, at) =>
    schedule.write(pick(phases), random.below(3) === 0 ? null : `${round}.${at}`),
  );
  const [failurePercent, deathPercent] = [pick([0, 0, 6]), pick([0, 0, 3])];
  const downUntil = Date.now() + pick([0, 0, 3_000, WRITE_MS_MAX]);
  let last: Isolate | undefined;
  await schedule.run((due) => {
    // An isolate mostly keeps running, so that others stay behind for many steps.
    const stop = (random.below(4) > 0 && due.find(({ isolate }) => isolate === last)) || pick(due);
    last = stop.isolate;
    vi.setSystemTime(Date.now() + pick([1, 10, 10, 50, 50, 50, 50, 600]));
    if (random.below(100) < deathPercent) return [stop, "die"];
    const fails = random.below(100) < failurePercent || (stop.at === "Halo" && Date.now() < downUntil);
    return [stop, fails ? "fail" : "continue"];
  });
  return writes;
}

async function forEachSeed(run: (world: World, random: SeededRandom, label: string) => Promise<void>): Promise<void> {
  for (let seed = 1; seed <= scaled(SEEDS); seed++) {
    const [world, random] = [await backfilledWorld(), new SeededRandom(seed)];
    world.kv.staleMs = () => random.below(2) * random.below(KV_STALE_MS);
    await run(world, random, `seed ${seed}`);
  }
}

test("while KV answers the reads, only KV fails a write, and Halo never answers with another value", async () => {
  await forEachSeed(async (world, random, label) => {
    for (let round = 0, count = 1 + random.below(3); round < count; round++)
      for (const { error } of await runRound(world, random, ["kv"], round))
        expect(error, label).toMatch(/^$|^KV has failed|429/);
    await expectGuarantee(world, inKV(world), label);
  });
});

test("beside isolates of the other phase, an acknowledged write gives way only to a concurrent or later one", async () => {
  await forEachSeed(async (world, random, label) => {
    let allowed = new Set<Value>(["old"]);
    for (let round = 0; round < 3; round++) {
      const inHalo = await world.onlyHalo.get("a");
      const writes = await runRound(world, random, ["kv", "halo"], round);
      const earlier = writes.some(({ isAcknowledged }) => isAcknowledged) ? [] : allowed;
      allowed = new Set([...earlier, ...writes.map(({ value }) => value)]);
      // The documented limit: a write to Halo that fails may still mirror Halo's entry over a missed write.
      if (writes.some(({ read, isAcknowledged }) => read === "halo" && !isAcknowledged)) allowed.add(inHalo);
    }
    await expectGuarantee(world, allowed, label);
  });
});

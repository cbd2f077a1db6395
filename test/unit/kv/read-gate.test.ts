// When Halo may answer the reads of a migration, also after going back and moving in again.

import { describe, expect, onTestFinished, test, vi } from "vitest";
import { finishKVMigration, haloKV } from "../../../client/kv/index.ts";
import { GATE_CHECK_MS, KV_CHECK_MS } from "../../../client/kv/read-gate.ts";
import { passUntil } from "../../support/fake-time.ts";
import { createWorld, pass } from "./world.ts";

const BACKFILL = { name: "backfill" } as const;
const REPAIR = { name: "backfill", repair: true } as const;
const RECONCILE = { name: "reconcile" } as const;

async function worldOf(data?: Record<string, string>) {
  const logged = vi.spyOn(console, "error").mockImplementation(() => undefined);
  onTestFinished(() => logged.mockRestore());
  const world = await createWorld(data);
  const newIsolate = () => haloKV(world.halo, world.optionsOf("halo"));
  /** Only Halo has versions. */
  const answersFromHalo = (isolate = newIsolate()) => isolate.getWithVersion("any").then(Boolean, () => false);
  return { ...world, logged, newIsolate, answersFromHalo };
}

describe('"read": "halo" before the backfill', () => {
  test("hides no key, refuses atomic operations, and logs once", async () => {
    const { kv, readsHalo, onlyHalo, logged } = await worldOf({ a: "1", b: "2" });
    const reads = [readsHalo.get("a"), readsHalo.getWithMetadata("a"), readsHalo.list()];
    expect(await Promise.all(reads)).toMatchObject(["1", { value: "1" }, { keys: [{ name: "a" }, { name: "b" }] }]);
    pass(3_600);
    await readsHalo.put("c", "3");
    await readsHalo.delete("b");
    expect([kv.text("c"), await onlyHalo.get("c"), kv.text("b")]).toEqual(["3", "3", undefined]);
    const calls = [readsHalo.increment("a"), readsHalo.getAndDelete("a"), readsHalo.compareAndSet("a", null, "")];
    await Promise.all(calls.map((call) => expect(call).rejects.toThrow("Finish the backfill")));
    expect(logged.mock.calls).toEqual([[expect.stringContaining('"event":"kv_backfill_missing","namespace":"kv"')]]);
  });

  test("takes effect by itself when the backfill has ended, and not before", async () => {
    const { readsHalo, step, answersFromHalo } = await worldOf({ a: "1" });
    do expect([await answersFromHalo(), await answersFromHalo(readsHalo)]).toEqual([false, false]);
    while ((await step({ ...BACKFILL, waitMs: 0 }, "halo")).pass !== "done");
    pass(GATE_CHECK_MS / 1_000);
    expect(await readsHalo.increment("a")).toBe(2);
  });

  test.each(["kv", "halo"] as const)("does not take a repair with read: %s for a backfill", async (read) => {
    const { run, newIsolate } = await worldOf({ a: "1" });
    expect(await run({ name: "repair" }, read)).toEqual({});
    expect(await newIsolate().get("a")).toBe("1");
  });

  test("waits for a repair if the backfill has found differences", async () => {
    const { kv, readsHalo, run, answersFromHalo } = await worldOf({ a: "old" });
    await readsHalo.put("a", "new code");
    pass(1);
    await kv.put("a", "old code");
    expect([await run(BACKFILL, "halo"), await answersFromHalo()]).toMatchObject([{ different: 1 }, false]);
    expect([await run(REPAIR, "halo"), await answersFromHalo()]).toEqual([{ repaired: 1 }, true]);
  });

  test("does not take an empty page for an empty KV", async () => {
    const { halo, optionsOf } = await worldOf({ a: "1" });
    const options = optionsOf("halo");
    options.kv.list = async () => ({ keys: [], list_complete: false, cursor: "next", cacheStatus: null });
    expect(await haloKV(halo, options).get("a")).toBe("1");
  });
});

test("an isolate asks for the record once in a while, and never guesses", async () => {
  const { halo, optionsOf, faults, run, newIsolate } = await worldOf({ a: "1" });
  const options = optionsOf("halo");
  // The entrypoint creates a namespace for each call.
  const get = () => haloKV(halo, options).get("a");
  for (const before of [() => undefined, () => run(BACKFILL)]) {
    await before();
    await get();
    faults.unavailable({ key: "kv:backfilled", times: 1 });
    expect(await get()).toBe("1");
    await expect(newIsolate().get("a")).rejects.toThrow("KV GET failed: 503");
  }
});

describe("concurrent requests of an isolate", () => {
  async function isolateOf() {
    const world = await worldOf({ a: "1" });
    await world.run(BACKFILL);
    const options = world.optionsOf("halo");
    const list = vi.spyOn(options.kv, "list");
    const get = () => haloKV(world.halo, options).get("a");
    return { ...world, list, get, burst: () => Array.from({ length: 20 }, get) };
  }

  test("share the first check and each later one", async () => {
    const { list, burst } = await isolateOf();
    for (const listings of [1, 2]) {
      expect([new Set(await Promise.all(burst())), list.mock.calls.length]).toEqual([new Set(["1"]), listings]);
      pass(KV_CHECK_MS / 1_000);
    }
  });

  test("share the failure of a check, and the next request checks again", async () => {
    const { faults, get, burst } = await isolateOf();
    faults.unavailable({ key: "kv:backfilled", times: 1 });
    await Promise.all(burst().map((read) => expect(read).rejects.toThrow("KV GET failed: 503")));
    expect(await get()).toBe("1");
  });

  test("race: a slow check fails after another has taken over, and new requests still share that one", async () => {
    const { list, get, burst } = await isolateOf();
    const [slow, next] = [Promise.withResolvers<never>(), Promise.withResolvers<void>()];
    list.mockReturnValueOnce(slow.promise);
    list.mockReturnValueOnce(next.promise.then(() => ({ keys: [], list_complete: true, cacheStatus: null })));
    const first = get();
    await passUntil(() => list.mock.calls.length === 1);
    pass(GATE_CHECK_MS / 1_000);
    const second = get();
    await passUntil(() => list.mock.calls.length === 2);
    slow.reject(new Error("KV has failed"));
    await expect(first).rejects.toThrow("KV has failed");
    const reads = [second, ...burst()];
    next.resolve();
    expect([new Set(await Promise.all(reads)), list.mock.calls.length]).toEqual([new Set(["1"]), 2]);
  });

  test("race: the request that checks is cancelled, and one of the others takes over", async () => {
    const { list, get, burst } = await isolateOf();
    list.mockReturnValueOnce(new Promise(() => undefined));
    void get();
    await passUntil(() => list.mock.calls.length === 1);
    const reads = burst();
    pass(GATE_CHECK_MS / 1_000);
    expect([new Set(await Promise.all(reads)), list.mock.calls.length]).toEqual([new Set(["1"]), 2]);
  });
});

describe("an empty KV needs no backfill", () => {
  test("so Halo's data stays visible in an application that leaves it, also once KV has keys", async () => {
    const { kv, onlyHalo, readsHalo, idle, newIsolate, logged } = await worldOf();
    await onlyHalo.put("a", "1");
    await readsHalo.put("b", "2");
    await idle();
    expect([kv.text("b"), await newIsolate().get("a"), logged.mock.calls]).toEqual(["2", "1", []]);
  });

  test("even if another isolate mirrors a write during the check", async () => {
    const { onlyHalo, readsHalo, hooks, newIsolate } = await worldOf();
    await onlyHalo.put("a", "1");
    const mirrored = Promise.withResolvers<void>();
    hooks.once("after KV put b", mirrored.resolve);
    hooks.once("before KV list", () => readsHalo.put("b", "2").then(() => mirrored.promise));
    expect(await newIsolate().get("a")).toBe("1");
  });
});

describe("a failed listing on the way back to an empty KV", () => {
  const FAILURE = new Error("KV GET failed: 500 Internal Server Error");

  async function goingBack() {
    const world = await worldOf();
    await world.onlyHalo.put("cart", "tea");
    await world.recordBackfill();
    const options = world.optionsOf("halo");
    return { ...world, list: vi.spyOn(options.kv, "list"), isolate: haloKV(world.halo, options) };
  }

  test("fails each call if there is no earlier result, and hides no key afterwards", async () => {
    const { list, isolate, newIsolate, logged } = await goingBack();
    list.mockRejectedValue(FAILURE);
    const calls = [isolate.get("cart"), isolate.list(), isolate.put("cart", ""), isolate.delete("cart")];
    await Promise.all(calls.map((call) => expect(call).rejects.toBe(FAILURE)));
    expect([await newIsolate().get("cart"), await isolate.get("cart"), logged.mock.calls]).toEqual(["tea", "tea", []]);
  });

  test("leaves an isolate its earlier result, even if a full shard could not store that", async () => {
    const { list, isolate, shard } = await goingBack();
    shard.isFull = true;
    await isolate.get("cart");
    pass(GATE_CHECK_MS / 1_000);
    list.mockRejectedValue(FAILURE);
    expect([await isolate.get("cart"), list.mock.calls.length]).toEqual(["tea", 2]);
  });
});

test("the record outlives the markers, so that an outdated KV never answers again", async () => {
  const { halo, onlyHalo, run, newIsolate } = await worldOf({ a: "signed in" });
  await run(BACKFILL);
  await finishKVMigration(halo);
  await onlyHalo.delete("a");
  expect(await newIsolate().get("a")).toBeNull();
});

describe("a second migration", () => {
  const KEYS = ["written", "deleted", "session"];

  async function afterGoingBack() {
    const world = await worldOf({ written: "1", deleted: "1", session: "signed in" });
    await world.run(BACKFILL);
    await world.readsHalo.put("written", "2");
    await world.readsHalo.delete("deleted");
    await world.idle();
    pass(1);
    expect(await world.run(RECONCILE)).toEqual({ exported: 2, equal: 2 });
    await Promise.all([world.kv.put("written", "3"), world.kv.put("deleted", "3"), world.kv.delete("session")]);
    pass(3_600);
    return world;
  }

  test("does not serve the data of the first, and a repair replaces all of it", async () => {
    const { run, newIsolate, onlyHalo, answersFromHalo } = await afterGoingBack();
    expect(await newIsolate().get("session")).toBeNull();
    expect([await run(BACKFILL), await answersFromHalo()]).toMatchObject([{ copied: 1, different: 2 }, false]);
    expect([await run(REPAIR), await answersFromHalo()]).toEqual([{ repaired: 2, equal: 1 }, true]);
    expect([...(await onlyHalo.get(KEYS)).values()]).toEqual(["3", "3", null]);
  });

  test("does not export the writes of the first over newer ones", async () => {
    const { kv, run } = await afterGoingBack();
    await run(RECONCILE);
    expect(KEYS.map((key) => kv.text(key))).toEqual(["3", "3", undefined]);
  });

  test("is noticed by an isolate that has outlived the first", async () => {
    const { halo, optionsOf, run, answersFromHalo } = await worldOf({ a: "1" });
    const options = optionsOf("halo");
    await run(BACKFILL);
    expect(await answersFromHalo(haloKV(halo, options))).toBe(true);
    await run(RECONCILE);
    await haloKV(halo, { ...options, read: "kv" }).get("a");
    expect(await answersFromHalo(haloKV(halo, options))).toBe(false);
  });
});

describe("the record and the markers stay", () => {
  test("after a reconciliation while Halo answers the reads", async () => {
    const { run, answersFromHalo } = await worldOf({ a: "1" });
    await run(BACKFILL);
    expect([await run(RECONCILE, "halo"), await answersFromHalo()]).toEqual([{ equal: 1 }, true]);
  });

  test.each(["before Halo POST /v1/batch", "before Halo DELETE /v1/kv/kv/halo/a"])(
    "if a late isolate writes after the comparison, %s",
    async (point) => {
      const { kv, readsHalo, hooks, idle, step, run, answersFromHalo } = await worldOf();
      await readsHalo.put("a", "1");
      await idle();
      while ((await step(RECONCILE)).pass !== "confirm") pass(120);
      kv.isDown = true;
      hooks.once(point, () => readsHalo.put("a", "2").then(idle));
      expect([await run(RECONCILE), await answersFromHalo()]).toMatchObject([{ failed: 1, examples: ["a"] }, true]);
      kv.isDown = false;
      expect([await run(RECONCILE), kv.text("a")]).toEqual([{ exported: 1, equal: 1 }, "2"]);
    },
  );
});

// The conditional writes of the KV interface. In each test, another write arrives between a read and the write that
// depends on it.

import { describe, expect, test } from "vitest";
import { INLINE_BYTES_MAX } from "../../../client/kv/store.ts";
import { createWorld, pass } from "./world.ts";

type World = Awaited<ReturnType<typeof createWorld>>;

const PHASES = ["readsKV", "readsHalo"] as const;

/** Writes the key `a`. Null deletes it. */
function write(binding: World["readsKV"], value: string | null): Promise<void> {
  return value === null ? binding.delete("a") : binding.put("a", value);
}

describe.each(PHASES)("the repair of a missed write, beside an isolate that %s", (phase) => {
  test.for([
    { inHalo: "old", missed: "missed", newest: "newest", point: "after KV get a" },
    { inHalo: "old", missed: null, newest: "newest", point: "before Halo DELETE /v1/kv/a" },
    { inHalo: null, missed: "missed", newest: null, point: "after KV get a" },
  ])("race: of $missed over $inHalo keeps a write of $newest that arrives $point", async (race) => {
    const world = await createWorld(race.inHalo === null ? {} : { a: race.inHalo });
    const { kv, readsKV, onlyHalo, faults, hooks, idle, run, runUntil } = world;
    await run({ name: "backfill" });
    faults.unavailable();
    await write(readsKV, race.missed);
    await idle();
    faults.clear();
    await runUntil("repair", { name: "repair" });
    // A later read of KV does not show the newest write either.
    kv.freezeReads();
    hooks.once(race.point, () => write(world[phase], race.newest).then(idle));
    await run({ name: "repair" });
    expect([kv.text("a") ?? null, await onlyHalo.get("a")]).toEqual([race.newest, race.newest]);
  });
});

test("race: the repair of a key that old code has created keeps a delete that arrives before its fill lease", async () => {
  const { kv, readsKV, onlyHalo, hooks, run, runUntil } = await createWorld();
  const job = { name: "backfill", repair: true } as const;
  await readsKV.delete("a");
  pass(1);
  await kv.put("a", "of old code");
  await runUntil("compare", job);
  kv.freezeReads();
  hooks.once("before Halo GET /v1/kv/a", () => readsKV.delete("a"));
  await run(job);
  expect(await onlyHalo.get("a")).toBeNull();
});

test.for(["no marker", "a marker"])(
  "race: a write of a key with %s does not replace a later write that has overtaken it after KV",
  async (state) => {
    const { kv, readsKV, onlyHalo, hooks, idle } = await createWorld();
    if (state === "a marker") await readsKV.put("a", "old");
    pass(1);
    hooks.once("after KV put a", () => {
      pass(1);
      return readsKV.put("a", "later");
    });
    await readsKV.put("a", "earlier");
    await idle();
    expect([kv.text("a"), await onlyHalo.get("a")]).toEqual(["later", "later"]);
  },
);

test("race: compareAndSet of a value that is streamed fails after another write", async () => {
  const { onlyHalo } = await createWorld();
  await onlyHalo.put("a", "old");
  const { version } = await onlyHalo.getWithVersion("a");
  await onlyHalo.put("a", "newer");
  expect(await onlyHalo.compareAndSet("a", version, new Uint8Array(INLINE_BYTES_MAX + 1))).toBe(false);
});

// Workers KV may return an empty page before the last one. Every listing of a migration must go on behind it.

import { expect, onTestFinished, test, vi } from "vitest";
import { kvMigrationStatus } from "../../../client/kv/index.ts";
import { createWorld, pass } from "./world.ts";

async function backfilled() {
  const logged = vi.spyOn(console, "error").mockImplementation(() => undefined);
  onTestFinished(() => logged.mockRestore());
  const world = await createWorld({ a: "old" });
  world.kv.hasEmptyPages = true;
  return {
    ...world,
    counts: await world.run({ name: "backfill" }),
    /** Writes during an outage of Halo, so that the record of the write is in KV. */
    async miss(value: string): Promise<void> {
      world.faults.unavailable();
      await world.readsKV.put("a", value);
      await world.idle();
      world.faults.clear();
      pass(3_600);
    },
  };
}

test("a backfill copies and compares the keys behind an empty page", async () => {
  const { counts, onlyHalo } = await backfilled();
  expect([counts, await onlyHalo.get("a")]).toEqual([{ copied: 1, equal: 1 }, "old"]);
});

test("the application gets an empty page of KV with its cursor", async () => {
  const { readsKV } = await backfilled();
  const first = await readsKV.list();
  expect(first).toMatchObject({ keys: [], list_complete: false });
  const second = await readsKV.list({ cursor: first.list_complete ? null : first.cursor });
  expect(second).toMatchObject({ keys: [{ name: "a" }], list_complete: true });
});

test("the record of a missed write behind an empty page keeps the reads on KV", async () => {
  const { halo, optionsOf, readsHalo, miss } = await backfilled();
  await miss("new");
  expect(await kvMigrationStatus(halo, optionsOf("halo"))).toMatchObject({ hasMissedWrites: true });
  expect(await readsHalo.get("a")).toBe("new");
});

test("a repair finds the record and the key behind empty pages", async () => {
  const { onlyHalo, miss, run } = await backfilled();
  await miss("new");
  expect([await run({ name: "repair" }), await onlyHalo.get("a")]).toEqual([{ repaired: 1 }, "new"]);
});

test("the read of a key whose write KV has refused finds the record of a later write behind an empty page", async () => {
  const { kv, readsHalo, idle, miss } = await backfilled();
  kv.isDown = true;
  await readsHalo.put("a", "only in Halo");
  await idle();
  kv.isDown = false;
  pass(3_600);
  await miss("newest");
  expect(await readsHalo.get("a")).toBe("newest");
});

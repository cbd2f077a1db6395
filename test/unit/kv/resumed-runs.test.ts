// A backfill saves its runs with and without `repair` apart. Neither may resume with what the other has outdated.

import { expect, test } from "vitest";
import { kvMigrationStatus } from "../../../client/kv/index.ts";
import { createWorld, pass } from "./world.ts";

const BACKFILL = { name: "backfill" } as const;
const REPAIR = { name: "backfill", repair: true } as const;

test("a repair does not resume behind a key that a later backfill has found different", async () => {
  const world = await createWorld({ role: "admin" });
  await world.runUntil("compare-halo", REPAIR);
  await world.kv.put("role", "banned");
  pass(3_600);
  await world.run(BACKFILL);
  await world.run(REPAIR);
  expect(await world.readsHalo.get("role")).toBe("banned");
});

test("a backfill does not resume with a difference that a repair has removed", async () => {
  const world = await createWorld({ role: "admin" });
  await world.run(BACKFILL);
  await world.kv.put("role", "banned");
  pass(3_600);
  await world.runUntil("compare-halo", BACKFILL);
  await world.run(REPAIR);
  await world.run(BACKFILL);
  expect((await kvMigrationStatus(world.halo, world.optionsOf("kv"))).isBackfilled).toBe(true);
});

test("a run that resumes without a wait keeps its longer one", async () => {
  const world = await createWorld({ a: "1" });
  await world.runUntil("compare", { ...REPAIR, waitMs: 600_000 });
  await world.readsKV.put("a", "2");
  await world.idle();
  pass(2);
  // Stands for a cache of KV that still has the old value.
  await world.kv.put("a", "1");
  pass(200);
  await world.run(REPAIR);
  expect(await world.onlyHalo.get("a")).toBe("2");
});

test("the job `repair` resumes with a longer wait, and applies it to each missed write", async () => {
  const world = await createWorld({ a: "1" });
  await world.run(BACKFILL);
  world.faults.unavailable({ key: "a", times: 1 });
  await world.readsKV.put("a", "2");
  await world.idle();
  await world.runUntil("repair", { name: "repair" });
  pass(10);
  expect(await world.step({ name: "repair", waitMs: 600_000 })).toMatchObject({
    pass: "repair-kv",
    counts: { repaired: 0, skipped: 1 },
  });
});

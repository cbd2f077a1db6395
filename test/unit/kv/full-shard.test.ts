// Deletes free a full shard, so they have to work although it has no space for a marker or a record.

import { beforeEach, expect, test, vi } from "vitest";
import { haloKV, kvMigrationStatus } from "../../../client/kv/index.ts";
import { createWorld } from "./world.ts";

beforeEach(() => {
  const logged = vi.spyOn(console, "error").mockImplementation(() => undefined);
  return () => logged.mockRestore();
});

async function fullWorld() {
  const world = await createWorld({ a: "signed in" });
  await world.run({ name: "backfill" });
  world.shard.isFull = true;
  return world;
}

test.each([
  ["readsKV", "delete"],
  ["readsHalo", "delete"],
  ["readsHalo", "getAndDelete"],
] as const)("%s.%s removes the key from both stores", async (phase, method) => {
  const world = await fullWorld();
  await world[phase][method]("a");
  await world.idle();
  expect([await world.onlyHalo.get("a"), world.kv.text("a")]).toEqual([null, undefined]);
});

test("a put is still refused before it changes either store", async () => {
  const { kv, readsHalo, idle } = await fullWorld();
  await expect(readsHalo.put("a", "new")).rejects.toThrow("KV PUT failed: 507");
  await idle();
  expect(kv.text("a")).toBe("signed in");
});

test("a put is refused if only the shard of its marker is full, because nothing would show that KV lacks it", async () => {
  const { shard, hooks, readsHalo, onlyHalo } = await fullWorld();
  hooks.once("after Halo PUT /v1/kv/kv/halo/a", () => (shard.isFull = false));
  await expect(readsHalo.put("a", "new")).rejects.toThrow("KV PUT failed: 507");
  expect(await onlyHalo.get("a")).toBe("signed in");
});

test("a delete stores its marker in the space that it has freed, so KV may refuse it", async () => {
  const { halo, kv, shard, hooks, readsHalo, optionsOf, idle } = await fullWorld();
  kv.isDown = true;
  hooks.once("after Halo DELETE /v1/kv/a", () => (shard.isFull = false));
  await readsHalo.delete("a");
  await idle();
  expect(await kvMigrationStatus(halo, optionsOf("halo"))).toMatchObject({ hasUnconfirmedWrites: true });
});

test("a delete that has no marker and that KV refuses is not acknowledged, because the key could return", async () => {
  const { kv, readsHalo, onlyHalo } = await fullWorld();
  kv.isDown = true;
  await expect(readsHalo.delete("a")).rejects.toThrow("KV DELETE failed: 503");
  expect(await onlyHalo.get("a")).toBeNull();
});

test("an application that goes back to an empty KV can delete before the backfill record fits", async () => {
  const { halo, shard, onlyHalo, optionsOf } = await createWorld();
  await onlyHalo.put("a", "1");
  shard.isFull = true;
  await haloKV(halo, optionsOf("halo")).delete("a");
  expect(await onlyHalo.get("a")).toBeNull();
});

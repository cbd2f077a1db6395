// Which hits renew their own key, because a newer list does not vouch for it, and how many calls that takes.

import { beforeEach, expect, test } from "vitest";
import { KEY_RENEWALS_MAX } from "../../../../worker/near-cache/renewals.ts";
import type { ShardClient } from "../../../../worker/shards/operations.ts";
import { EVENTUAL, MINUTE, NearWorld, SECOND, target } from "./near-world.ts";

let world: NearWorld;
beforeEach(() => {
  world = new NearWorld();
  world.replyMs = 5;
});

/** With the bound MINUTE, an entry of this age is due. */
const DUE_MS = 35_000;
const takeKeys = () => world.calls.splice(0).map(({ key }) => key);
const fill = (key: string) =>
  world.clock.until(world.near.fill({ ...target(key), ...MINUTE, leaseMs: 1, waitMs: 0, isEarly: false, holder: "h" }));

/** Changes keys that the isolates have read, and gives those a newer list when the entries are due. */
async function passOver(keys: readonly string[], isolates: readonly ShardClient[] = [world.near]): Promise<void> {
  for (const key of keys) world.put(key, "old");
  for (const near of isolates) for (const key of ["steady", ...keys]) await world.read(key, {}, near);
  for (const key of keys) world.put(key, "new");
  await world.clock.pass(DUE_MS);
  for (const near of isolates) {
    await world.read("steady", {}, near);
    await world.clock.pass(100);
  }
  takeKeys();
}

test.each([SECOND, EVENTUAL])("at $level, keys that change all the time stay local, for a few calls", async (level) => {
  const keys = ["steady", "a", "b", "c"];
  for (const key of keys) await world.read(key, level);
  takeKeys();
  for (let at = 0; at < 150; at++) {
    for (const key of keys.slice(1)) world.put(key, `${at}`);
    await world.clock.pass(20);
    for (const key of keys) expect(await world.read(key, level)).toMatch(/from isolate$/);
  }
  // In three seconds, an entry is due five times.
  for (const calls of Map.groupBy(takeKeys(), (key) => key).values()) expect(calls.length).toBeLessThanOrEqual(5);
});

test("an entry that is not due starts no renewal, and neither does time alone", async () => {
  await world.read("a");
  world.put("a", "new");
  await world.clock.pass(1_000);
  await world.read("other");
  takeKeys();
  expect(await world.read("a")).toBe("undefined from isolate");
  await world.clock.pass(10 * DUE_MS);
  expect(takeKeys()).toEqual([]);
});

test("unchanged entries that are due together take one call", async () => {
  const keys = ["a", "b", "c"];
  for (const key of keys) await world.read(key);
  await world.clock.pass(DUE_MS);
  takeKeys();
  await Promise.all(keys.map((key) => world.near.read({ ...target(key), ...MINUTE })));
  await world.clock.pass(100);
  for (const key of keys) await world.read(key);
  await world.clock.pass(100);
  expect(takeKeys()).toEqual(["a"]);
});

test("one isolate renews a key at a replica, and the others get it from the data centre", async () => {
  const isolates = [world.near, world.isolate(), world.isolate()];
  await passOver(["a"], isolates);
  for (const near of isolates) {
    expect(await world.read("a", {}, near)).toBe("old from isolate");
    await world.clock.pass(100);
    expect(await world.read("a", {}, near)).toBe("new from isolate");
  }
  expect(takeKeys()).toEqual(["a"]);
});

test("the entries that fills have brought are renewed once, and then by the list", async () => {
  const keys = ["a", "b", "c"];
  for (const key of keys) {
    await fill(key);
    world.put(key, "loaded");
    await fill(key);
  }
  takeKeys();
  for (let at = 0; at < 16; at++) {
    await world.clock.pass(5_000);
    for (const key of keys) {
      expect(await fill(key)).toMatchObject({ hit: { tier: "isolate" } });
      await world.clock.pass(10);
    }
  }
  expect(takeKeys()).toEqual([...keys, "a"]);
});

test("race: a renewal that hangs is repeated only after its pause", async () => {
  await passOver(["a"]);
  world.replyMs = 10 * DUE_MS;
  for (const [ms, keys] of [
    [0, ["a"]],
    [16_000, []],
    [1_500, ["a"]],
  ] as const) {
    await world.clock.pass(ms);
    await world.read("a");
    await world.clock.pass(0);
    expect(takeKeys()).toEqual(keys);
  }
});

test("race: a key is not renewed again while its shard's renewal reads it", async () => {
  await world.read("a");
  world.put("a", "new");
  await world.clock.pass(DUE_MS);
  await world.read("other", {}, world.isolate());
  takeKeys();
  world.replyMs = 1_000;
  for (let at = 0; at < 3; at++) await world.read("a").then(() => world.clock.pass(100));
  expect(takeKeys()).toEqual(["a"]);
});

test("a large batch renews only a few of its keys singly", async () => {
  const keys = Array.from({ length: 3 * KEY_RENEWALS_MAX }, (_, at) => `key ${at}`);
  await passOver(keys);
  const gets = keys.map((key) => ({ kind: "get", ...target(key) }) as const);
  for (let at = 0; at < 3; at++) await world.near.batch(gets, MINUTE).then(() => world.clock.pass(100));
  expect(takeKeys()).toEqual(keys.slice(0, KEY_RENEWALS_MAX));
});

test("renewals that have ended make space in a full table, so that other keys are renewed again", async () => {
  const many = Array.from({ length: KEY_RENEWALS_MAX }, (_, at) => `key ${at}`);
  for (const keys of [many, ["a"]]) {
    await passOver(keys);
    for (const key of keys) expect(await world.read(key)).toBe("old from isolate");
    await world.clock.pass(100);
    expect(takeKeys()).toEqual(keys);
    await world.clock.pass(10 * DUE_MS);
  }
});

test("a stale value is not renewed singly", async () => {
  world.put("a", "stale", { extras: { staleMs: world.clock.nowMs, staleWhileRevalidateMs: 10 * DUE_MS } });
  await world.read("a");
  world.put("a", "new");
  await passOver([]);
  expect(await world.read("a")).toBe("stale from isolate");
  await world.clock.pass(100);
  expect(takeKeys()).toEqual([]);
});

test("an entry of the data centre that could not serve the read renews nothing", async () => {
  const lenient = { maxStaleMs: 5_000 };
  await world.read("a", lenient);
  world.put("a", "ended", { expiresMs: world.clock.nowMs });
  await passOver([]);
  await world.read("a", { boundMs: 1_000 }, world.isolate());
  takeKeys();
  expect(await world.read("a", lenient)).toBe("undefined from isolate");
  await world.clock.pass(100);
  expect(takeKeys()).toEqual(["a"]);
});

test("race: a reply that arrives during the lookup in the data centre ends the renewal", async () => {
  const get = () => new Promise<undefined>((resolve) => world.clock.after(20, () => resolve(undefined)));
  const near = world.isolate({ shared: { keysMax: 2, get, put() {} } });
  await passOver(["a"], [near]);
  expect([await world.read("a", {}, near), await world.read("a", { boundMs: 0 }, near)]).toEqual([
    "old from isolate",
    "new from leader",
  ]);
  await world.clock.pass(100);
  expect(takeKeys()).toEqual(["a"]);
});

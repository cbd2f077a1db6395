// A value that a plain read does not return is absent for every other call too.

import { describe, expect, test } from "vitest";
import { op, text } from "../../../client/index.ts";
import { createTestHalo } from "../../../testing/index.ts";

const LIFETIME = { ttlMs: 60_000, staleWhileRevalidateMs: 60_000, staleIfErrorMs: 86_400_000 };
type Client = ReturnType<typeof createTestHalo>;

describe.for(["expiry", "a soft purge"])("a value that is kept only for errors after %s", (cause) => {
  async function hidden() {
    const halo = createTestHalo();
    const { version } = await halo.set("k", 7, { ...LIFETIME, sourceVersion: 5, tags: ["t"] });
    if (cause !== "expiry") await halo.purge({ tags: ["t"], soft: true });
    halo.clock.advance(cause === "expiry" ? 120_000 : 60_000);
    return { halo, version };
  }
  const slug = (error: { slug: string }) => error.slug;
  const compare = [{ key: "k", ifAbsent: true }];

  test.for<[string, (halo: Client) => Promise<unknown>, unknown]>([
    ["getAndDelete", (halo) => halo.getAndDelete("k"), undefined],
    ["getAndSet", (halo) => halo.getAndSet("k", 1), undefined],
    ["touch", (halo) => halo.touch("k", { persist: true }), undefined],
    ["increment", (halo) => halo.batch([op.increment("k")]), [1]],
    ["append", (halo) => halo.append("k", "a").then(() => halo.get("k", text)), "a"],
    ["compareAndSet", async (halo) => (await halo.compareAndSet("k", undefined, 1)).stored, true],
    ["ifExists", (halo) => halo.set("k", 1, { ifExists: true }).catch(slug), "precondition-failed"],
    ["ifValue", (halo) => halo.set("k", 1, { ifValue: "7" }).catch(slug), "precondition-failed"],
    ["a listing", async (halo) => [await halo.count(), (await halo.scanPage()).items], [0, []]],
    ["a further soft purge", (halo) => halo.purge({ tags: ["t"], soft: true }).then(() => halo.get("k")), undefined],
    [
      "a read-only transaction",
      (halo) => halo.transaction({ compare, onSuccess: [op.get("k")] }),
      { succeeded: true, results: [undefined] },
    ],
    [
      "a transaction",
      (halo) => halo.transaction({ compare, onSuccess: [op.get("k"), op.delete("k")] }),
      { succeeded: true, results: [undefined, false] },
    ],
  ])("is absent for %s", async ([, call, expected]) => {
    expect(await call((await hidden()).halo)).toEqual(expected);
  });

  test("keeps its versions, and a delete removes it", async () => {
    const { halo, version } = await hidden();
    await expect(halo.set("k", 1, { sourceVersion: 4 })).rejects.toMatchObject({ sourceVersion: 5 });
    expect(await halo.delete("k", { ifVersion: version })).toBe(false);
    expect(await halo.get("k", { maxStaleMs: "any" })).toBeUndefined();
  });
});

test.for<[string, (halo: Client) => unknown]>([
  ["a delete", (halo) => halo.delete("k")],
  ["a purge of the key", (halo) => halo.purge({ keys: ["k"] })],
  ["a purge of a tag", (halo) => halo.purge({ tags: ["t"] })],
  ["an expiry", (halo) => halo.clock.advance(60_000)],
])("%s forgets the source version, so a late write succeeds", async ([, remove]) => {
  const halo = createTestHalo();
  await halo.set("k", "new", { ttlMs: 60_000, sourceVersion: 5, tags: ["t"] });
  await expect(halo.set("k", "old", { sourceVersion: 4 })).rejects.toMatchObject({ sourceVersion: 5 });
  await remove(halo);
  await halo.set("k", "old", { sourceVersion: 4 });
  expect(await halo.get("k")).toBe("old");
});

test("a batch reports a lifetime without its stale windows", async () => {
  const halo = createTestHalo();
  await halo.set("k", 1, LIFETIME);
  expect(await halo.getEntries(["k"])).toMatchObject([{ lifetimeMs: 60_000 }]);
});

test.for(["expiry", "a soft purge"])("race: a transaction does not write back a value after %s", async (cause) => {
  const halo = createTestHalo();
  await halo.set("k", 7, { ttlMs: 1_000, staleIfErrorMs: 60_000 });
  await halo.transaction(async (tx) => {
    const found = await tx.get<number>("k");
    if (cause === "expiry") halo.clock.advance(1_000);
    else await halo.purge({ keys: ["k"], soft: true });
    tx.set("k", (found ?? 0) + 1);
  });
  expect(await halo.get("k")).toBe(1);
});

test("the client's stale windows apply to a lifetime that only the loader sets", async () => {
  const halo = createTestHalo({ staleIfErrorMs: 60_000 });
  await halo.getOrSet("k", ({ setOptions }) => {
    setOptions({ ttlMs: 1_000 });
    return 7;
  });
  halo.clock.advance(1_000);
  expect(await halo.get("k", { maxStaleMs: "any" })).toBe(7);
});

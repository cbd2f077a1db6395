// Calls of the KV interface that send several dependent requests. In each test, another client writes between two of
// them, or one fails. conditions.test.ts and interleavings.test.ts cover the writes of a migration.

import { describe, expect, test } from "vitest";
import { Halo } from "../../../client/index.ts";
import { haloKV, kvMigrationStatus } from "../../../client/kv/index.ts";
import { INLINE_BYTES_MAX, KVStore } from "../../../client/kv/store.ts";
import { readStreamEntry } from "../../../client/kv/value-stream.ts";
import { type HaloRequest, readBytes } from "../../../client/wire/transport.ts";
import { MemoryBudget } from "../../../common/memory-budget.ts";
import { twoClients } from "../client/two-clients.ts";
import { createWorld, now } from "./world.ts";

/** This value does not fit into a batch. */
const LARGE = "x".repeat(INLINE_BYTES_MAX + 1);

function twoBindings() {
  const { halo, other, script } = twoClients();
  return { kv: haloKV(halo), store: new KVStore(halo), other: haloKV(other), script };
}

describe("getAndDelete", () => {
  test("race: returns the value that it has deleted, if a write follows its read", async () => {
    const { kv, other, script } = twoBindings();
    await other.put("a", "old");
    script.before("DELETE", () => other.put("a", "new"));
    expect([await kv.getAndDelete("a"), await other.get("a")]).toEqual(["new", null]);
  });

  test("returns no value if its delete fails", async () => {
    const { kv, other, script } = twoBindings();
    await other.put("a", "once");
    script.refuse("DELETE");
    await expect(kv.getAndDelete("a")).rejects.toThrow("KV DELETE failed: 503");
    expect(await other.get("a")).toBe("once");
  });
});

describe("a bulk read of a large value", () => {
  test("race: returns the value with its own metadata, if a write follows the batch", async () => {
    const { kv, other, script } = twoBindings();
    await other.put("a", LARGE, { metadata: "old" });
    script.before("GET /v1/kv/a", () => other.put("a", "new", { metadata: "new" }));
    expect((await kv.getWithMetadata(["a"])).get("a")).toMatchObject({ value: "new", metadata: "new" });
  });

  test("rejects if the separate read fails, instead of reporting a miss", async () => {
    const { kv, other, script } = twoBindings();
    await other.put("a", LARGE);
    script.refuse("GET /v1/kv/a");
    await expect(kv.get(["a"])).rejects.toThrow("KV GET_BULK failed: 503");
  });
});

describe("the read of a large entry for a migration", () => {
  test("race: does not combine a new value with the expiry of the old one", async () => {
    const { store, other, script } = twoBindings();
    await other.put("a", LARGE, { expiration: now() + 600 });
    script.before("GET /v1/kv/a", () => other.put("a", `${LARGE}!`));
    const entry = await store.readEntry("a");
    expect([entry?.value.length, entry?.expiration]).toEqual([LARGE.length + 1, undefined]);
  });

  test("race: does not take the size of the next key, if a delete follows the batch", async () => {
    const { store, other, script } = twoBindings();
    for (const key of ["a", "ab"]) await other.put(key, LARGE);
    script.before("GET /v1/scan", () => other.delete("a"));
    expect(await store.readEntry("a", INLINE_BYTES_MAX)).toBeUndefined();
  });

  test.for(["GET /v1/scan", "GET /v1/kv/a"])(
    "rejects if %s fails, because a mirror would delete a missing key in KV",
    async (request) => {
      const { store, other, script } = twoBindings();
      await other.put("a", LARGE);
      script.refuse(request);
      await expect(store.readEntry("a")).rejects.toMatchObject({ slug: "unavailable" });
    },
  );
});

test("a listing rejects if its second request fails, instead of calling its page the last", async () => {
  const { other } = twoClients();
  for (const key of ["a", "b"]) await haloKV(other).put(key, "1");
  // The first page of the scan is short, as it is after many removed keys.
  const request = async (sent: HaloRequest) => {
    if (sent.path.includes("cursor=")) throw new Error("the connection is lost");
    return await other.binding.request({ ...sent, path: sent.path.replace("limit=1000", "limit=1") });
  };
  const halo = new Halo({ binding: { request }, retry: { attemptsMax: 1 } });
  await expect(haloKV(halo).list()).rejects.toThrow("KV GET failed: 503");
});

test("race: a listing continues after its cursor, although that key has been deleted", async () => {
  const { kv, other } = twoBindings();
  for (const key of ["a", "b", "c"]) await other.put(key, "1");
  const first = await kv.list({ limit: 1 });
  await other.delete("a");
  const { keys } = await kv.list({ cursor: first.list_complete ? null : first.cursor });
  expect(keys.map(({ name }) => name)).toEqual(["b", "c"]);
});

test("a stream of ranges fails with 503 if a later range fails, instead of ending early", async () => {
  const { store, other, script } = twoBindings();
  await other.put("a", LARGE);
  const entry = await readStreamEntry(store, "a", {}, new MemoryBudget(() => 0, 0));
  script.allow("GET /v1/kv/a").refuse("GET /v1/kv/a");
  await expect(readBytes(entry?.value ?? null)).rejects.toThrow("KV GET failed: 503");
});

test("a backfill that cannot record its success rejects, and its next step records it without starting again", async () => {
  const { hooks, step, runUntil, optionsOf, halo } = await createWorld({ a: "1" });
  const job = { name: "backfill" } as const;
  await runUntil("compare-halo", job);
  hooks.once("before Halo PUT /v1/kv/kv%3Abackfilled", () => Promise.reject(new Error("lost")));
  await expect(step(job)).rejects.toThrow("lost");
  expect(await step(job)).toMatchObject({ pass: "done" });
  expect(await kvMigrationStatus(halo, optionsOf("kv"))).toMatchObject({ isBackfilled: true });
});

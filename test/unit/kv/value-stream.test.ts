// Streams of large values. test/cluster/kv-replacement.test.ts checks their length, and slow readers at a real edge.

import { expect, test } from "vitest";
import { Halo } from "../../../client/index.ts";
import { KVStore } from "../../../client/kv/store.ts";
import { readStreamEntry } from "../../../client/kv/value-stream.ts";
import { type Bytes, type HaloRequest, readBytes } from "../../../client/wire/transport.ts";
import { isolateBudget, MemoryBudget } from "../../../common/memory-budget.ts";
import { createTestHalo } from "../../../testing/test-halo.ts";

const SIZE = 2_500_000;
const VALUE = Uint8Array.from({ length: SIZE }, (_, at) => at % 251);

/** The budget has room for one value. `cuts`: how many of the next replies end with an error. */
async function setUp() {
  const { binding } = createTestHalo();
  const state = { nowMs: 0, cuts: 0 };
  const request = async (sent: HaloRequest) => {
    const reply = await binding.request(sent);
    if (state.cuts-- <= 0) return reply;
    await readBytes(reply.body);
    return { ...reply, body: new ReadableStream({ pull: (controller) => controller.error(new Error("replaced")) }) };
  };
  const store = new KVStore(new Halo({ binding: { request } }));
  const budget = new MemoryBudget(() => state.nowMs, 2 * SIZE);
  const put = (value: Bytes) => store.write({ key: "a", value, expiry: {}, metadata: undefined });
  const open = async () => (await readStreamEntry(store, "a", {}, budget))?.value ?? null;
  await put(VALUE);
  return { state, store, budget, put, open };
}

const isWhole = async (stream: Parameters<typeof readBytes>[0]) => Buffer.from(VALUE).equals(await readBytes(stream));

test("a value that was read ahead outlives its key, and frees its memory when it is read or cancelled", async () => {
  const { store, budget, open } = await setUp();
  await (await open())?.cancel();
  const stream = await open();
  expect(budget.bytes).toBe(SIZE);
  await store.delete("a");
  expect([await isWhole(stream), budget.bytes]).toEqual([true, 0]);
});

test("values that were read ahead count towards the budget that the edge of the isolate has too", async () => {
  const { store } = await setUp();
  const entry = await readStreamEntry(store, "a", {});
  // Other test files share the budget, and may have left bytes in it.
  const whileOpen = isolateBudget.bytes;
  await entry?.value.cancel();
  expect(whileOpen - isolateBudget.bytes).toBe(SIZE);
});

test("beyond the budget, a stream reads ranges, and so does one that has lost its memory while idle", async () => {
  const { state, budget, open } = await setUp();
  const [idle, beyond] = [await open(), await open()];
  state.nowMs += 60_000;
  const later = await open();
  expect(budget.bytes).toBe(SIZE);
  expect([await isWhole(idle), await isWhole(beyond), await isWhole(later), budget.bytes]).toEqual([
    true,
    true,
    true,
    0,
  ]);
});

test.each([SIZE, 1])("a stream of ranges fails instead of mixing in a new value of %i bytes", async (size) => {
  const { put, open } = await setUp();
  await open();
  const reader = (await open())?.getReader();
  await reader?.read();
  await put(new Uint8Array(size));
  await expect(reader?.read()).rejects.toThrow("KV GET failed: 409");
});

test("race: a write cuts the reply between two parts, and the read starts again", async () => {
  const { state, budget, open } = await setUp();
  state.cuts = 2;
  expect([await isWhole(await open()), budget.bytes]).toEqual([true, 0]);
  state.cuts = Number.POSITIVE_INFINITY;
  await expect(open()).rejects.toThrow("KV GET failed: 503");
});

// The adapters' writes of many values: one batch, in which each value has the effect and the result of a single write.

import { Keyv } from "keyv";
import { Keyv as Keyv6 } from "keyv-6";
import { afterEach, describe, expect, test, vi } from "vitest";
import { KeyvHalo } from "../../../client/adapters/keyv.ts";
import unstorage from "../../../client/adapters/unstorage.ts";
import { type ClientOptions, type Halo, HaloFullError } from "../../../client/index.ts";
import { CACHE_VALUE_BYTES_MAX, VALUE_BYTES_MAX } from "../../../common/keys/limits.ts";
import { pass, timed } from "../../support/fake-time.ts";
import { clientOf } from "../client/connect.ts";
import { TestEdge } from "../client/test-edge.ts";

afterEach(() => void vi.useRealTimers());

const BATCH = "POST /v1/batch";
const FULL = { status: 507, problem: "storage-full" };
const DOWN = { status: 503, problem: "unavailable" };
const UNKNOWN = { status: 504, problem: "unknown-outcome" };
const FORBIDDEN = { status: 403, problem: "forbidden" };
const THROWS = { onUnavailable: "throw" } as const;
const KEYS = ["a", "b", "c"];
const always = <T>(failure: T) => Array.from({ length: 100 }, () => failure);
const entriesOf = (value: string, keys = KEYS) => keys.map((key) => ({ key, value }));

/** All of KEYS have the value "old". */
async function setUp(options: ClientOptions = {}) {
  const edge = new TestEdge();
  const onError = vi.fn();
  const halo = clientOf(edge, { onError, ...options });
  const keyv = new KeyvHalo(halo);
  await keyv.setMany(entriesOf("old"));
  edge.seen.length = 0;
  return { edge, halo, keyv, onError, stored: () => Promise.all(KEYS.map((key) => edge.text(key))) };
}

test("setMany, setItems and deleteMany of 1,000 values each take one request, and of no values none", async () => {
  const { edge, halo, keyv } = await setUp();
  const keys = Array.from({ length: 1_000 }, (_, at) => (at % 100 === 0 ? "long".repeat(300) : "k") + at);
  expect(await keyv.setMany([])).toEqual([]);
  expect(await keyv.setMany(entriesOf("1", keys))).toEqual(keys.map(() => true));
  await unstorage({ halo }).setItems(entriesOf("2", keys));
  expect(edge.requests).toEqual([BATCH, BATCH]);
  expect(await Promise.all([keyv.get(keys[0] as string), keyv.get("k1")])).toEqual(["2", "2"]);
  edge.seen.length = 0;
  expect(await keyv.deleteMany(keys)).toEqual(keys.map(() => true));
  expect([edge.requests, await edge.direct.count()]).toEqual([[BATCH], KEYS.length]);
});

describe.each([
  ["hasMany", (halo: Halo) => new KeyvHalo(halo).hasMany(KEYS), [true, false, true]],
  ["getMany", (halo: Halo) => new KeyvHalo(halo).getMany(KEYS), ["old", undefined, "old"]],
  [
    "getItems",
    (halo: Halo) => unstorage({ halo, cache: true }).getItems(entriesOf("")),
    KEYS.map((key) => ({ key, value: key === "b" ? null : "old" })),
  ],
])("%s while the shard of one key is down", (_, read, expected) => {
  const NOT_RETRIED = { ...DOWN, retryable: false };

  test("finds the other keys, as single reads do, and reports the outage", async () => {
    const { edge, halo, onError } = await setUp();
    edge.itemFailures.set("b", [NOT_RETRIED]);
    expect(await read(halo)).toEqual(expected);
    expect(onError.mock.calls).toEqual([[expect.objectContaining({ slug: "unavailable" })]]);
  });

  test("still rejects with the caller's own error", async () => {
    const { edge, halo } = await setUp();
    edge.itemFailures.set("a", [NOT_RETRIED]).set("b", [FORBIDDEN]);
    await expect(read(halo)).rejects.toMatchObject({ slug: "forbidden" });
  });

  test("rejects in a store, which may not call that key absent", async () => {
    const { edge, halo } = await setUp(THROWS);
    edge.itemFailures.set("b", [NOT_RETRIED]);
    await expect(read(halo)).rejects.toMatchObject({ slug: "unavailable" });
  });
});

test("getMany finds the other keys if the single read of a large value meets an outage", async () => {
  const { edge, keyv, onError } = await setUp();
  edge.itemFailures.set("b", [{ status: 413, problem: "value-too-large" }]);
  // The batch is answered, and the request after it fails.
  edge.failNext(undefined, { status: 503, slug: "unavailable" });
  expect([await keyv.getMany(KEYS), onError.mock.calls.length]).toEqual([["old", undefined, "old"], 1]);
});

describe.each([
  ["deleteMany", (halo: Halo) => new KeyvHalo(halo).deleteMany(KEYS), {}],
  ["a store's setMany", (halo: Halo) => new KeyvHalo(halo).setMany(entriesOf("new")), THROWS],
  ["a store's setItems", (halo: Halo) => unstorage({ halo }).setItems(entriesOf("new")), {}],
])("%s", (_, write, options) => {
  test.for([
    ["unknown-outcome", UNKNOWN, DOWN],
    ["unknown-outcome", DOWN, UNKNOWN],
    ["unknown-outcome", FULL, UNKNOWN],
    ["forbidden", UNKNOWN, FORBIDDEN],
    ["storage-full", FULL, DOWN],
  ] as const)("rejects with %s if two keys fail with %j and %j", async ([slug, first, second]) => {
    const { edge, halo } = await setUp({ ...options, deadlineMs: 1_000 });
    vi.useFakeTimers();
    edge.itemFailures.set("a", always(first)).set("b", always(second));
    expect((await timed<unknown>(write(halo))).result).toMatchObject({ slug });
  });
});

test("a cache reports the unknown outcome of one key instead of the refusal of another", async () => {
  const { edge, keyv, onError } = await setUp({ deadlineMs: 1_000 });
  vi.useFakeTimers();
  edge.itemFailures.set("a", [FULL]).set("b", always(UNKNOWN));
  expect((await timed(keyv.setMany(entriesOf("new")))).result).toEqual([false, false, true]);
  expect(onError.mock.calls).toEqual([[expect.objectContaining({ slug: "unknown-outcome" })]]);
});

test("a refusal in the batch does not hide the unknown outcome of a value that is sent by itself", async () => {
  const { edge, keyv } = await setUp({ ...THROWS, deadlineMs: 1_000 });
  vi.useFakeTimers();
  edge.itemFailures.set("a", [FULL]);
  // The batch is answered, and the replies after it are lost.
  edge.failNext(undefined, ...always("lost" as const));
  const written = keyv.setMany([...entriesOf("new", ["a"]), ...entriesOf("x".repeat(VALUE_BYTES_MAX + 1), ["b"])]);
  expect([(await timed(written)).result, edge.requests[0]]).toMatchObject([{ slug: "unknown-outcome" }, BATCH]);
});

test("only a value with more bytes than a batch takes is sent by itself, and it is evictable too", async () => {
  const { edge, keyv } = await setUp();
  const values = ["x".repeat(VALUE_BYTES_MAX), "é".repeat(VALUE_BYTES_MAX / 2 + 1), "x".repeat(VALUE_BYTES_MAX)];
  // The value of a hashed key begins with its name.
  const keys = ["a", "b", "long".repeat(300)];
  expect(await keyv.setMany(keys.map((key, at) => ({ key, value: values[at] as string })))).toEqual([true, true, true]);
  expect(edge.seen.map(({ method }) => method).sort()).toEqual(["POST", "PUT", "PUT"]);
  for (const [at, key] of keys.entries()) expect((await keyv.get(key)) === values[at]).toBe(true);
  expect((await edge.direct.scanPage()).items.map(({ evictable }) => evictable)).toEqual([true, true, true, true]);
});

test("a value without a lifetime of its own gets the client's", async () => {
  const { edge, keyv } = await setUp({ ttlMs: 90_000 });
  await keyv.setMany([
    { key: "a", value: "v", ttl: 30_000 },
    { key: "b", value: "v" },
    { key: "c", value: "v", ttl: -1 },
  ]);
  const heads = await Promise.all(KEYS.map((key) => edge.direct.head(key)));
  expect(heads.map((head) => head?.lifetimeMs)).toEqual([30_000, 90_000, undefined]);
});

test("a cache deletes the earlier value of a refused key only, and reports the refusal", async () => {
  const { edge, keyv, onError, stored } = await setUp();
  edge.itemFailures.set("b", [FULL]);
  expect(await keyv.setMany(entriesOf("new"))).toEqual([true, false, true]);
  expect(await stored()).toEqual(["new", undefined, "new"]);
  expect(onError.mock.calls).toEqual([[expect.any(HaloFullError)]]);
});

test("a cache deletes all earlier values in one request if the whole batch is refused", async () => {
  const { edge, keyv, stored } = await setUp();
  edge.failNext({ status: 507, slug: "storage-full" });
  expect(await keyv.setMany(entriesOf("new"))).toEqual([false, false, false]);
  expect(edge.requests).toEqual([BATCH, BATCH]);
  expect(await stored()).toEqual([undefined, undefined, undefined]);
});

test("a store keeps the earlier value of a refused key, and rejects with that key's error", async () => {
  const { edge, keyv, stored } = await setUp(THROWS);
  edge.itemFailures.set("b", [FULL]);
  await expect(keyv.setMany(entriesOf("new"))).rejects.toBeInstanceOf(HaloFullError);
  expect(await stored()).toEqual(["new", "old", "new"]);
});

test("a cache rejects with an error of its caller, even if an earlier key has found no space", async () => {
  const { edge, keyv, stored } = await setUp();
  edge.itemFailures.set("a", [FULL]).set("b", [FORBIDDEN]);
  await expect(keyv.setMany(entriesOf("new"))).rejects.toMatchObject({ slug: "forbidden" });
  expect(await stored()).toEqual([undefined, "old", "new"]);
});

test("race: a cache sends only the keys of a shard that is down again, so it does not undo a later delete", async () => {
  vi.useFakeTimers();
  const { edge, keyv, stored } = await setUp();
  edge.itemFailures.set("a", [FULL]).set("b", [DOWN, DOWN]);
  expect(await timed(keyv.setMany(entriesOf("new")))).toEqual({ result: [false, false, true], ms: 0 });
  await edge.direct.delete("c");
  await pass(10_000);
  const keysOf = ({ body }: { body: Uint8Array }) =>
    JSON.parse(new TextDecoder().decode(body)).operations.map(({ op, key }: Record<string, string>) => `${op} ${key}`);
  expect(edge.seen.map(keysOf).slice(0, 3)).toEqual([["set a", "set b", "set c"], ["delete a"], ["set b"]]);
  expect((await stored())[2]).toBeUndefined();
});

test("a cache stores the key of a shard that was down in the background", async () => {
  vi.useFakeTimers();
  const { edge, keyv, stored } = await setUp();
  edge.itemFailures.set("b", [DOWN]);
  expect((await timed(keyv.setMany(entriesOf("new")))).result).toEqual([true, false, true]);
  await pass(10_000);
  expect(await stored()).toEqual(["new", "new", "new"]);
});

test.for([
  ["stores the new value", [FULL, DOWN], "new"],
  ["deletes the earlier value", [FULL, DOWN, FULL], undefined],
] as const)("a cache %s in the background if a shard goes down after its refusal", async ([, failures, expected]) => {
  vi.useFakeTimers();
  const { edge, keyv, stored } = await setUp();
  edge.itemFailures.set("b", [...failures]);
  expect((await timed(keyv.setMany(entriesOf("new")))).result).toEqual([true, false, true]);
  await pass(10_000);
  expect(await stored()).toEqual(["new", expected, "new"]);
});

test.for([
  [["a", "absent"], [true, false], true],
  [["absent", "other"], [false, false], false],
] as const)("deleteMany of %j has a result for each key in Keyv 6, and one in Keyv 5", async ([keys, each, any]) => {
  const { halo } = await setUp();
  const [five, six] = [new Keyv({ store: new KeyvHalo(halo) }), new Keyv6({ store: new KeyvHalo(halo) })];
  for (const keyv of [five, six]) await keyv.set("a", 1);
  expect([await six.deleteMany([...keys]), await five.deleteMany([...keys])]).toEqual([each, any]);
});

describe.for(["in the batch", "by itself"])("setMany with a value that is too large, and is sent %s", (way) => {
  async function tooLarge(options?: ClientOptions) {
    const world = await setUp(options);
    if (way === "in the batch") world.edge.itemFailures.set("b", [{ status: 413, problem: "value-too-large" }]);
    const value = way === "by itself" ? "x".repeat(CACHE_VALUE_BYTES_MAX + 1) : "new";
    const entries = KEYS.map((key) => ({ key, value: key === "b" ? value : "new" }));
    return { ...world, entries, store: new KeyvHalo(world.halo) };
  }

  test("fails only that entry in Keyv 6, deletes its earlier value, and reports the error", async () => {
    const { store, entries, onError } = await tooLarge();
    const keyv = new Keyv6({ store });
    expect(await keyv.setMany(entries)).toEqual([true, false, true]);
    expect(await store.hasMany(KEYS)).toEqual([true, false, true]);
    expect(await keyv.getMany(["a", "c"])).toEqual(["new", "new"]);
    expect(onError.mock.calls).toEqual([[expect.objectContaining({ slug: "value-too-large" })]]);
  });

  test("rejects in Keyv 5", async () => {
    const { store, entries } = await tooLarge();
    const keyv = new Keyv({ store, namespace: "", useKeyPrefix: false, throwOnErrors: true });
    await expect(keyv.setMany(entries)).rejects.toMatchObject({ slug: "value-too-large" });
  });

  test("rejects if the client throws", async () => {
    const { store, entries } = await tooLarge(THROWS);
    await expect(new Keyv6({ store }).setMany(entries)).rejects.toMatchObject({ slug: "value-too-large" });
  });
});

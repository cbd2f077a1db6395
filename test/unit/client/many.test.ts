// Many keys: batches, scans, purges and transactions.

import { afterEach, beforeEach, describe, expect, expectTypeOf, test, vi } from "vitest";
import {
  bytes,
  type Counted,
  type Entry,
  type FoundEntry,
  HaloBatchError,
  HaloDecodeError,
  type ItemResult,
  json,
  type Operation,
  op,
  type ScanItem,
  text,
} from "../../../client/index.ts";
import { connect, URL_OF_TESTS, type User } from "./connect.ts";

beforeEach(() => {
  vi.useFakeTimers();
});
afterEach(() => {
  vi.useRealTimers();
});

describe("a batch", () => {
  test("gives each operation a plain result of its own type, and takes no miss for a failure", async () => {
    const { halo } = connect();
    await halo.set("read", "x", text);
    const results = await halo.batch([
      op.getEntry("read", text),
      op.incrementEntry("n", 2),
      op.delete("none"),
      op.touch("none", { persist: true }),
      op.get("none", text),
    ]);
    expectTypeOf(results).toEqualTypeOf<
      readonly [Entry<string> | undefined, Counted, boolean, number | undefined, string | undefined]
    >();
    expect(results).toMatchObject([
      { value: "x", version: 1 },
      { value: 2, created: true },
      false,
      undefined,
      undefined,
    ]);
    expect(await halo.batch([])).toEqual([]);
  });

  test.for<[string, Operation<unknown>]>([
    ["not-a-number", op.increment("word")],
    ["precondition-failed", op.set("word", "y", text, { ifAbsent: true })],
    ["value-too-large", op.set("word", "y".repeat(1_048_577), text)],
    ["undecodable", op.get("word")],
  ])("rejects if an operation fails with %s, and applies the others", async ([slug, failing]) => {
    const { halo } = connect();
    await halo.set("word", "x", text);
    const error: HaloBatchError = await halo.batch([failing, op.increment("n")]).catch((found) => found);
    expect(error).toBeInstanceOf(HaloBatchError);
    expectTypeOf(error.results).toEqualTypeOf<ItemResult<unknown>[]>();
    expect(error).toMatchObject({
      slug,
      results: [
        { ok: false, error: { slug } },
        { ok: true, value: 1 },
      ],
    });
    expect(await halo.getMany(["word", "n"], text)).toEqual(["x", "1"]);
  });

  test("returns a stored value that looks like a decoding error", async () => {
    const { halo } = connect();
    const error = { name: "HaloDecodeError", slug: "undecodable" };
    await halo.setMany(Object.entries({ a: error, b: { error } }));
    expect(await halo.batch([op.get("a"), op.get("b")])).toEqual([error, { error }]);
  });

  test("repeats only refused operations, and applies each once", async () => {
    const { halo, edge } = connect();
    edge.itemFailures.set("b", [
      { status: 503, problem: "unavailable" },
      { status: 503, problem: "unknown-outcome" },
    ]);
    const done = halo.batch([op.incrementEntry("a"), op.incrementEntry("b"), op.incrementEntry("c")]);
    await vi.runAllTimersAsync();
    expect((await done).map((result) => result.value)).toEqual([1, 1, 1]);
    const sent = edge.seen.map(({ body }) => JSON.parse(new TextDecoder().decode(body)).operations.length);
    expect(sent).toEqual([3, 1, 1]);
  });

  test("that was lost is repeated with the idempotency keys of its operations", async () => {
    const { halo, edge } = connect();
    edge.failNext("lost");
    const done = halo.batch([op.incrementEntry("a"), op.incrementEntry("b")]);
    await vi.runAllTimersAsync();
    await done;
    expect([await edge.text("a"), await edge.text("b")]).toEqual(["1", "1"]);
  });

  test("reads and writes thousands of keys in requests of at most a thousand, of any bytes", async () => {
    const { halo, edge } = connect();
    const keys = Array.from({ length: 2_500 }, (_, at) => `k${at}`);
    await halo.setMany(
      keys.map((key, at) => [key, Uint8Array.of(at, 0xff)] as const),
      bytes,
      { ttlMs: 60_000 },
    );
    expect(edge.seen).toHaveLength(3);
    const entries = await halo.getEntries([...keys, "none"], bytes);
    expect(entries).toHaveLength(2_501);
    expect(entries[2_499]?.value).toEqual(Uint8Array.of(2_499, 0xff));
    expect(entries[2_500]).toBeUndefined();
    expect(await halo.getEntries([], text)).toEqual([]);
  });

  test("rejects with all results if some operations failed", async () => {
    const { halo, edge } = connect();
    edge.itemFailures.set("b", Array(9).fill({ status: 503, problem: "unavailable" }));
    const done = halo.getEntries(["a", "b"], text).catch((found) => found);
    await vi.runAllTimersAsync();
    const error = await done;
    expect(error).toBeInstanceOf(HaloBatchError);
    expect(error).toMatchObject({ slug: "unavailable", results: [{ ok: true }, { ok: false }] });
  });
});

describe("a scan", () => {
  test("gives every key once, page by page, with values where a codec is given", async () => {
    const { halo, edge } = connect();
    await halo.setMany(
      Array.from({ length: 25 }, (_, at) => [`user:${at}`, { name: `${at}` }] as const),
      json<User>(),
    );
    await halo.set("other", "x", text);
    const names: string[] = [];
    for await (const item of halo.scan({ prefix: "user:", pageSize: 10, values: json<User>() })) {
      expectTypeOf(item).toEqualTypeOf<ScanItem<User>>();
      names.push(item.value?.name ?? "");
    }
    expect(new Set(names).size).toBe(25);
    expect(edge.requests.filter((line) => line.startsWith("GET /v1/scan"))).toHaveLength(3);
    expect(await halo.count({ prefix: "user:" })).toBe(25);
    expect(await halo.count()).toBe(26);
  });

  test.for([
    [{}, [null, "1000"]],
    [{ values: text }, [null, null, null]],
    [{ pageSize: 100 }, ["100", "100", "100"]],
  ] as const)("with %j asks for pages of %j keys", async ([options, limits]) => {
    const { halo, edge } = connect();
    const keys = Array.from({ length: 250 }, (_, at) => `${1_000 + at}`);
    await halo.setMany(
      keys.map((key) => [key, "x"]),
      text,
    );
    edge.seen.length = 0;
    const found: string[] = [];
    for await (const { key } of halo.scan(options)) found.push(key);
    expect(found).toEqual(keys);
    expect(edge.seen.map(({ path }) => new URL(path, URL_OF_TESTS).searchParams.get("limit"))).toEqual(limits);
  });

  test("can stop and continue later from its cursor", async () => {
    const { halo } = connect();
    await halo.setMany(
      [
        ["a", "1"],
        ["b", "2"],
        ["c", "3"],
      ] as const,
      text,
    );
    const first = await halo.scanPage({ pageSize: 2 });
    const rest = await halo.scanPage({ pageSize: 2, cursor: first.cursor });
    expect([...first.items, ...rest.items].map(({ key }) => key)).toEqual(["a", "b", "c"]);
    expect(rest.cursor).toBeUndefined();
  });

  test("reports the end of freshness, as getEntry does, while the wire has both times", async () => {
    const { halo, edge } = connect();
    await halo.set("rates", 1, { ttlMs: 600_000, staleIfErrorMs: 3_600_000 });
    const [item] = (await halo.scanPage()).items;
    const writtenAt = item?.modifiedAt ?? 0;
    expect(item?.expiresAt).toBe(writtenAt + 600_000);
    expect(item).not.toHaveProperty("staleAt");
    expect((await halo.getEntry("rates"))?.lifetimeMs).toBe(600_000);
    const reply = await edge.fetch(`${URL_OF_TESTS}v1/scan`, {
      method: "GET",
      headers: { Authorization: `Bearer ${edge.token}` },
    });
    expect(await reply.json()).toMatchObject({
      items: [{ staleAt: writtenAt + 600_000, expiresAt: writtenAt + 4_200_000 }],
    });
  });
});

test("a value that cannot be decoded has an error in its place, and the others are returned", async () => {
  const { halo, edge } = connect();
  const user = json<User>();
  await halo.set("{a}1", "no json", text);
  await halo.set("{a}2", { name: "Ada" }, user);
  const bad = { value: undefined, error: expect.any(HaloDecodeError), version: 1 };
  const good = { value: { name: "Ada" }, version: 2 };

  const scanned: unknown[] = [];
  for await (const item of halo.scan({ values: user, pageSize: 1 })) scanned.push(item);
  expect(scanned).toMatchObject([bad, good]);
  expect(await halo.getEntries(["{a}1", "none", "{a}2"], user)).toMatchObject([bad, undefined, good]);
  await expect(halo.batch([op.getEntry("{a}1", user), op.getEntry("{a}2", user)])).rejects.toMatchObject({
    results: [
      { ok: false, error: bad.error },
      { ok: true, value: good },
    ],
  });
  await expect(halo.getMany(["{a}1", "{a}2"], user)).rejects.toThrow(HaloDecodeError);
  const gets = [op.get("{a}1", user), op.get("{a}2", user)];
  await expect(halo.batch(gets)).rejects.toHaveProperty("results", [
    { ok: false, error: bad.error },
    { ok: true, value: good.value },
  ]);
  expect((await halo.transaction({ onSuccess: gets })).results).toEqual([bad.error, good.value]);
  // What the transaction has done is done: it must not look like one that failed.
  const done = await halo.transaction({
    onSuccess: [op.getEntry("{a}1", user), op.delete("{a}1"), op.getEntry("{a}2", user)],
  });
  expect(done).toMatchObject({ succeeded: true, results: [bad, true, good] });
  expect(new TextDecoder().decode((done.results[0] as { error: HaloDecodeError }).error.bytes)).toBe("no json");
  expect(await edge.text("{a}1")).toBeUndefined();
});

test("a purge is repeated until every shard has confirmed", async () => {
  const { halo, edge } = connect();
  await halo.set("k", "v", text, { tags: ["t"] });
  edge.failNext({ status: 503, slug: "purge-incomplete" });
  const purged = halo.purge({ tags: ["t"] });
  await vi.runAllTimersAsync();
  expect(await purged).toEqual({ shards: [{ shard: 0, status: "done" }] });
  expect(await halo.get("k", text)).toBeUndefined();
});

test.each([
  { of: "purge", last: { status: 503, slug: "overloaded" }, slug: "unknown-outcome" },
  { of: "purge", last: { status: 507, slug: "platform-limit" }, slug: "unknown-outcome" },
  { of: "purge", last: { status: 429, slug: "table-full" }, slug: "table-full" },
  { of: "write", last: { status: 503, slug: "overloaded" }, slug: "overloaded" },
])("a $of that meets a full table, and then $last.slug, ends with $slug", async ({ of, last, slug }) => {
  const { halo, edge } = connect();
  edge.failNext({ status: 429, slug: "table-full" }, last, last, last, last);
  const error = (of === "purge" ? halo.purge({ tags: ["t"] }) : halo.set("k", 1)).catch((thrown) => thrown);
  await vi.runAllTimersAsync();
  expect(await error).toMatchObject({ slug });
});

describe("a transaction", () => {
  test("does one branch and gives its results with their types", async () => {
    const { halo, edge } = connect();
    const { version } = await halo.set("{a}x", "v", text);
    const request = {
      compare: [{ key: "{a}x", ifVersion: version }],
      onSuccess: [op.incrementEntry("{a}n"), op.set("{a}x", "w", text)],
      onFailure: [op.getEntry("{a}x", text)],
    } as const;
    const done = await halo.transaction(request);
    if (!done.succeeded) throw new Error("expected it to succeed");
    expectTypeOf(done.results[0]).toEqualTypeOf<Counted>();
    expect(done.results[0].value).toBe(1);
    const not = await halo.transaction(request);
    if (not.succeeded) throw new Error("expected it not to succeed");
    expectTypeOf(not.results[0]).toEqualTypeOf<FoundEntry<string> | undefined>();
    expect(not.results[0]?.value).toBe("w");
    expect(await edge.text("{a}n")).toBe("1");
  });

  test("whose reply is lost is done once", async () => {
    const { halo, edge } = connect();
    edge.failNext("lost");
    const done = halo.transaction({ onSuccess: [op.incrementEntry("{a}n")] });
    await vi.runAllTimersAsync();
    expect((await done).results[0]?.value).toBe(1);
  });
});

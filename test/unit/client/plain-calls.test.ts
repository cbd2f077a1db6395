// Calls that look plain do what they seem to do, or are refused before anything is sent.

import { describe, expect, test } from "vitest";
import { type Halo, json, type Lifetime, op, text } from "../../../client/index.ts";
import { TAGS_MAX } from "../../../common/keys/limits.ts";
import { connect } from "./connect.ts";

const refusal = (slug: string, detail = "") => ({
  name: "HaloInvalidRequestError",
  slug,
  detail: expect.stringMatching(detail),
});

describe("the tags of a loader", () => {
  test.for(["call", "first", "second"])("accumulate, so that a purge of %s finds the value", async (tag) => {
    const { halo } = connect();
    await halo.getOrSet(
      "k",
      ({ setOptions }) => {
        for (const tags of [["first"], ["second"], [], undefined]) setOptions({ tags });
        return 1;
      },
      { tags: ["call"] },
    );
    expect((await halo.head("k"))?.tags).toEqual(["call", "first", "second"]);
    await halo.purge({ tags: [tag] });
    expect(await halo.get("k")).toBeUndefined();
  });

  test("count once, however they are spelled, and one too many keeps the value out of the cache", async () => {
    const { halo } = connect({ onError() {} });
    const tags = Array.from({ length: TAGS_MAX }, (_, at) => `café:${at}`);
    const sourceWith = async (key: string, added: string[]) =>
      (await halo.getOrSetEntry(key, ({ setOptions }) => setOptions({ tags: added }) ?? 1, { tags })).source;
    expect(await sourceWith("a", [...tags, "CAFÉ:1", "café:2".normalize("NFD")])).toBe("loaded");
    expect([await sourceWith("b", ["more"]), await halo.get("b")]).toEqual(["unstored", undefined]);
  });

  test("do not change the other options, which replace those of the call", async () => {
    const { halo } = connect();
    const options = { ttlMs: 60_000, metadata: "call", tags: ["a"] };
    await halo.getOrSet("k", ({ setOptions }) => setOptions({ ttlMs: 5_000, metadata: "loader" }) ?? 1, options);
    expect(await halo.head("k")).toMatchObject({ lifetimeMs: 5_000, metadata: "loader", tags: ["a"] });
    expect(options.tags).toEqual(["a"]);
  });
});

describe("a read in a batch", () => {
  const CHANGES = [op.set("k", 1), op.delete("k"), op.increment("k"), op.append("k", "1")];

  test.for(CHANGES)("must not precede a $wire.op of its key, even in another request", async (change) => {
    const { halo, edge } = connect();
    const others = Array.from({ length: 1_000 }, (_, at) => op.delete(`${at}`));
    for (const read of [op.get("k"), op.getEntry("k")])
      await expect(halo.batch([read, ...others, change])).rejects.toMatchObject(
        refusal("malformed-body", "operations\\[0].*operations\\[1001].*transaction or getAndDelete"),
      );
    expect(edge.seen).toEqual([]);
  });

  test("may follow a write, and precede a touch or a write of another key", async () => {
    const results = await connect().halo.batch([
      op.set("k", 1),
      op.get("k"),
      op.touch("k", { ttlMs: 5_000 }),
      op.delete("other"),
    ]);
    expect(results).toMatchObject([{ created: true }, 1, expect.any(Number), false]);
  });

  test("returns the earlier value in a transaction", async () => {
    const { halo } = connect();
    await halo.increment("k", 41);
    expect((await halo.transaction({ onSuccess: [op.get("k"), op.delete("k")] })).results).toEqual([41, true]);
  });
});

describe.each<[string, (halo: Halo, options: never) => Promise<unknown>]>([
  ["touch", (halo, options) => halo.touch("k", options)],
  ["op.touch", async (halo, options) => await halo.batch([op.touch("k", options)])],
])("%s", (_, touch) => {
  test.for([
    undefined,
    {},
    { ttlMs: undefined },
    { ifExists: true },
    { persist: false },
    { persist: "yes" },
    { persist: true, ttlMs: 5_000 },
    { persist: true, staleIfErrorMs: 5_000 },
  ])("refuses %j, although the client has a lifetime", async (options) => {
    const { halo, edge } = connect({ ttlMs: 60_000 });
    await expect(touch(halo, options as never)).rejects.toMatchObject(refusal("malformed-ttl"));
    expect(edge.seen).toEqual([]);
  });

  test.for([
    [{ persist: true }, undefined],
    [{ persist: false, ttlMs: 5_000 }, 5_000],
  ])("with %j gives the lifetime %s", async ([options, lifetimeMs]) => {
    const { halo } = connect({ ttlMs: 60_000 });
    await halo.set("k", 1);
    await touch(halo, options as never);
    expect(await halo.head("k")).toHaveProperty("lifetimeMs", lifetimeMs);
  });
});

test("the types of a touch need a lifetime or persist", () => {
  const maybeMs = undefined as number | undefined;
  // @ts-expect-error there is no lifetime
  expect(() => op.touch("k")).toThrow("persist");
  // @ts-expect-error the lifetime may be missing
  expect(() => op.touch("k", { ttlMs: maybeMs })).toThrow("persist");
  // @ts-expect-error a permanent value has no lifetime
  expect(() => op.touch("k", { persist: true, ttlMs: 5_000 })).toThrow("persist");
});

describe("the client's lifetime", () => {
  const WRITES = {
    set: [(halo: Halo, own: Lifetime) => halo.set("k", 1, own), (own: Lifetime) => op.set("k", 1, own)],
    increment: [
      (halo: Halo, own: Lifetime) => halo.increment("k", 1, own),
      (own: Lifetime) => op.increment("k", 1, own),
    ],
    append: [(halo: Halo, own: Lifetime) => halo.append("k", "1", own), (own: Lifetime) => op.append("k", "1", own)],
  } as const;
  const OWN: Lifetime[] = [{}, { ttlMs: undefined }, { ttlMs: 5_000 }, { slidingMs: 5_000 }, { staleIfErrorMs: 5_000 }];

  /** Returns the lifetime that `write` leaves, on a new key or on a permanent value. */
  async function lifetimeAfter(exists: boolean, write: (halo: Halo) => Promise<unknown>) {
    const { halo } = connect({ ttlMs: 60_000, staleWhileRevalidateMs: 600_000 });
    if (exists) await halo.batch([op.set("k", 1), op.touch("k", { persist: true })]);
    await write(halo);
    const { lifetimeMs, staleWhileRevalidateMs, staleIfErrorMs } = Object(await halo.head("k"));
    return { lifetimeMs, staleWhileRevalidateMs, staleIfErrorMs };
  }

  test.for(Object.entries(WRITES))("reaches a %s in a batch or transaction as it does alone", async ([name, forms]) => {
    const [alone, operation] = forms;
    for (const [own, exists] of OWN.flatMap((one) => [[one, false] as const, [one, true] as const])) {
      const expected = await lifetimeAfter(exists, (halo) => alone(halo, own));
      const ways: ((halo: Halo) => Promise<unknown>)[] = [
        (halo) => halo.batch([operation(own)]),
        (halo) => halo.transaction({ onSuccess: [operation(own)] }),
        (halo) =>
          halo.transaction({ compare: [{ key: "no", ifExists: true }], onSuccess: [], onFailure: [operation(own)] }),
      ];
      if (name === "set") ways.push((halo) => halo.transaction((tx) => tx.set("k", 1, own)));
      for (const way of ways) expect(await lifetimeAfter(exists, way), String(way)).toEqual(expected);
    }
    expect(await lifetimeAfter(false, (halo) => halo.batch([operation({})]))).toMatchObject({ lifetimeMs: 60_000 });
  });

  test("does not stay in an operation that another client sends too", async () => {
    const [operation, { halo }] = [op.set("k", 1), connect()];
    await connect({ ttlMs: 60_000 }).halo.batch([operation]);
    await halo.batch([operation]);
    expect(await halo.head("k")).toHaveProperty("lifetimeMs", undefined);
  });
});

describe("the client's codec", () => {
  test("decodes the reads of a batch and a transaction, unless they have their own", async () => {
    const { halo } = connect({ codec: text });
    await halo.set("k", "7");
    const reads = [op.get("k"), op.getEntry("k"), op.get("k", json)] as const;
    expect(await halo.batch(reads)).toMatchObject(["7", { value: "7" }, 7]);
    expect((await halo.transaction({ onSuccess: reads })).results).toMatchObject(["7", { value: "7" }, 7]);
  });

  test.for([text, { ...text, contentType: json.contentType }])(
    "must be JSON for an op.set without one",
    async (codec) => {
      const { halo, edge } = connect({ codec });
      for (const operation of [op.set("k", "v"), op.set("k", "v", undefined, {}), op.set("k", "v", { ttlMs: 5_000 })]) {
        const expected = refusal("malformed-option", "pass the codec");
        await expect(halo.batch([operation])).rejects.toMatchObject(expected);
        await expect(halo.transaction({ onSuccess: [], onFailure: [operation] })).rejects.toMatchObject(expected);
      }
      expect(edge.seen).toEqual([]);
      await halo.batch([op.set("own", "v", json)]);
      await halo.transaction((tx) => tx.set("tx", "v"));
      await halo.setMany([["many", "v"]]);
      expect(await halo.getMany(["own", "tx", "many"])).toEqual(['"v"', "v", "v"]);
    },
  );

  test("may be JSON with a check", async () => {
    const { halo } = connect({ codec: json(Number) });
    expect(await halo.batch([op.set("k", "7"), op.get("k")])).toMatchObject([{ created: true }, 7]);
  });
});

describe("an argument that cannot take effect is refused", () => {
  /** Calls a function as JavaScript may. */
  const untyped = (method: (...given: never[]) => unknown, ...given: unknown[]) => method(...(given as never[]));

  test.for<(halo: Halo) => unknown>([
    () => untyped(op.set, "k", 1, { idempotencyKey: "once" }),
    () => untyped(op.set, "k", 1, { signal: AbortSignal.abort() }),
    () => untyped(op.set, "k", 1, { deadlineMs: 5 }),
    () => untyped(op.set, "k", "v", { ttlMs: 5_000 }, text),
    () => untyped(op.get, "k", { maxStaleMs: 5_000 }),
    () => untyped(op.getEntry, "k", text, { consistency: "strong" }),
    (halo) => halo.transaction((tx) => untyped(tx.set, "k", 1, { idempotencyKey: "once" })),
    (halo) => halo.transaction((tx) => untyped(tx.get, "k", text, { maxStaleMs: 5_000 })),
    (halo) => halo.transaction((tx) => untyped(tx.delete, "k", { ifVersion: 7 })),
    (halo) => halo.transaction((tx) => untyped(tx.delete, "k", 7)),
  ])("%s", async (call) => {
    const { halo, edge } = connect();
    await expect(async () => await call(halo)).rejects.toMatchObject(refusal("unknown-option"));
    expect(edge.seen).toEqual([]);
  });

  test.for(
    [{ a: 1 }, "", undefined, ["ab"], [{ key: "a", value: 1 }], [["a", 1, { ttlMs: 5_000 }]], [["a", 1], ["b"]]].map(
      (one) => [one],
    ),
  )("setMany(%j)", async ([entries]) => {
    const { halo, edge } = connect();
    await expect(halo.setMany(entries as never)).rejects.toMatchObject(refusal("malformed-option", "Object.entries"));
    expect(edge.seen).toEqual([]);
  });

  test("a promise in place of an operation", async () => {
    const batch = connect().halo.batch([Promise.resolve() as never]);
    await expect(batch).rejects.toMatchObject(refusal("malformed-option", "op.set instead of halo.set"));
  });

  test("but tx.delete can be the callback of forEach", async () => {
    const { halo } = connect();
    await halo.set("k", 1);
    await halo.transaction((tx) => ["k"].forEach(tx.delete));
    expect(await halo.get("k")).toBeUndefined();
  });

  test("but setMany takes any iterable of pairs, with its own signal and deadline", async () => {
    const { halo } = connect();
    const options = { signal: new AbortController().signal, deadlineMs: 5_000 };
    for (const entries of [new Map([["a", 1]]), new Map([["b", 2]]).entries(), []])
      await halo.setMany(entries, options);
    expect(await halo.getMany(["a", "b"])).toEqual([1, 2]);
    await expect(halo.setMany([["c", 3]], { signal: AbortSignal.abort() })).rejects.toMatchObject({
      name: "AbortError",
    });
  });
});

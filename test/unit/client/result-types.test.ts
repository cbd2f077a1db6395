// The types of results agree with their values. `npm run check` checks the types, and a run checks the values.

import { Hono } from "hono";
import { Hono as Hono4 } from "hono-4";
import { expect, expectTypeOf, test } from "vitest";
import { type AsJson, type Codec, type Entry, json, op } from "../../../client/index.ts";
import { createTestHalo } from "../../../testing/index.ts";

interface Session {
  since: Date;
}
interface JsonSession {
  since: string;
}
const SESSION: Session = { since: new Date(0) };
const OPTIONS = { deadlineMs: 5_000 };

test("each read without a codec has the type that JSON returns", async () => {
  const halo = createTestHalo();
  await halo.set("k", SESSION);
  const committed = await halo.transaction({ onSuccess: [op.getEntry<Session>("k")] });
  const values = [
    await halo.get<Session>("k"),
    await halo.get<Session>("k", OPTIONS),
    await halo.get<Session>("k", undefined, OPTIONS),
    (await halo.getEntry<Session>("k"))?.value,
    (await halo.getMany<Session>(["k"]))[0],
    (await halo.getEntries<Session>(["k"]))[0]?.value,
    (await halo.batch([op.get<Session>("k")]))[0],
    (await halo.batch([op.getEntry<Session>("k")]))[0]?.value,
    committed.results[0]?.value,
    await halo.transaction((tx) => tx.get<Session>("k")),
    (await halo.transaction((tx) => tx.getMany<Session>(["k"])))[0],
    await halo.getOrSet("k", () => SESSION, undefined, OPTIONS),
    (await halo.getOrSetEntry("k", () => SESSION)).value,
    await halo.getAndSet("k", SESSION),
    await halo.getAndDelete<Session>("k"),
  ];
  expectTypeOf(values).toEqualTypeOf<(JsonSession | undefined)[]>();
  expect(values).toEqual(values.map(() => ({ since: SESSION.since.toJSON() })));
});

test("each read with a codec has the type of that codec", async () => {
  const halo = createTestHalo();
  const codec: Codec<Session> = json((parsed) => ({ since: new Date((parsed as JsonSession).since) }));
  await halo.set("k", SESSION);
  const values = [
    await halo.get("k", codec),
    await halo.get<Session>("k", codec, OPTIONS),
    (await halo.getEntry("k", codec))?.value,
    (await halo.getMany(["k"], codec))[0],
    (await halo.getEntries(["k"], codec))[0]?.value,
    (await halo.batch([op.get("k", codec)]))[0],
    (await halo.batch([op.getEntry("k", codec)]))[0]?.value,
    await halo.transaction((tx) => tx.get("k", codec)),
    (await halo.transaction((tx) => tx.getMany(["k"], codec)))[0],
    await halo.getOrSet("k", () => SESSION, codec),
    await halo.getAndSet("k", SESSION, codec),
    await halo.getAndDelete("k", codec),
  ];
  expectTypeOf(values).toEqualTypeOf<(Session | undefined)[]>();
  expect(values).toEqual(values.map(() => SESSION));
});

test("a type that JSON keeps comes back as it is", async () => {
  interface Tree {
    id: string & { readonly brand: "id" };
    label?: "a" | "b";
    at: [number, number] | null;
    more: Record<string, unknown>;
    children: Tree[];
  }
  const halo = createTestHalo();
  const entry: Entry<Tree> | undefined = await halo.getEntry<Tree>("k");
  expect(entry).toBeUndefined();
  expectTypeOf(await halo.get("k")).toBeAny();
  expectTypeOf(await halo.get<unknown>("k")).toBeUnknown();
});

test("a read compiles inside Hono's c.json, which suggests a recursive type for it", async () => {
  const halo = createTestHalo();
  // The signature of `response.json()` in Workers.
  const parsed = async <T>(): Promise<T> => JSON.parse("7");
  const apps = [
    new Hono().get("/", async (c) =>
      c.json({ loaded: await halo.getOrSet("k", () => parsed()), left: await halo.get("k") }),
    ),
    new Hono4().get("/", async (c) =>
      c.json({ loaded: await halo.getOrSet("k", () => parsed()), left: await halo.get("k") }),
    ),
  ];
  for (const app of apps) expect(await (await app.request("/")).json()).toEqual({ loaded: 7, left: 7 });
  const named: number = await halo.getOrSet("k", () => parsed());
  expect(named).toBe(7);
});

test("arrays keep their form, also in a recursive type", () => {
  type Dates = Date | Dates[];
  expectTypeOf<AsJson<(Date | undefined)[]>>().toEqualTypeOf<(string | null)[]>();
  expectTypeOf<AsJson<readonly Date[]>>().toEqualTypeOf<readonly string[]>();
  expectTypeOf<AsJson<[Date, number, ...Date[]]>>().toEqualTypeOf<[string, number, ...string[]]>();
  const nested: AsJson<Dates> = ["a", ["b"]];
  expect(nested).toHaveLength(2);
});

test("`allowed` tells whether there is a retry time", async () => {
  const halo = createTestHalo();
  for (const type of ["undefined", "number"]) {
    const { allowed, retryAfterMs } = await halo.rateLimit("ip", { limit: 1, windowMs: 60_000 });
    if (allowed) expectTypeOf(retryAfterMs).toBeUndefined();
    else expectTypeOf(retryAfterMs).toBeNumber();
    expect(typeof retryAfterMs).toBe(type);
  }
});

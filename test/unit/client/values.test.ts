// Single operations: what is sent, what comes back, and with which types.

import { describe, expect, expectTypeOf, test } from "vitest";
import {
  bytes,
  type Codec,
  type Entry,
  type FoundEntry,
  Halo,
  HaloCounterError,
  HaloDecodeError,
  HaloInvalidRequestError,
  HaloPreconditionFailedError,
  HaloServerError,
  HaloUnauthorizedError,
  json,
  type Lifetime,
  op,
  type Stored,
  text,
} from "../../../client/index.ts";
import { clientOf, connect, type User } from "./connect.ts";

const user = json<User>();

describe("values", () => {
  test("come back as their codec wrote them, with version, age, lifetime, tags and metadata", async () => {
    const { halo } = connect();
    const stored = await halo.set("user:1", { name: "Ada" }, user, {
      ttlMs: 60_000,
      tags: ["users", "team:7"],
      metadata: "from the test",
    });
    expect(stored).toEqual({ version: 1, created: true });
    expect(await halo.getEntry("user:1", user)).toEqual({
      value: { name: "Ada" },
      version: 1,
      contentType: "application/json",
      ageMs: 0,
      lifetimeMs: 60_000,
      isStale: false,
      tags: ["users", "team:7"],
      metadata: "from the test",
      sourceVersion: undefined,
      consistency: "strong",
    });
    expect(await halo.get("user:2", user)).toBeUndefined();
    expect(await halo.head("user:1")).toMatchObject({ version: 1, lifetimeMs: 60_000 });
    expect(await halo.head("user:2")).toBeUndefined();
  });

  test("of every byte survive the bytes codec, and text keeps a byte order mark", async () => {
    const { halo } = connect();
    const all = Uint8Array.from({ length: 256 }, (_, at) => at);
    await halo.set("bytes", all, bytes);
    expect(await halo.get("bytes", bytes)).toEqual(all);
    await halo.set("text", "\ufeffä😀", text);
    expect(await halo.get("text", text)).toBe("\ufeffä😀");
  });

  test("that are not what the codec expects reject as such, with the kind of the codec's error", async () => {
    const { halo } = connect();
    await halo.set("k", "no json", text);
    const error = await halo.get("k", user).catch((found) => found);
    expect(error).toBeInstanceOf(HaloDecodeError);
    expect(error.cause).toBeInstanceOf(SyntaxError);
    await halo.set("k", { name: 7 }, json<object>());
    const checked = json((found) => {
      if (typeof (found as User).name !== "string") throw new TypeError("no name");
      return found as User;
    });
    await expect(halo.get("k", checked)).rejects.toThrow(HaloDecodeError);
  });

  test("have keys with any characters, and the request names exactly that key", async () => {
    const { halo, edge } = connect();
    for (const key of ["a/b c?d#e%f", "ü/😀", "{tag}:x", "a//b", ".hidden/..."]) {
      await halo.set(key, key, text);
      expect(await edge.text(key)).toBe(key);
    }
  });

  test.each(["", "\ud800"])("cannot have the key %j, and nothing is sent", async (key) => {
    const { halo, edge } = connect();
    await expect(halo.set(key, "x", text)).rejects.toThrow(HaloInvalidRequestError);
    await expect(halo.getEntries([key], text)).rejects.toThrow(HaloInvalidRequestError);
    expect(edge.seen).toEqual([]);
  });

  test("take their lifetime and conditions along as headers", async () => {
    const { halo, edge } = connect();
    await halo.set("k", "v", text, {
      ttlMs: 1_000,
      staleWhileRevalidateMs: 2_000,
      staleIfErrorMs: 3_000,
      ifAbsent: true,
      sourceVersion: 9,
    });
    await halo.set("k", "w", text, { expiresAt: new Date(1_700_000_000_001), ifVersion: [1, 2], ifValue: "v" });
    await halo.touch("k", { slidingMs: 5_000 });
    const [first, second, third] = edge.seen.map(({ headers }) => headers);
    expect(first?.get("Cache-Control")).toBe("max-age=1, stale-while-revalidate=2, stale-if-error=3");
    expect(first?.get("If-None-Match")).toBe("*");
    expect(first?.get("Halo-Source-Version")).toBe("9");
    expect(second?.get("Expires")).toBe("Tue, 14 Nov 2023 22:13:21 GMT");
    expect(second?.get("If-Match")).toBe('"1", "2"');
    expect(second?.get("Halo-If-Value")).toBe(":dg==:");
    expect(third?.get("Halo-Sliding-TTL")).toBe("5");
  });

  test.each([
    { ttlMs: -1_500 },
    { ttlMs: -1_000 },
    { ttlMs: Number.NaN },
    { tags: ["a\tb"] },
    { tags: [""] },
    { metadata: "half of \ud83d" },
  ])("are refused with %j before anything is sent", async (options) => {
    const { halo, edge } = connect();
    await expect(halo.set("k", "v", text, options)).rejects.toThrow(HaloInvalidRequestError);
    expect(edge.seen).toEqual([]);
  });

  test("stream in and out, whole and in ranges", async () => {
    const { halo } = connect();
    await halo.setStream("file", new Blob(["0123456789"], { type: "text/plain" }));
    const whole = await halo.getStreamEntry("file");
    expect(whole?.contentType).toBe("text/plain");
    expect(await new Response(whole?.value).text()).toBe("0123456789");
    const part = await halo.getStreamEntry("file", { range: { start: 2, end: 4 } });
    expect(part?.range).toEqual({ start: 2, end: 4, total: 10 });
    expect(await new Response(part?.value).text()).toBe("234");
    const tail = await halo.getStreamEntry("file", { range: { start: -3 } });
    expect(await new Response(tail?.value).text()).toBe("789");
    await expect(halo.getStream("file", { range: { start: 10 } })).rejects.toMatchObject({ status: 416 });
    await expect(halo.getStream("file", { range: { start: 4, end: 2 } })).rejects.toThrow(HaloInvalidRequestError);
    await halo.setStream("made", () => new Response("again").body ?? new ReadableStream());
    expect(await halo.get("made", text)).toBe("again");
    expect(await halo.getStream("none")).toBeUndefined();
  });
});

describe("metadata", () => {
  test.each([
    ["from the test", "from the test"],
    ['{"a": 1}', '{"a": 1}'],
    ["Zoë", '%"Zo%c3%ab"'],
    ['100 % "Zoë" 😀', '%"100 %25 %22Zo%c3%ab%22 %f0%9f%98%80"'],
    ["", '%""'],
    [" padded\t", '%" padded%09"'],
    ['%"plain"', '%"%25%22plain%22"'],
    ["two\r\nlines", '%"two%0d%0alines"'],
  ])("%j travels as the header %s, and comes back", async (metadata, header) => {
    const { halo, edge } = connect();
    await halo.set("k", "v", text, { metadata });
    expect(edge.seen[0]?.headers.get("Halo-Metadata")).toBe(header);
    expect((await halo.getEntry("k", text))?.metadata).toBe(metadata);
    expect((await halo.head("k"))?.metadata).toBe(metadata);
  });
});

describe("a codec", () => {
  const cyclic: unknown[] = [];
  cyclic.push(cyclic);
  test.each<[string, Codec<unknown>, unknown]>([
    ["text", text, { an: "object" }],
    ["text", text, 7],
    ["text", text, undefined],
    ["text", text, "half of \ud83d"],
    ["bytes", bytes, "text"],
    ["bytes", bytes, 5],
    ["bytes", bytes, [1, 2]],
    ["bytes", bytes, Float64Array.of(0.5)],
    ["json", json(), undefined],
    ["json", json(), () => 7],
    ["json", json(), 7n],
    ["json", json(), Number.NaN],
    ["json", json(), cyclic],
    ["json", json(), { vector: Float32Array.of(0.5) }],
    ["one of the user's own", { ...text, encode: () => "no bytes" as never }, "v"],
  ])("(%s) refuses what it cannot write, before anything is sent", async (_name, codec, value) => {
    const { halo, edge } = connect();
    const refused = { name: "HaloInvalidRequestError", slug: "unencodable" };
    await expect(halo.set("k", value as never, codec)).rejects.toMatchObject(refused);
    await expect(halo.getAndSet("k", value as never, codec)).rejects.toMatchObject(refused);
    await expect(halo.compareAndSet("k", 1, value as never, codec)).rejects.toMatchObject(refused);
    await expect(halo.setMany([["k", value as never]], codec)).rejects.toMatchObject(refused);
    expect(() => op.set("k", value as never, codec)).toThrow(HaloInvalidRequestError);
    expect(edge.seen).toEqual([]);
  });

  test.each([
    Float32Array.of(0.5, 0.25),
    Uint8Array.of(1),
    new Int16Array(0),
    BigInt64Array.of(1n),
    new DataView(new ArrayBuffer(2)),
    new ArrayBuffer(2),
  ])("(json) refuses %o at any depth, and says what to store instead", (binary) => {
    for (const value of [binary, [binary], { a: [{ b: binary }] }, { toJSON: () => ({ binary }) }])
      expect(() => json.encode(value)).toThrow(`${binary.constructor.name}: store an array of numbers`);
  });

  test("(json) stores numeric keys, and a typed array that has a toJSON", () => {
    const vector = Object.assign(Float32Array.of(0.5), { toJSON: () => [0.5] });
    const value = { byId: { 0: 5, 1: 7 }, buffer: Buffer.of(1), vector, text: '{"0":1}' };
    expect(new TextDecoder().decode(json.encode(value))).toBe(JSON.stringify(value));
  });

  test("is not needed for arguments that are bytes or text, and these are checked too", async () => {
    const { halo, edge } = connect();
    for (const value of [7, { an: "object" }, undefined] as never[]) {
      await expect(halo.append("k", value)).rejects.toThrow(HaloInvalidRequestError);
      await expect(halo.setStream("k", value)).rejects.toThrow(HaloInvalidRequestError);
      expect(() => op.append("k", value)).toThrow(HaloInvalidRequestError);
    }
    await expect(halo.delete("k", { ifValue: 7 as never })).rejects.toThrow(HaloInvalidRequestError);
    expect(edge.seen).toEqual([]);
  });
});

describe("a lifetime", () => {
  const BAD: Lifetime[] = [
    { ttlMs: 0 },
    { ttlMs: -100 },
    { ttlMs: -1_000 },
    { ttlMs: 315_360_001_000 },
    { slidingMs: Number.NaN },
    { staleWhileRevalidateMs: 5_000 },
    { slidingMs: 5_000, ttlMs: 5_000 },
    { expiresAt: new Date("never") },
    { expiresAt: 60 },
    { ttlMs: "60" as never },
  ];
  test.each(BAD)("of %j is refused by every method that takes one, before anything is sent", async (lifetime) => {
    const { halo, edge } = connect();
    const calls = [
      () => halo.set("k", "v", text, lifetime),
      () => halo.setStream("k", new Blob(["v"]), lifetime),
      () => halo.getOrSetEntry("k", () => "v", text, lifetime),
      () => halo.getAndSet("k", "v", text, lifetime),
      () => halo.compareAndSet("k", 1, "v", text, lifetime),
      () => halo.touch("k", lifetime as never),
      () => halo.append("k", "v", lifetime),
      () => halo.incrementEntry("k", 1, lifetime),
      () => halo.incrementFloatEntry("k", 1, lifetime),
      () => halo.setMany([["k", "v"]], text, lifetime),
      async () => halo.batch([op.set("k", "v", text, lifetime)]),
      async () => halo.batch([op.touch("k", lifetime as never)]),
      async () => halo.batch([op.append("k", "v", lifetime)]),
      async () => halo.transaction({ onSuccess: [op.incrementEntry("k", 1, lifetime)] }),
    ];
    for (const call of calls) await expect(call(), String(call)).rejects.toMatchObject({ slug: "malformed-ttl" });
    expect(edge.seen).toEqual([]);
  });
});

describe("a value that its codec cannot read", () => {
  test("stays stored if it should be removed or replaced", async () => {
    const { halo } = connect();
    await halo.set("k", "no json", text, { ttlMs: 60_000, tags: ["t"] });
    const error = await halo.getAndDelete("k", user).catch((found) => found);
    expect(error).toBeInstanceOf(HaloDecodeError);
    expect(new TextDecoder().decode(error.bytes)).toBe("no json");
    await expect(halo.getAndSet("k", { name: "Ada" }, user)).rejects.toThrow(HaloDecodeError);
    expect(await halo.getEntry("k", text)).toMatchObject({ value: "no json", version: 1 });
    expect(await halo.getAndDelete("k", text)).toBe("no json");
  });

  test("is in the error if it was stored at the last moment", async () => {
    const { halo, edge } = connect();
    await halo.set("k", { name: "Ada" }, user);
    const fetcher: typeof edge.fetch = async (url, init) => {
      if (init.method === "DELETE") await halo.set("k", "no json", text);
      return await edge.fetch(url, init);
    };
    const error = await clientOf(edge, { fetch: fetcher })
      .getAndDelete("k", user)
      .catch((found) => found);
    expect(new TextDecoder().decode(error.bytes)).toBe("no json");
  });
});

describe("changes", () => {
  test("whose condition fails say the current version", async () => {
    const { halo } = connect();
    await halo.set("k", "v", text);
    const error = await halo.set("k", "w", text, { ifVersion: 9 }).catch((found) => found);
    expect(error).toBeInstanceOf(HaloPreconditionFailedError);
    expect(error).toMatchObject({ slug: "precondition-failed", status: 412, version: 1 });
    await expect(halo.delete("k", { ifValue: "w" })).rejects.toThrow(HaloPreconditionFailedError);
    expect(await halo.compareAndSet("k", undefined, "w", text)).toEqual({ stored: false, version: 1 });
    expect(await halo.compareAndSet("none", 1, "w", text)).toEqual({ stored: false, version: undefined });
    expect(await halo.compareAndSet("k", 1, "w", text)).toEqual({ stored: true, version: 2 });
  });

  test("count exactly, refuse a sum that a number would round, and use fractions where asked", async () => {
    const { halo } = connect();
    expect(await halo.incrementEntry("n", 2 ** 52)).toEqual({ value: 2 ** 52, version: 1, created: true });
    expect(await halo.increment("n")).toBe(2 ** 52 + 1);
    expect(await halo.increment("n", -1)).toBe(2 ** 52);
    await expect(halo.increment("n", 2 ** 52)).rejects.toThrow(HaloCounterError);
    await expect(halo.increment("n", 1, { max: 2 ** 53 })).rejects.toMatchObject({ slug: "malformed-option" });
    expect(await halo.get("n")).toBe(2 ** 52);
    expect(await halo.incrementFloat("f", 0.5)).toBe(0.5);
    await halo.set("word", "x", text);
    await expect(halo.increment("word")).rejects.toThrow(HaloCounterError);
    await expect(halo.increment("n", 1, { max: 5 })).rejects.toMatchObject({ slug: "out-of-range" });
  });

  test("append, delete, touch, and give back what was there before", async () => {
    const { halo } = connect();
    expect(await halo.append("log", "a")).toMatchObject({ created: true });
    expect(await halo.append("log", "b")).toMatchObject({ created: false });
    expect(await halo.getAndSet("log", "c", text)).toBe("ab");
    expect(await halo.getAndSet("new", "x", text)).toBeUndefined();
    expect(await halo.getAndDelete("log", text)).toBe("c");
    expect(await halo.getAndDelete("log", text)).toBeUndefined();
    expect(await halo.delete("new")).toBe(true);
    expect(await halo.delete("new")).toBe(false);
    expect(await halo.touch("new", { ttlMs: 5_000 })).toBeUndefined();
    const { version } = await halo.set("kept", "x", text);
    expect(await halo.touch("kept", { ttlMs: 5_000 })).toBe(version);
    // A lifetime counts from the write, which was before the touch.
    expect(Math.floor(Number((await halo.head("kept"))?.lifetimeMs) / 1_000)).toBe(5);
  });
});

describe("a client", () => {
  test("asks for the level of the call before its own", async () => {
    const { halo, edge } = connect({ consistency: "eventual" });
    await halo.get("k", text);
    await halo.get("k", text, { consistency: { boundedMs: 250 } });
    expect(edge.seen.map(({ headers }) => headers.get("Halo-Consistency"))).toEqual(["eventual", "bounded=250"]);
  });

  test("without a valid token gets an error without retries", async () => {
    const { halo, edge } = connect({ token: "another" });
    await expect(halo.get("k", text)).rejects.toThrow(HaloUnauthorizedError);
    expect(edge.seen).toHaveLength(1);
  });

  describe("whose URL leads to another site", () => {
    // nginx makes such an ETag from the time of the file.
    const page = async () => new Response("<h1>Home</h1>", { headers: { ETag: '"67a1f2b3-264"' } });
    const { halo } = connect({ fetch: page, codec: text });
    const calls: Readonly<Record<string, () => Promise<unknown>>> = {
      get: () => halo.getEntry("k"),
      head: () => halo.head("k"),
      getStream: () => halo.getStreamEntry("k"),
      getOrSet: () => halo.getOrSetEntry("k", () => "v"),
      getMany: () => halo.getEntries(["k"]),
      getAndSet: () => halo.getAndSet("k", "v"),
      getAndDelete: () => halo.getAndDelete("k"),
      set: () => halo.set("k", "v"),
      setStream: () => halo.setStream("k", new Blob(["v"])),
      append: () => halo.append("k", "v"),
      touch: () => halo.touch("k", { persist: true }),
      delete: () => halo.delete("k"),
      increment: () => halo.incrementEntry("k"),
    };
    for (const [name, call] of Object.entries(calls)) {
      test(`rejects ${name} instead of taking the page for a reply`, async () => {
        const error = await call().catch((error) => error);
        expect(error).toBeInstanceOf(HaloServerError);
        expect(error).toMatchObject({ slug: "malformed-reply", detail: expect.stringMatching(/not Halo.*URL/) });
      });
    }

    test("rejects head if that site has no such page", async () => {
      const { halo } = connect({ fetch: async () => new Response(null, { status: 404 }) });
      await expect(halo.head("k")).rejects.toThrow(HaloServerError);
    });
  });

  test.each([
    [503, "HaloUnavailableError", /unavailable/],
    [507, "HaloFullError", /quota/],
  ])("names the problem of a head with status %i, although the reply has no body", async (status, name, message) => {
    const { halo } = connect({ fetch: async () => new Response(null, { status }), retry: { attemptsMax: 1 } });
    await expect(halo.head("k")).rejects.toMatchObject({ name, message: expect.stringMatching(message) });
  });

  test("refuses what no header could carry, before anything is sent", async () => {
    const { halo, edge } = connect();
    for (const options of [{ ifVersion: [] }, { ifNotVersion: [] }, { idempotencyKey: "Zoë" }]) {
      await expect(halo.set("k", "v", text, options)).rejects.toThrow(HaloInvalidRequestError);
    }
    await expect(halo.delete("k", { ifVersion: [] })).rejects.toThrow(HaloInvalidRequestError);
    await expect(halo.get("")).rejects.toThrow(/expected .* not empty/);
    expect(edge.seen).toEqual([]);
  });

  test("keeps the path of its URL, asks no cache on the way and sends no token after a redirect", async () => {
    const seen: unknown[] = [];
    const halo = new Halo({
      url: "https://example.test/cache/",
      token: "t",
      retry: { attemptsMax: 1 },
      fetch: async (url, init) => {
        seen.push(url, init.redirect, init.cache);
        return new Response(null, { status: 302, headers: { Location: "https://evil.test/" } });
      },
    });
    await expect(halo.get("k", text)).rejects.toMatchObject({ slug: "http-302" });
    expect(seen).toEqual(["https://example.test/cache/v1/kv/k", "manual", "no-store"]);
  });
});

test("only reads bypass a browser's cache, because that would add a Cache-Control header to a change", async () => {
  const { edge } = connect();
  const modes: Record<string, unknown> = {};
  const halo = clientOf(edge, {
    fetch(url, init) {
      modes[`${init.method}`] = init.cache;
      return edge.fetch(url, init);
    },
  });
  await Promise.all([halo.get("a"), halo.head("a"), halo.set("b", 1), halo.increment("c"), halo.delete("d")]);
  expect(modes).toStrictEqual({
    GET: "no-store",
    HEAD: "no-store",
    PUT: undefined,
    POST: undefined,
    DELETE: undefined,
  });
});

test.each([
  ["image/png", "text/csv", "image/png"],
  [undefined, "text/csv", "text/csv"],
  [undefined, "", bytes.contentType],
])("setStream with the content type %s stores a Blob of the type %j as %s", async (contentType, type, stored) => {
  const { halo } = connect();
  await halo.setStream("k", new Blob(["v"], { type }), { contentType });
  expect((await halo.head("k"))?.contentType).toBe(stored);
});

test("each kind of read says that a value is stale", async () => {
  const { halo, edge } = connect();
  await halo.set("k", 1, { ttlMs: 1_000, staleWhileRevalidateMs: 60_000 });
  edge.direct.clock.advance(1_000);
  const entries = [
    await halo.getEntry("k"),
    await halo.head("k"),
    await halo.getStreamEntry("k"),
    ...(await halo.getEntries(["k"])),
  ];
  expect(entries.map((entry) => entry?.isStale)).toEqual([true, true, true, true]);
});

test("types follow the codec", async () => {
  const { halo } = connect();
  expectTypeOf(halo.getEntry("k", user)).resolves.toEqualTypeOf<Entry<User> | undefined>();
  expectTypeOf(halo.getEntry("k", text)).resolves.toEqualTypeOf<Entry<string> | undefined>();
  expectTypeOf(halo.getAndDelete("k", bytes)).resolves.toEqualTypeOf<Uint8Array | undefined>();
  expectTypeOf(halo.getEntries(["k"], user)).resolves.toEqualTypeOf<(FoundEntry<User> | undefined)[]>();
  expectTypeOf(halo.set("k", { name: "Ada" }, user)).resolves.toEqualTypeOf<Stored>();
  expectTypeOf(json<User>()).toEqualTypeOf<Codec<User>>();
  // @ts-expect-error a number is no user
  void (() => halo.set("k", 7, user));
  // @ts-expect-error there is no such level
  void (() => halo.get("k", text, { consistency: "weak" }));
  // @ts-expect-error a client needs a token, a binding or a transport
  void (() => new Halo({ url: "https://halo.test" }));
  await halo.set("user", { name: "Ada" }, user);
  expect((await halo.get("user", user))?.name).toBe("Ada");
});

describe("a reply of the platform or of a proxy", () => {
  const PAGE = `<html><title>Worker exceeded resource limits | app.my-name.workers.dev | Cloudflare</title>
    <span class="cf-error-code">1102</span> Your IP: 192.0.2.7`;
  const answering = (body: string | Uint8Array<ArrayBuffer>, init: ResponseInit) =>
    connect({ fetch: async () => new Response(body, init), retry: { attemptsMax: 1 } }).halo;

  test.each([
    ["a text", "error code: 1102\n", "error code: 1102"],
    ["a page", PAGE, "error code: 1102 Worker exceeded resource limits | ... | Cloudflare"],
    ["a document", '{"error_code":1015,"detail":"Slow\\u001b down"}', "error code: 1015 Slow down"],
    ["other JSON", '{"message":"Forbidden"}', '{"message":"Forbidden"}'],
    ["a detail that is no text", '{"detail":{"toString":1}}', '{"detail":{"toString":1}}'],
    ["an address", "Your IP 203.0.113.7 is blocked", "Your IP ... is blocked"],
    ["a page without a title", "<p>192.0.2.7", "status 503"],
    ["control characters", "a\u001b[2J\r\n\u009b\u202eb", "a [2J b"],
    ["invalid UTF-8", new Uint8Array([255, 110, 111]), "no"],
    ["the request", "GET /v1/kv/s:7 with Bearer short", "GET ... with ..."],
    ["a token at the limit", `${"word ".repeat(18)}0123456789abcdef`, `${"word ".repeat(18)}...`],
    ["a long text", "word ".repeat(100_000), "word ".repeat(20)],
  ])("with %s leaves a short and harmless cause in the error", async (_name, body, detail) => {
    const halo = answering(body, { status: 503 });
    await expect(halo.get("k")).rejects.toMatchObject({ slug: "http-503", detail });
    await expect(halo.set("k", 1)).rejects.toMatchObject({ slug: "unknown-outcome", cause: { detail } });
  });

  test("is named as a bot challenge even without a body", async () => {
    const halo = answering("", { status: 403, headers: { "cf-mitigated": "challenge" } });
    await expect(halo.head("k")).rejects.toThrow("http-403: Cloudflare's bot challenge");
  });
});

// `HttpCache.fetch` with the real edge and replica: callers that meet, races with purges, attacks, and bad bodies.

import fc from "fast-check";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { httpCache } from "../../../client/adapters/http.ts";
import { text as textCodec } from "../../../client/index.ts";
import { fetchUncached } from "../../../client/responses/exchange.ts";
import { PASS_SECONDS } from "../../../client/responses/lifetimes.ts";
import { LOAD_MS } from "../../../client/responses/load.ts";
import { INLINE_BYTES_MAX } from "../../../client/responses/record.ts";
import { RESERVATION_MS, Recording } from "../../../client/responses/recording.ts";
import { BODY_BYTES_MAX, HEAD_CHARS_MAX, STALE_SECONDS } from "../../../client/responses/rules/storing.ts";
import { isolateBudget, RESPONSES_CALLER, SHARE_BYTES_MAX } from "../../../common/memory-budget.ts";
import { scaled } from "../../support/effort.ts";
import { later } from "../../support/fake-time.ts";
import { failedRefresh, watchRefreshLog } from "../../support/refresh-log.ts";
import { connect } from "../client/connect.ts";
import { FRESH, PAGE, Site, stopDate } from "./site.ts";

stopDate();

const CALLERS = 20;
const MIB = 1024 * 1024;
const KEY = `halo:response:${PAGE}`;
const TAGGED = { ...FRESH, ETag: '"a"', "Cache-Tag": "tea" };
const CSV = { headers: { Accept: "text/csv" } };
const together = (site: Site) => Promise.all(Array.from({ length: CALLERS }, () => site.visit()));
const notModified = (headers: Record<string, string> = {}) => new Response(null, { status: 304, headers });
const storedText = async ({ halo }: Site, key: string) => (await halo.get(key, textCodec)) ?? "";
const down = () => Promise.reject(new TypeError("fetch failed"));

describe("callers that miss together", () => {
  test("cause one request, and one validation", async () => {
    const site = new Site(TAGGED);
    await together(site);
    site.skip(60);
    site.origin = () => notModified({ "X-New": "yes" });
    for (const { body, headers } of await together(site)) expect([body, headers.get("x-new")]).toEqual(["1", "yes"]);
    expect(site.asked.map(({ headers }) => headers.get("if-none-match"))).toEqual([null, '"a"']);
  });

  test.for(["private", "no-cache"])("all ask the origin at once after %s, before its body ends", async (directive) => {
    const site = new Site();
    const all = Promise.withResolvers<void>();
    site.origin = async () => {
      if (site.asked.length === CALLERS) all.resolve();
      if (site.asked.length > 1) await all.promise;
      const body = new ReadableStream({ pull: (controller) => all.promise.then(() => controller.close()) });
      return new Response(body, { headers: { "Cache-Control": directive } });
    };
    await together(site);
    for (const seconds of [119, 1, 3_600]) {
      site.skip(seconds);
      expect((await site.visit()).note).toContain("fwd=bypass");
    }
    site.skip(PASS_SECONDS + STALE_SECONDS);
    expect((await site.visit()).note).toContain("fwd=uri-miss");
  });

  test("share one failure if a stale response replaces it, and the origin is asked again later", async () => {
    const site = new Site();
    const { origin } = site;
    await site.visit();
    site.skip(60);
    site.origin = down;
    for (const { body } of await together(site)) expect(body).toBe("1");
    site.origin = origin;
    site.skip(5);
    await site.visit();
    expect((await site.visit()).body).toBe("3");
  });

  test("do not wait for a first caller that never reads its body", async () => {
    const site = new Site();
    await site.fetch();
    expect((await site.visit()).body).toBe("1");
  });

  test("get the right of a caller that gives up", async () => {
    const site = new Site();
    const controller = new AbortController();
    const fetch = () => Promise.reject(controller.abort() ?? controller.signal.reason);
    await expect(site.fetch({ signal: controller.signal, fetch })).rejects.toThrow("aborted");
    expect((await site.visit()).note).toContain("stored");
  });
});

describe("invalidation", () => {
  const changes = {
    "a purge": ({ halo }: Site) => halo.purge({ tags: ["tea"] }),
    "a soft purge": ({ halo }: Site) => halo.purge({ tags: ["tea"], soft: true }),
    "a delete": ({ halo }: Site) => httpCache(halo).delete(PAGE),
    "a POST": ({ halo }: Site) => httpCache(halo).fetch(PAGE, { method: "POST", fetch: () => new Response() }),
    "a Location": ({ halo }: Site) =>
      httpCache(halo).fetch(`${PAGE}s`, { method: "PUT", fetch: () => Response.redirect(PAGE) }),
  };

  test.for(Object.entries(changes))("%s reaches every variant", async ([, change]) => {
    const site = new Site({ ...FRESH, "Surrogate-Key": "milk Tea" });
    for (const init of [{}, CSV, {}, CSV]) expect((await site.visit(init)).headers.has("surrogate-key")).toBe(false);
    await change(site);
    expect([(await site.visit(CSV)).body, (await site.visit()).body]).toEqual(["3", "4"]);
  });

  test.for(Object.entries(changes))("race: a response that was fetched before %s is not kept", async ([, change]) => {
    for (const isFirstVariant of [true, false]) {
      const site = new Site();
      if (!isFirstVariant) await site.visit(CSV);
      await site.visit({ fetch: () => change(site).then(() => new Response("old", { headers: TAGGED })) });
      expect((await site.visit()).body).not.toBe("old");
    }
  });

  test("neither a refused change nor another origin invalidates", async () => {
    const site = new Site();
    await site.visit();
    await site.visit({ method: "POST", fetch: () => new Response(null, { status: 403 }) });
    await site.visit({ method: "POST", fetch: () => Response.redirect(PAGE) }, "https://other.test/");
    expect((await site.visit()).body).toBe("1");
  });

  test.for(["OPTIONS", "POST"])("the reply to %s says only that it was forwarded", async (method) => {
    const site = new Site();
    await site.visit();
    expect((await site.visit({ method })).note).toBe("Halo; fwd=method");
    expect((await site.visit()).body).toBe(method === "POST" ? "3" : "1");
  });

  test("race: a caller that finds a response outdated does not remove its replacement", async () => {
    const site = new Site(TAGGED);
    await site.visit();
    site.skip(60);
    const fetch = async () => {
      await httpCache(site.halo).put(PAGE, new Response("new", { headers: FRESH }));
      return new Response(null, { status: 304, headers: { ...FRESH, ETag: '"b"' } });
    };
    await site.visit({ fetch, fetchesOnce: true });
    expect(await (await httpCache(site.halo).match(PAGE))?.text()).toBe("new");
  });

  describe("a response that a 304 has freshened", () => {
    test.for(["first-caller", "tea", "second-caller", "milk"])("is purged by the tag %s", async (tag) => {
      for (const isFirstVariant of [true, false]) {
        const site = new Site(TAGGED);
        if (!isFirstVariant) await site.visit(CSV);
        const { body } = await site.visit({ tags: ["first-caller"] });
        site.skip(60);
        const fetch = () => new Response(null, { status: 304, headers: { ...TAGGED, "Cache-Tag": "milk" } });
        await site.visit({ fetch, tags: ["second-caller"] });
        expect(await site.visit()).toMatchObject({ body, note: "Halo; hit; ttl=60" });
        await site.halo.purge({ tags: [tag] });
        expect((await site.visit()).body).not.toBe(body);
      }
    });
  });

  test("race: a first variant that moves to a shard which a purge has already reached is purged too", async () => {
    const site = new Site({ ...TAGGED, "Cache-Control": "max-age=60, stale-while-revalidate=60" });
    await site.visit();
    const { index } = JSON.parse((await storedText(site, KEY)).split("\n")[0] ?? "");
    site.skip(60);
    await site.visit(CSV);
    const movedKey = `${KEY} ${index.generation} ${index.first}`;
    const moved = await storedText(site, movedKey);
    // The shard of the index applies the purge after the move, and the shard of the copy before it.
    await site.halo.purge({ tags: ["tea"] });
    await site.halo.set(movedKey, moved, textCodec);
    expect((await site.visit()).body).toBe("3");
  });

  test("a stale first variant survives a caller of another", async () => {
    const site = new Site();
    await site.visit();
    site.skip(60);
    await site.visit(CSV);
    expect((await site.visit({ fetch: down })).body).toBe("1");
  });
});

describe("attacks", () => {
  test("whatever an origin reflects, a caller gets what it would have got alone", async () => {
    const names = ["x-forwarded-host", "x-api-key", "cookie", "authorization", "origin", "sec-ch-ua", "connection"];
    const requests = fc.dictionary(fc.constantFrom(...names), fc.constantFrom("", "a", "origin"), { maxKeys: 2 });
    const site = new Site();
    site.origin = ({ headers }) => Response.json([...headers], { headers: { "Cache-Control": "public, max-age=60" } });
    let runs = 0;
    const property = fc.asyncProperty(requests, async (headers) => {
      // Only the first request for a URL has the browser's headers.
      const { "sec-ch-ua": _, ...shared } = headers;
      const alone = async (own: typeof headers) => (await site.visit({ headers: own }, `${PAGE}/${runs++}`)).body;
      expect([await alone(headers), await alone(shared)]).toContain((await site.visit({ headers })).body);
    });
    await fc.assert(property, { numRuns: scaled(60, 15) });
  });

  test("a trusted header selects as soon as one response varies by it", async () => {
    const site = new Site();
    const visit = (theme: string) => site.visit({ trustHeaders: ["Theme"], headers: { ...CSV.headers, theme } });
    await site.visit();
    site.origin = ({ headers }) => new Response(headers.get("theme"), { headers: { ...FRESH, Vary: "Theme" } });
    for (const theme of ["a", "b", "a", "b", "a"]) expect((await visit(theme)).body).toBe(theme);
    expect(site.asked).toHaveLength(4);
  });

  test("URLs that differ have different responses, however long or odd", async () => {
    const site = new Site();
    const long = "x".repeat(2_000);
    const ends = [
      "/a/b",
      "/a%2Fb",
      "/a//b",
      "/A/b",
      "?a&b",
      "?b&a",
      "?/../a",
      "?/../b",
      "?{a}",
      `/${long}a`,
      `/${long}b`,
    ];
    for (const end of [...ends, ...ends])
      expect((await site.visit({}, PAGE + end)).body).toBe(`${ends.indexOf(end) + 1}`);
  });

  test("the origin gets only Halo's own members of Via, by which a proxy detects a loop", async () => {
    const site = new Site();
    await site.visit({ headers: { Via: "1.1 halo-a, 1.1 other, 1.1 halo-b" } });
    expect(site.asked[0]?.headers.get("via")).toBe("1.1 halo-a, 1.1 halo-b");
  });

  test.for(["Cookie", "Authorization"])(
    "an ignored %s does not reach the origin, even in the first request",
    async (name) => {
      const site = new Site({ "Cache-Control": "public, max-age=60" });
      await site.visit({ ignoreHeaders: [name], headers: { [name]: "secret" } });
      expect(site.asked.map(({ headers }) => headers.has(name))).toEqual([false]);
    },
  );

  test.for([
    ["Set-Cookie2", "set-cookie", "a=b"],
    ["Content-Type", "stream", "multipart/x-mixed-replace"],
    ["Content-Length", "too-large", `${BODY_BYTES_MAX + 1}`],
    ["Link", "too-large", "x".repeat(HEAD_CHARS_MAX)],
    ["Content-Encoding", "encoded", "zstd"],
  ] as const)(
    "a response whose %s causes %s is not stored, and later callers bypass the cache",
    async ([name, reason, value]) => {
      const site = new Site({ ...FRESH, [name]: value });
      expect((await site.visit()).note).toContain(`detail=${reason}`);
      for (const body of ["2", "3"])
        expect(await site.visit()).toMatchObject({ body, note: `Halo; fwd=bypass; detail=${reason}` });
    },
  );

  test("a fragment is in no key, so it does not reach the origin", async () => {
    const site = new Site();
    site.origin = ({ url }) => new Response(url, { headers: FRESH });
    await site.visit({}, `${PAGE}#evil`);
    expect((await site.visit()).body).toBe(PAGE);
  });

  test("a reason phrase that no Response accepts is left out", async () => {
    const site = new Site();
    // Node's `fetch` returns this for a phrase in Latin-1, and decodes the body.
    const fetched = { statusText: { value: "Petici\ufffdn" }, url: { value: PAGE } };
    for (const coding of ["identity", "gzip"]) {
      const headers = { ...FRESH, "Content-Encoding": coding };
      site.origin = () => Object.defineProperties(new Response("page", { headers }), fetched);
      expect((await site.visit({}, PAGE + coding)).body).toBe("page");
      expect(await site.visit({}, PAGE + coding)).toMatchObject({ body: "page", note: "Halo; hit; ttl=60" });
    }
  });

  test("a planted record cannot make the cache serve a value outside its URL's keys", async () => {
    const site = new Site();
    await site.visit();
    await site.halo.set("secret", "s", textCodec);
    await site.halo.set(KEY, (await storedText(site, KEY)).replace('"size":', '"body":"secret","size":'), textCodec);
    expect((await site.visit()).body).toBe("2");
  });

  test("a request with `integrity` is left to the runtime, which checks it", async () => {
    const site = new Site();
    await site.visit();
    await site.visit({ integrity: "sha256-a" });
    expect(site.asked[1]?.integrity).toBe("sha256-a");
  });

  test("a status above 599 is passed on with its body", async () => {
    const fetch = () => Object.defineProperty(new Response("odd", { headers: FRESH }), "status", { value: 999 });
    expect(await new Site().visit({ fetch })).toMatchObject({ status: 999, body: "odd" });
  });

  test("one provoked error does not disable the cache", async () => {
    const site = new Site();
    await site.visit({ fetch: () => new Response(null, { status: 400 }) });
    await site.visit();
    expect((await site.visit()).note).toContain("stored");
  });

  test("the cookie in a 304 reaches its caller alone", async () => {
    const site = new Site(TAGGED);
    await site.visit();
    site.skip(60);
    const own = await site.visit({ fetch: () => notModified({ "Set-Cookie": "a=b" }) });
    expect([own.body, own.headers.getSetCookie()]).toEqual(["1", ["a=b"]]);
    expect((await site.visit()).headers.has("set-cookie")).toBe(false);
  });

  test("a 304 about another response freshens nothing", async () => {
    const site = new Site(TAGGED);
    await site.visit();
    site.skip(60);
    site.origin = ({ headers }) => (headers.has("if-none-match") ? notModified({ ETag: '"b"' }) : new Response("new"));
    expect(await site.visit()).toMatchObject({ body: "new", note: "Halo; fwd=bypass; detail=unusable-304" });
  });
});

describe("bodies", () => {
  test("the first bytes arrive before the last, and a body that then breaks is not kept", async () => {
    const site = new Site();
    const { readable, writable } = new TransformStream();
    const writer = writable.getWriter();
    const reader = (await site.fetch({ fetch: () => new Response(readable, { headers: FRESH }) })).body?.getReader();
    await writer.write(Uint8Array.of(7));
    expect((await reader?.read())?.value).toEqual(Uint8Array.of(7));
    await writer.abort(new Error("reset"));
    await expect(reader?.read()).rejects.toThrow("reset");
    expect((await site.visit()).note).toContain("broken-body");
  });

  test.for<[string, unknown]>([
    ["an ArrayBuffer", new TextEncoder().encode("page").buffer],
    ["a DataView", new DataView(new TextEncoder().encode("a page").buffer, 2)],
    ["a string", "page"],
  ])("a chunk that is %s keeps its bytes", async ([, chunk]) => {
    const site = new Site();
    const body = new ReadableStream({
      start(controller) {
        controller.enqueue(chunk);
        controller.close();
      },
    });
    site.origin = () => new Response(body, { headers: FRESH });
    expect([(await site.visit()).body, (await site.visit()).body]).toEqual(["page", "page"]);
  });

  test.for([
    ["gzip", PAGE, [null, null, 'W/"a"']],
    ["br", PAGE, [null, null, 'W/"a"']],
    ["compress", PAGE, ["compress", "4", '"a"']],
    ["gzip, compress", PAGE, ["gzip, compress", "4", '"a"']],
    ["gzip", "", ["gzip", "4", '"a"']],
  ] as const)(
    "a body in %s from %j keeps its headers unless the runtime has decoded it",
    async ([coding, url, kept]) => {
      const site = new Site();
      const headers = { ...TAGGED, "Content-Encoding": coding, "Content-Length": "4" };
      // Only a response of the runtime's `fetch` has a URL.
      site.origin = () => Object.defineProperty(new Response("page", { headers }), "url", { value: url });
      const reply = await site.visit();
      expect(["content-encoding", "content-length", "etag"].map((name) => reply.headers.get(name))).toEqual(kept);
    },
  );

  test.for([
    [24_000, "hit"],
    [26_000, "slow-body"],
  ] as const)("a load has 25 seconds for head and body: after %i ms, the next visit says %s", async ([ms, note]) => {
    const site = new Site();
    const fetch = () => {
      site.skip(10);
      const body = new ReadableStream({ pull: (controller) => later(ms - 10_000, 0).then(() => controller.close()) });
      return new Response(body, { headers: FRESH });
    };
    await site.visit({ fetch });
    expect((await site.visit()).note).toContain(note);
  });

  test.for([
    [206, { Range: "bytes=-1" }],
    [304, { "If-None-Match": '"a"' }],
  ] as const)("a load whose caller gets a %i frees the memory of its body", async ([status, headers]) => {
    const resized = vi.spyOn(isolateBudget, "resize");
    onTestFinished(() => resized.mockRestore());
    const site = new Site(TAGGED);
    // The first request for a URL would pass its range on, and store nothing.
    await site.visit(CSV);
    resized.mockClear();
    expect(await site.visit({ headers })).toMatchObject({
      status,
      note: expect.stringContaining("stored"),
    });
    expect(resized.mock.calls.findLast(([{ caller }]) => caller === RESPONSES_CALLER)?.[1]).toBe(0);
  });

  test.for([1, 2])(
    "a body's memory counts until it is stored and read, if %i of 2 chunks are read first",
    async (early) => {
      const memory = { tryResize: () => true, release: vi.fn() };
      const recording = new Recording(new Response(ReadableStream.from([Uint8Array.of(1), Uint8Array.of(2)])), memory);
      const reader = recording.stream().getReader();
      await recording.record(1_000, async () => {
        for (let at = 0; at < early; at++) await reader.read();
      });
      expect(memory.release).not.toHaveBeenCalled();
      await reader.read();
      expect(memory.release).toHaveBeenCalled();
    },
  );

  test.for([true, false])(
    "a body that breaks is fetched again only if its range was withheld: %s",
    async (isWithheld) => {
      const site = new Site();
      // Only the first request for a URL has the caller's range.
      if (isWithheld) await site.visit({ ...CSV, fetch: () => new Response("csv", { headers: FRESH }) });
      site.origin = () => new Response("cut", { headers: { ...FRESH, "Content-Length": "9" } });
      const { note } = await site.visit({ headers: { Range: "bytes=0-0" } });
      expect(site.asked.map(({ headers }) => headers.has("range"))).toEqual(isWithheld ? [false, true] : [true]);
      expect(note).toContain(isWithheld ? "fwd=bypass; detail=large-body" : "fwd=uri-miss");
    },
  );

  test("race: a caller at a weak level stops waiting for a body that turns out to be slow", async () => {
    vi.useRealTimers();
    const { halo, edge } = connect({ consistency: { boundedMs: 60_000 } });
    const body = new ReadableStream({ pull: (controller) => later(20_000, 0).then(() => controller.close()) });
    const slow = await httpCache(halo).fetch(PAGE, { fetch: () => new Response(body, { headers: FRESH }) });
    const other = await httpCache(halo).fetch(PAGE, { fetch: () => new Response() });
    await slow.text();
    expect(other.headers.get("cache-status")).toContain("slow-body");
    // At the caller's own level, a near cache would repeat for a minute that the flag of a slow body is absent.
    const reads = edge.seen.filter(({ method, headers }) => method === "GET" && !headers.has("halo-fill"));
    expect(new Set(reads.map(({ headers }) => headers.get("halo-consistency")))).toEqual(new Set(["eventual"]));
  });

  test("a stale response is no longer served once its replacement has turned out too large", async () => {
    const site = new Site({ "Cache-Control": "max-age=60, stale-if-error=600" });
    await site.visit();
    site.skip(60);
    await site.visit({ fetch: () => new Response(new Uint8Array(BODY_BYTES_MAX + 1), { headers: FRESH }) });
    expect(await site.visit()).toMatchObject({ body: "2", note: "Halo; fwd=bypass; detail=large-body" });
  });

  test("a request's body may be a stream", async () => {
    const site = new Site();
    await site.visit({ method: "POST", body: new Response("sent").body, duplex: "half" });
    expect(await site.asked[0]?.text()).toBe("sent");
  });

  test("an endless body is passed on, and ends with its caller", async () => {
    const site = new Site();
    const cancel = vi.fn();
    const endless = new ReadableStream({ pull: (controller) => controller.enqueue(new Uint8Array(MIB)), cancel });
    const response = await site.fetch({ fetch: () => new Response(endless, { headers: FRESH }) });
    expect((await site.visit()).note).toContain("large-body");
    let bytes = 0;
    for await (const chunk of response.body ?? []) {
      bytes += chunk.length;
      if (bytes > 2 * BODY_BYTES_MAX) break;
    }
    expect(cancel).toHaveBeenCalled();
  });

  test("a recording ends when the origin stalls, or when slow callers hold the memory", async () => {
    const outcomes: unknown[] = [];
    const record = async (body: Uint8Array | ReadableStream, withinMs = 60_000) => {
      const recording = new Recording(new Response(body));
      await recording.record(withinMs, async (got) => void outcomes.push(typeof got === "string" ? got : "whole"));
      return recording;
    };
    await record(new ReadableStream(), 0);
    const large = new Uint8Array(SHARE_BYTES_MAX / 2);
    for (const held of [await record(large), await record(large), await record(new Uint8Array(1))]) held.skip();
    const slow = await record(large);
    vi.setSystemTime(Date.now() + RESERVATION_MS);
    (await record(large)).skip();
    await expect(slow.stream().getReader().read()).rejects.toThrow("too slowly");
    expect(outcomes).toEqual(["slow-body", "whole", "no-memory", "whole", "whole", "whole"]);
  });

  test.for([INLINE_BYTES_MAX, MIB])(
    "a body of over %i bytes has ranges, and is loaded again if evicted",
    async (size) => {
      const site = new Site();
      const text = `${"x".repeat(size)}end`;
      site.origin = ({ headers }) =>
        headers.has("if-none-match") ? notModified() : new Response(text, { headers: TAGGED });
      await site.visit();
      for (const seconds of [0, 3_000, 3_000]) {
        site.skip(seconds);
        expect(await site.visit({ headers: { Range: "bytes=-4" } })).toMatchObject({ status: 206, body: "xend" });
      }
      expect(site.asked).toHaveLength(3);
      await site.halo.purge({ prefixes: [`halo:response:${PAGE} `] });
      expect(await site.visit()).toMatchObject({ body: text, note: expect.stringContaining("stored") });
    },
  );
});

describe("a slow origin", () => {
  async function staleSite(delayMs: number, window = ", stale-if-error=30") {
    // The shard ends a caller's wait only if the date moves.
    vi.useRealTimers();
    const site = new Site({ "Cache-Control": `max-age=60${window}` });
    await site.visit();
    site.halo.clock.advance(60_000);
    site.origin = () => later(delayMs, new Response("new", { headers: FRESH }));
    return site;
  }

  test("leaves all callers with the stale response after a second, and its answer is stored later", async () => {
    const site = await staleSite(5_000);
    for (const { body, note } of await together(site))
      expect([body, note]).toEqual(["1", expect.stringMatching(/hit; .*detail=origin-slow/)]);
    expect([(await site.visit()).body, site.asked.length]).toEqual(["new", 2]);
  });

  test.for([
    ["within a second", 900, undefined, {}],
    ["without stale-if-error", 5_000, "", {}],
    ["without waitUntil", 5_000, undefined, { waitUntil: undefined }],
  ] as const)("is awaited %s", async ([, delayMs, window, init]) => {
    const site = await staleSite(delayMs, window);
    expect((await site.visit(init)).body).toBe("new");
  });
});

test("a request to the origin bypasses the runtime's own cache, which a purge would not reach", async () => {
  const fetch = vi.spyOn(globalThis, "fetch").mockResolvedValue(new Response());
  onTestFinished(() => fetch.mockRestore());
  for (const isShared of [true, false]) await fetchUncached(new Request(PAGE), isShared);
  await fetchUncached(Object.assign(new Request(PAGE), { cf: { polish: "off", cacheTtl: 60 } }), false, { own: 1 });
  expect(fetch.mock.calls.map(([, init]) => init)).toEqual([
    { cache: "no-store" },
    {},
    { own: 1, cf: { polish: "off", cacheTtl: -1, cacheLevel: "bypass" } },
  ]);
});

test.for(["GET", "POST"])("the option fetch gets only the request of a %s, so a bound fetch fits", async (method) => {
  const fetch = vi.fn((request: Request, init?: RequestInit) => new Response(new Request(request, init).method));
  expect((await new Site().visit({ method, fetch })).body).toBe(method);
  expect(fetch.mock.calls).toEqual([[expect.any(Request)]]);
});

test.for(["cf", "fetcher", "encodeResponseBody", "dispatcher"])(
  "a GET or HEAD refuses the option %s, which is in no key, even if it would hit or bypass the cache",
  async (name) => {
    const site = new Site();
    await site.visit({ [name]: undefined });
    for (const init of [{}, { method: "head" }, { headers: { Cookie: "a=b" } }])
      await expect(site.fetch({ ...init, [name]: {} })).rejects.toMatchObject({
        name: "HaloInvalidRequestError",
        message: expect.stringContaining(`no option "${name}"`),
      });
    expect(site.asked).toHaveLength(1);
  },
);

test("a POST is sent through its dispatcher", async () => {
  const dispatch = vi.fn(() => {
    throw new Error("not connected");
  });
  const init = { method: "POST", dispatcher: { dispatch } } as unknown as RequestInit;
  await expect(httpCache(new Site().halo).fetch(PAGE, init)).rejects.toThrow("fetch failed");
  expect(dispatch).toHaveBeenCalledOnce();
});

test("a stale response ages while its origin is silent", async () => {
  const site = new Site({ "Cache-Control": "max-age=60, stale-if-error=30" });
  await site.visit();
  site.skip(60);
  await site.visit({ fetch: () => down().finally(() => site.skip(20)) });
  site.skip(10);
  await expect(site.visit({ fetch: down })).rejects.toThrow("fetch failed");
});

test("without waitUntil, a response is stored when its body ends, and the test clock ages it", async () => {
  const site = new Site({});
  await site.visit({ waitUntil: undefined, ttlMs: 60_000 });
  site.halo.clock.advance(59_000);
  expect((await httpCache(site.halo).match(PAGE))?.headers.get("age")).toBe("59");
  site.halo.clock.advance(1_000);
  expect(await httpCache(site.halo).match(PAGE)).toBeUndefined();
});

test("if Halo fails or has something else under the key, the origin answers", async () => {
  const site = new Site();
  await site.halo.set(`halo:response:${PAGE}`, "no response");
  expect(await site.visit()).toMatchObject({ body: "1", note: "Halo; fwd=bypass; detail=unreadable" });
  site.halo.binding.request = down;
  expect(await site.visit()).toMatchObject({ body: "2", note: "Halo; fwd=bypass; detail=halo-network" });
  expect((await site.visit({ method: "POST" })).note).toContain("not-invalidated");
  await expect(site.fetch({ ttlMs: -500 })).rejects.toMatchObject({ slug: "malformed-ttl" });
});

describe.for(["stale-while-revalidate", "stale-if-error"])("a refresh behind %s", (directive) => {
  const slowly = (origin: () => Response | Promise<Response>) => () => later(2_000, undefined).then(origin);
  const streamed = (source: { pull?: () => Promise<void> }) =>
    new Response(new ReadableStream(source), { headers: FRESH });

  test.for<[string, (site: Site, caller: AbortController) => Response | Promise<Response>]>([
    ["nothing", () => new Response("new", { headers: FRESH })],
    ["origin-error", down],
    ["origin-503", () => new Response(null, { status: 503 })],
    ["origin-slow", () => new Promise(() => undefined)],
    ["slow-body", () => streamed({})],
    ["broken-body", () => streamed({ pull: down })],
    ["aborted", (_, caller) => Promise.reject(caller.abort())],
    [
      "store-refused",
      ({ halo }) => {
        halo.faults.unavailable();
        return new Response("new", { headers: FRESH });
      },
    ],
  ])("logs %s", async ([reason, origin]) => {
    const site = new Site({ "Cache-Control": `max-age=60, ${directive}=600` });
    const [logged, caller] = [watchRefreshLog(), new AbortController()];
    await site.visit();
    site.skip(61);
    site.origin = slowly(() => origin(site, caller));
    expect(await (await site.fetch({ signal: caller.signal })).text()).toBe("1");
    await later(2 * LOAD_MS, undefined);
    expect(logged()).toEqual(reason === "nothing" ? [] : [failedRefresh(reason)]);
  });
});

test("a failed miss logs no refresh, because its caller gets the error", async () => {
  const [site, logged] = [new Site(), watchRefreshLog()];
  site.origin = down;
  await expect(site.visit()).rejects.toThrow("fetch failed");
  expect(logged()).toEqual([]);
});

// A page behind the middleware is keyed by what its handler has read: variables of earlier middleware, and the visitor's location.

import { type Context, Hono as Hono5, type MiddlewareHandler } from "hono";
import { stream as stream5 } from "hono/streaming";
import { startTime, timing } from "hono/timing";
import { validator } from "hono/validator";
import { Hono as Hono4 } from "hono-4";
import { stream as stream4 } from "hono-4/streaming";
import { describe, expect, test, vi } from "vitest";
import { type CacheOptions, cache } from "../../../client/adapters/hono.ts";
import { httpCache } from "../../../client/adapters/http.ts";
import { bytes } from "../../../client/index.ts";
import { PASS_MS, VALUES_MAX } from "../../../client/responses/churn.ts";
import { decodeRecord, encodeRecord } from "../../../client/responses/record.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { PAGE, stopDate } from "./site.ts";

stopDate();

const HONO_5 = { version: 5, Hono: Hono5, stream: stream5 };
const HONO_4 = { version: 4, Hono: Hono4, stream: stream4 } as unknown as typeof HONO_5;

interface Visitor {
  readonly variables?: Record<string, unknown>;
  readonly cf?: object;
  readonly headers?: Record<string, string>;
}
type Page = (c: Context) => unknown;

const cfOf = (c: Context) => Object(c.req.raw).cf;
const textOf = (value: unknown) => (typeof value === "string" ? value : `${JSON.stringify(value)}`);

/** A body that reads only after the handler has returned, and after the cache has stopped waiting for it. */
const late =
  (read: Page): Page =>
  (c) => {
    const pull = async (controller: ReadableStreamDefaultController) => {
      await new Promise((resolve) => setTimeout(resolve, 30));
      controller.enqueue(new TextEncoder().encode(textOf(read(c))));
      controller.close();
    };
    return c.body(new ReadableStream({ pull }));
  };

describe.for([HONO_4, HONO_5])("Hono $version", ({ Hono, stream }) => {
  function site(page: Page, options: Partial<CacheOptions> = {}, earlier: MiddlewareHandler = (_, next) => next()) {
    const halo = createTestHalo();
    const app = new Hono<{ Bindings: Visitor }>()
      .use(earlier, (c, next) => {
        for (const [name, value] of Object.entries(c.env.variables ?? {})) c.set(name as never, value as never);
        return next();
      })
      .use(cache({ halo, ttlMs: 600_000, ...options }))
      .get("*", async (c) => {
        const result = await page(c);
        return result instanceof Response ? result : c.text(textOf(result));
      });
    async function visit(visitor: Visitor = {}) {
      const request = Object.assign(new Request(PAGE, { headers: visitor.headers }), visitor.cf && { cf: visitor.cf });
      const response = await app.fetch(request, visitor);
      const { headers, status } = response;
      return { status, headers, note: headers.get("cache-status") ?? "", body: await response.text() };
    }
    /** Visits with each visitor in four rounds. Returns the distinct bodies of each, and whether the last round has only hits. */
    async function rounds(...visitors: Visitor[]) {
      const [bodies, notes] = [visitors.map(() => new Set<string>()), [] as string[]];
      for (let round = 0; round < 4; round++) {
        for (const [at, visitor] of visitors.entries()) {
          const { body, note } = await visit(visitor);
          bodies[at]?.add(body);
          notes[at] = note;
        }
      }
      return {
        bodies: bodies.map((seen) => [...seen].join(" or ")),
        isCached: notes.every((note) => note.includes("; hit")),
      };
    }
    return { halo, visit, rounds };
  }

  const withA = (...values: unknown[]) => values.map((a) => ({ variables: a === undefined ? {} : { a } }));

  describe("the data of an earlier validator", () => {
    const visitors = ["192.0.2.1", "192.0.2.2"].map((address) => ({ headers: { "CF-Connecting-IP": address } }));
    const ofAddress = validator("header", (headers) => ({ address: headers["cf-connecting-ip"] }));
    const read: Page = (c) => Object(c.req.valid("header" as never)).address;

    test.for<[string, Page]>([
      ["its handler", read],
      ["a streamed body", late(read)],
    ])("is an input of a page if %s reads it", async ([, page]) => {
      const bodies = ["192.0.2.1", "192.0.2.2"];
      expect(await site(page, {}, ofAddress).rounds(...visitors)).toEqual({ bodies, isCached: true });
    });

    test.for<[string, Page, Partial<CacheOptions>, MiddlewareHandler]>([
      ["no code reads it", () => "page", {}, ofAddress],
      ["it comes from the URL", (c) => c.req.valid("query" as never), {}, validator("query", () => "page")],
      ["it is ignored", (c) => read(c) && "page", { ignoreVariables: ["req.valid.header"] }, ofAddress],
    ])("leaves one copy for all visitors if %s", async ([, page, options, earlier]) => {
      const { visit } = site(page, options, earlier);
      await visit(visitors[0]);
      expect(await visit(visitors[1])).toMatchObject({ body: "page", note: expect.stringContaining("; hit") });
    });
  });

  describe("variables", () => {
    test.for<[string, Page]>([
      ["c.get", (c) => c.get("a")],
      ["c.var", (c) => c.var.a],
      ["a copy of c.var", (c) => ({ ...c.var }).a],
      ["a streamed body", late((c) => c.get("a"))],
    ])("a page varies by one that it reads with %s", async ([, page]) => {
      const visitors = withA(undefined, "x", null, 1, { id: 1 }, { id: 2 });
      const bodies = ["undefined", "x", "null", "1", '{"id":1}', '{"id":2}'];
      expect(await site(page).rounds(...visitors)).toEqual({ bodies, isCached: true });
    });

    test.for<[string, Page]>([
      ["in", (c) => "a" in c.var],
      ["Object.keys", (c) => Object.keys(c.var).length > 0],
    ])("a page varies by whether one is set, with %s", async ([, page]) => {
      expect(await site(page).rounds(...withA(undefined, 1))).toEqual({ bodies: ["false", "true"], isCached: true });
    });

    test("pages that read different variables stay beside each other", async () => {
      const { rounds } = site((c) => (c.get("a") ? c.get("b") : c.get("c")));
      const visitors = [0, 1, 2, 3].map((at) => ({ variables: { a: at % 2, b: `b${at}`, c: `c${at}` } }));
      expect(await rounds(...visitors)).toEqual({ bodies: ["c0", "b1", "c2", "b3"], isCached: true });
    });

    test("a value counts as it was before the handler changed it", async () => {
      const { visit } = site((c) => c.get("a").splice(0).join());
      const seen = [];
      for (const a of [["x"], [], ["x"]]) seen.push(await visit({ variables: { a } }));
      expect(seen.map(({ body, note }) => [body, note.includes("hit")])).toEqual([
        ["x", false],
        ["", false],
        ["x", true],
      ]);
    });

    const logger: MiddlewareHandler = async (c, next) => {
      await next();
      void [c.get("a"), cfOf(c)?.city, c.req.header("CF-Connecting-IP")];
    };
    test.for<[string, Page, Partial<CacheOptions>?, MiddlewareHandler?]>([
      ["no code reads", () => "page"],
      ["the handler has set itself", (c) => [c.set("a", "own"), c.get("a")]],
      ["Hono's requestId holds", (c) => typeof c.get("requestId")],
      ["ignoreVariables lists", (c) => typeof c.get("a"), { ignoreVariables: ["a"] }],
      ["Hono's timing holds", (c) => [startTime(c, "db")], {}, timing()],
      ["an earlier logger reads after next()", () => "page", {}, logger],
    ])("a value that %s does not count", async ([, page, options, earlier]) => {
      const { visit } = site(page, options, earlier);
      const visitor = (a: string) => ({ variables: { a, requestId: a }, cf: { city: a } });
      await visit(visitor("1"));
      expect((await visit(visitor("2"))).note).toContain("hit");
    });

    test.for([Promise.resolve(1), "x".repeat(100_000)])(
      "a page that reads one without a text is not stored (%#)",
      async (a) => {
        const { visit } = site((c) => typeof c.get("a"));
        for (let round = 0; round < 2; round++)
          expect((await visit({ variables: { a } })).note).toContain("detail=variable");
      },
    );

    test("no value is stored or shown", async () => {
      const { halo, visit } = site((c) => c.get("a").length);
      const replies = [await visit({ variables: { a: "secret 1" } }), await visit({ variables: { a: "secret 2" } })];
      expect(replies[1]?.note).toContain('differs="var:a"');
      const stored = [];
      for await (const { key } of halo.scan()) stored.push(key, new TextDecoder().decode(await halo.get(key, bytes)));
      expect(stored).toHaveLength(4);
      expect(`${stored} ${replies.map(({ headers }) => [...headers])}`).not.toContain("secret");
    });

    test("one that differs in each request stops the writes of its URL for a while, and is named", async () => {
      const { halo, visit } = site((c) => [c.get("trace"), c.get("a")]);
      const next = () => visit({ variables: { trace: crypto.randomUUID(), a: 1 } });
      for (let at = 0; at < 3 * VALUES_MAX; at++) await next();
      expect((await next()).note).toBe('Halo; fwd=bypass; detail=changing-variable; differs="var:trace"');
      expect(await halo.count()).toBeLessThanOrEqual(VALUES_MAX + 1);
      vi.setSystemTime(Date.now() + PASS_MS);
      expect((await next()).note).toContain("stored");
    });

    test("one that only an earlier page has read stops counting", async () => {
      let isMissing = true;
      const { visit } = site((c) => (isMissing ? c.text(c.get("trace"), 404) : "page"));
      const next = () => visit({ variables: { trace: crypto.randomUUID() } });
      await next();
      isMissing = false;
      for (let at = 0; at < VALUES_MAX; at++) await next();
      vi.setSystemTime(Date.now() + PASS_MS);
      await next();
      expect((await next()).note).toContain("hit");
    });

    test("a page that reads one of two symbols with the same description is not stored", async () => {
      const keys = [Symbol("key"), Symbol("key")];
      const earlier: MiddlewareHandler = (c, next) => {
        for (const [at, key] of keys.entries()) c.set(key as never, `${c.env.cf.city}${at}` as never);
        return next();
      };
      const { rounds } = site((c) => c.get(keys[0] as never), {}, earlier);
      expect(await rounds({ cf: { city: "A" } }, { cf: { city: "B" } })).toEqual({
        bodies: ["A0", "B0"],
        isCached: false,
      });
    });

    test("many values do not stop the writes of a URL that has hits", async () => {
      const { visit } = site((c) => c.get("a"));
      for (let a = 0; a < 3 * VALUES_MAX; a++) {
        await visit({ variables: { a } });
        expect((await visit({ variables: { a } })).note).toContain("hit");
      }
    });
  });

  describe("location", () => {
    const from = (country: string, city = "A") => ({
      cf: { country, city },
      headers: { "CF-IPCountry": country, "CF-Connecting-IP": city, Forwarded: `for=${city};proto=https` },
    });

    test.for<[string, Page]>([
      ["request.cf", (c) => cfOf(c)?.country],
      ["its header", (c) => c.req.header("CF-IPCountry")],
      ["a streamed body", late((c) => cfOf(c)?.country)],
    ])("a page varies by the country in %s", async ([, page]) => {
      const seen = await site(page).rounds({}, from("DE"), from("US"), from("US", "B"));
      expect(seen).toEqual({ bodies: ["undefined", "DE", "US", "US"], isCached: true });
    });

    test.for<[string, Page]>([
      ["the city", (c) => cfOf(c).city],
      ["all of request.cf", (c) => structuredClone(cfOf(c)).city],
      ["the address", (c) => c.req.header("CF-Connecting-IP")],
      ["the address in Forwarded", (c) => c.req.header("Forwarded")?.[4]],
      ["the city in a streamed body", late((c) => cfOf(c).city)],
    ])("a page that reads %s is not stored", async ([, page]) => {
      const { rounds, visit } = site(page);
      expect(await rounds(from("DE", "A"), from("DE", "B"))).toEqual({ bodies: ["A", "B"], isCached: false });
      expect((await visit(from("DE"))).note).toContain("detail=location");
    });

    test("nor is one that reads a part which its first visitor lacks", async () => {
      const seen = await site((c) => cfOf(c).city).rounds({ cf: { country: "DE" } }, from("DE", "B"));
      expect(seen.bodies).toEqual(["undefined", "B"]);
    });

    test.for<[string, Page]>([
      ["CF-IPCity", (c) => cfOf(c).city],
      ["CF-Connecting-IP", (c) => c.req.header("CF-Connecting-IP")],
    ])("with %s in keyHeaders, each value has a copy", async ([name, page]) => {
      const seen = await site(page, { keyHeaders: [name] }).rounds(from("DE", "A"), from("DE", "B"));
      expect(seen).toEqual({ bodies: ["A", "B"], isCached: true });
    });

    test.for<[string, Page]>([
      ["a copy of the request", (c) => new Request(c.req.raw).headers.get("CF-IPCountry") ?? "none"],
      ["a listing of its headers", (c) => c.req.header()["cf-ipcountry"] ?? "none"],
      ["near", (c) => createTestHalo().near(c.req.raw) && "none"],
    ])("%s is no read", async ([, page]) => {
      const { visit } = site(page);
      await visit({});
      const { Forwarded: _, ...headers } = from("DE").headers;
      expect(await visit({ ...from("DE"), headers })).toMatchObject({
        body: "none",
        note: expect.stringContaining("hit"),
      });
    });

    test("a page varies by what the cached application inside it has read", async () => {
      const inner = new Hono()
        .use(cache({ halo: createTestHalo(), ttlMs: 600_000 }))
        .get("*", (c) => c.text(cfOf(c).country));
      for (const country of ["DE", "US"])
        await (await inner.fetch(Object.assign(new Request(PAGE), { cf: { country } }))).text();
      const seen = await site((c) => inner.fetch(c.req.raw)).rounds(
        { cf: { country: "DE" } },
        { cf: { country: "US" } },
      );
      expect(seen).toEqual({ bodies: ["DE", "US"], isCached: true });
    });
  });

  test("no body of stream() is stored, and a body that is passed on as a stream is", async () => {
    const { visit } = site((c) => stream(c, async (body) => void (await body.write("tea"))));
    for (let round = 0; round < 3; round++)
      expect(await visit()).toMatchObject({ body: "tea", note: expect.stringContaining("detail=stream-helper") });
    expect(await site(late(() => "tea")).rounds({})).toEqual({ bodies: ["tea"], isCached: true });
  });

  test("a page sees the country if a condition has the mark of a version", async () => {
    const { visit } = site((c) => c.html(cfOf(c)?.country ?? "nowhere", 200, { ETag: '"a"' }));
    const VERSION = { id: "1", tag: "", timestamp: "" };
    const headers = { Range: "bytes=0-", "If-Range": '"a-halo01234567"' };
    for (const country of ["DE", "FR"])
      expect((await visit({ cf: { country }, headers, VERSION } as Visitor)).body).toBe(country);
  });

  test("a page that was stored without its inputs is missed once", async () => {
    const { halo, visit } = site((c) => `${c.get("a")}`);
    const key = `halo:response:${PAGE}`;
    await (await httpCache(halo).fetch(PAGE, { ttlMs: 600_000, fetch: () => new Response("another's") })).text();
    const { index, response } = decodeRecord((await halo.get(key, bytes)) as never);
    await halo.set(key, encodeRecord({ index: index && { ...index, inputs: undefined }, response }), bytes, {
      ttlMs: 600_000,
    });
    expect(await visit()).toMatchObject({ body: "undefined", note: "Halo; fwd=uri-miss; fwd-status=200; stored" });
    expect((await visit()).note).toContain("hit");
  });

  test("tags works if Hono throws for the parameters of no route, as 4.12 does", async () => {
    const earlier: MiddlewareHandler = ({ req }, next) => {
      const param = req.param.bind(req);
      req.param = ((name: never) => (req.routeIndex < 0 ? Object(null).a.b : param(name))) as never;
      return next();
    };
    expect(await site(() => "page", { tags: () => ["a"] }, earlier).rounds({})).toEqual({
      bodies: ["page"],
      isCached: true,
    });
  });

  test.for<[string, (c: Context) => unknown]>([
    ["get", (c) => Object.defineProperty(c, "get", { value: c.get, configurable: false, writable: false })],
    ["var", (c) => Object.setPrototypeOf(c, Object.create(Object.getPrototypeOf(c), { var: { value: {} } }))],
    ["newResponse", (c) => Object.defineProperty(c, "newResponse", { value: undefined })],
    ["routeIndex", (c) => Object.defineProperty(c.req, "param", { value: () => ({ id: "1" }), writable: true })],
  ])("if Hono defeats the hook of %s, the request fails, and no page is stored", async ([, defeat]) => {
    vi.spyOn(console, "error").mockImplementation(() => {});
    const earlier: MiddlewareHandler = async (c, next) => {
      defeat(c);
      await next();
    };
    const { visit } = site(() => "page", { tags: () => [] }, earlier);
    const [first, second] = [await visit(), await visit()];
    expect([first.status, second.note.includes("hit")]).toEqual([500, false]);
  });
});

// What the middleware does for pages without being asked: it follows the Worker's version, stores no nonce, and shows
// `tags` the handler's route parameters.

import { type Context, Hono as Hono5, type MiddlewareHandler } from "hono";
import { every as every5 } from "hono/combine";
import { NONCE as NONCE_5, secureHeaders as secureHeaders5 } from "hono/secure-headers";
import { Hono as Hono4 } from "hono-4";
import { every as every4 } from "hono-4/combine";
import { NONCE as NONCE_4, secureHeaders as secureHeaders4 } from "hono-4/secure-headers";
import { describe, expect, test } from "vitest";
import { type CacheOptions, cache } from "../../../client/adapters/hono.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { PAGE, stopDate } from "./site.ts";

stopDate();

const HONO_5 = { version: 5, Hono: Hono5, every: every5, NONCE: NONCE_5, secureHeaders: secureHeaders5 };
const HONO_4 = {
  version: 4,
  Hono: Hono4,
  every: every4,
  NONCE: NONCE_4,
  secureHeaders: secureHeaders4,
} as unknown as typeof HONO_5;

const MODIFIED = "Wed, 31 Dec 2025 12:00:00 GMT";
const pass: MiddlewareHandler = (_, next) => next();
const metadataOf = (id: string) => ({ id, tag: "", timestamp: "2026-01-01T00:00:00Z" });

async function replyOf(pending: Response | Promise<Response>) {
  const response = await pending;
  const { status, headers } = response;
  const note = headers.get("cache-status") ?? "";
  return { status, headers, note, isHit: note.includes("; hit"), body: await response.text() };
}

describe.for([HONO_4, HONO_5])("Hono $version", ({ Hono, every, NONCE, secureHeaders }) => {
  describe("versions", () => {
    /** A site whose page names the version that has rendered it. */
    function site(headers: Record<string, string> = {}, options: Partial<CacheOptions> = {}) {
      const halo = createTestHalo();
      const loads: Request[] = [];
      const app = new Hono<{ Bindings: { BUILD: string } }>();
      app.use(cache({ halo, ttlMs: 60_000, tags: ["pages"], ...options })).all("*", (c) => {
        loads.push(c.req.raw);
        const type = c.req.header("X-Type") ?? "text/html; charset=UTF-8";
        return c.body(`build ${c.env.BUILD}`, 200, { "Content-Type": type, ...headers });
      });
      const visit = (id: string, init: RequestInit = {}, bindings: object = { ANY_NAME: metadataOf(id) }) =>
        replyOf(app.request(PAGE, init, { BUILD: id, ...bindings }));
      return { halo, app, loads, visit };
    }

    test("each version loads its page once, also while they take turns", async () => {
      const { visit, loads } = site();
      for (const id of "1212321") expect((await visit(id)).body).toBe(`build ${id}`);
      expect(loads).toHaveLength(3);
    });

    test.for([
      ["TEXT/HTML", "build 2"],
      ["application/xhtml+xml", "build 2"],
      ["application/json", "build 1"],
      ["text/html-fragment", "build 1"],
    ] as const)("after a deployment, %s is from %s", async ([type, body]) => {
      const { visit } = site({ "Content-Type": type });
      await visit("1");
      expect((await visit("2")).body).toBe(body);
    });

    test("Cache-Status does not name the version as a header that could be ignored", async () => {
      const { visit } = site();
      await visit("1");
      expect((await visit("2")).note).toBe("Halo; fwd=vary-miss; fwd-status=200; stored");
      expect((await visit("2", { headers: { "X-Other": "1" } })).note).toContain('; differs="x-other"');
    });

    test("a 404 does not hide the page that a deployment has added", async () => {
      const app = new Hono<{ Bindings: { V: { id: string } } }>().use(cache({ halo: createTestHalo(), ttlMs: 60_000 }));
      app.get("*", (c) => (c.env.V.id === "1" ? c.notFound() : c.html("page")));
      const visit = (id: string) => replyOf(app.request(PAGE, {}, { V: metadataOf(id) }));
      const replies = [await visit("1"), await visit("1"), await visit("2")];
      expect(replies.map(({ status, isHit }) => `${status} ${isHit}`)).toEqual(["404 false", "404 true", "200 false"]);
    });

    test("without the binding, a page outlives a deployment", async () => {
      const { visit } = site();
      const others = { SERVICE: new Proxy({}, { get: () => () => {} }), NONE: null, ITEM: { id: "7" } };
      await visit("1", {}, others);
      expect(await visit("2", {}, { ...others, ITEM: { id: "8" } })).toMatchObject({ body: "build 1", isHit: true });
    });

    test("a variable that looks like the binding does not hide it", async () => {
      const { visit } = site();
      for (const id of "12")
        expect((await visit(id, {}, { POST: metadataOf("茶\n"), REAL: metadataOf(id) })).body).toBe(`build ${id}`);
    });

    test("a visitor cannot choose the version, with or without the binding", async () => {
      const { visit } = site();
      await visit("1");
      const init = { headers: { Version: "1", "Worker-Version": "1" } };
      expect([(await visit("2", init)).body, (await visit("3", init, {})).body]).toEqual(["build 2", "build 3"]);
      expect(await visit("1")).toMatchObject({ body: "build 1", isHit: true });
    });

    test.for([undefined, "Origin,Accept"])(
      "the handler sees no version, and the visitor sees Vary %s",
      async (vary) => {
        const { visit, loads } = site({ ETag: '"a"', ...(vary && { Vary: vary }) });
        const conditions = [{}, {}, { "If-None-Match": '"a"' }, { Range: "bytes=0-1" }, { Cookie: "a=1" }];
        for (const init of [...conditions.map((headers) => ({ headers })), { method: "HEAD" }, { method: "POST" }])
          expect((await visit("1", init)).headers.get("vary")).toBe(vary ?? null);
        expect(loads.map(({ headers }) => [...headers.keys()].some((name) => name.includes("version")))).toEqual([
          false,
          false,
          false,
        ]);
      },
    );

    test("the reply of an error handler names no version", async () => {
      const tags = () => {
        throw new Error("broken");
      };
      const { app, visit } = site({}, { tags });
      app.onError((_, c) => c.text("error", 500));
      const { status, headers } = await visit("1");
      expect([status, headers.get("vary")]).toEqual([500, null]);
    });

    test.for(["tag", "key", "POST"])("a purge by %s reaches all versions", async (by) => {
      const { halo, visit } = site();
      for (const id of "123") await visit(id);
      if (by === "POST") await visit("2", { method: "POST" });
      else await halo.purge(by === "tag" ? { tags: ["pages"] } : { keys: [`halo:response:${PAGE}`] });
      for (const id of "321") expect((await visit(id)).isHit).toBe(false);
    });

    test("a date never confirms a page, on a miss or on a hit, but its ETag does", async () => {
      const { visit } = site({ "Last-Modified": MODIFIED, ETag: '"a"' });
      const statusOf = async (id: string, headers: Record<string, string>) => (await visit(id, { headers })).status;
      for (const id of "1212") expect(await statusOf(id, { "If-Modified-Since": MODIFIED })).toBe(200);
      expect(await statusOf("1", { Range: "bytes=6-", "If-Range": MODIFIED })).toBe(200);
      const tag = (await visit("1")).headers.get("etag") ?? "";
      expect(await statusOf("1", { Range: "bytes=6-", "If-Range": tag })).toBe(206);
      expect(await statusOf("1", { "If-None-Match": tag })).toBe(304);
      for (const id of "233") expect(await statusOf(id, { "If-None-Match": tag })).toBe(200);
      expect(await statusOf("2", { Range: "bytes=6-", "If-Range": tag })).toBe(200);
    });

    test.for([
      ['"a"', /^"a-halo[\da-f]{8}"$/],
      ['W/"a"', /^W\/"a-halo[\da-f]{8}"$/],
      ['"a-build-7"', /^"a-build-7"$/],
    ] as const)("the ETag %s names the version once", async ([ETag, shown]) => {
      const { visit } = site({ ETag });
      for (const headers of [{}, {}, { Cookie: "a=1" }] as Record<string, string>[])
        expect((await visit("build-7", { headers })).headers.get("etag")).toMatch(shown);
    });

    test("the handler gets its own ETag back, but not in the condition of another version's copy", async () => {
      const { visit, loads } = site({ ETag: '"a"' });
      const tag = (await visit("1")).headers.get("etag") ?? "";
      const seen = async (id: string, name: string, init: RequestInit = {}) => {
        await visit(id, { ...init, headers: { Cookie: "a=1", [name]: `"b", ${tag}` } });
        return loads.at(-1)?.headers.get(name);
      };
      expect([await seen("1", "If-None-Match"), await seen("2", "If-None-Match")]).toEqual(['"b", "a"', `"b", ${tag}`]);
      expect(await seen("2", "If-Match", { method: "PUT", body: "new" })).toBe('"b", "a"');
      expect(await loads.at(-1)?.text()).toBe("new");
    });

    test("the handler's 304 has the ETag of the visitor's copy", async () => {
      const app = new Hono().use(cache({ halo: createTestHalo(), ttlMs: 60_000 }));
      const headers = { ETag: '"a"' };
      app.get("/", (c) =>
        c.req.header("If-None-Match") === '"a"' ? c.body(null, 304, headers) : c.html("a", 200, headers),
      );
      const visit = (more: object) =>
        replyOf(app.request("/", { headers: { Cookie: "a=1", ...more } }, { V: metadataOf("1") }));
      const tag = (await visit({})).headers.get("etag");
      const again = await visit({ "If-None-Match": tag });
      expect([again.status, again.headers.get("etag")]).toEqual([304, tag]);
    });

    test("a date confirms other types", async () => {
      const { visit } = site({ "Last-Modified": MODIFIED, "Content-Type": "text/css" });
      for (const id of "12") expect((await visit(id, { headers: { "If-Modified-Since": MODIFIED } })).status).toBe(304);
    });

    test("a HEAD or a range never gets another version's page", async () => {
      const { visit } = site();
      for (const id of "12") {
        expect((await visit(id, { method: "HEAD" })).isHit).toBe(false);
        await visit(id);
        expect((await visit(id, { method: "HEAD" })).isHit).toBe(true);
      }
      for (const id of "312") expect((await visit(id, { headers: { Range: "bytes=6-" } })).body).toBe(id);
    });

    test("JSON and HTML at one URL both stay cached", async () => {
      const { visit } = site();
      const both = async (id: string) => [await visit(id, { headers: { "X-Type": "a/json" } }), await visit(id)];
      for (const id of "12") {
        for (let round = 0; round < 2; round++) await both(id);
        expect(await both(id)).toMatchObject([{ isHit: true }, { isHit: true, body: `build ${id}` }]);
      }
    });

    test("the pages of old versions expire, so many deployments do not add up", async () => {
      const { halo, visit, loads } = site();
      for (let id = 0; id < 12; id++) {
        for (let round = 0; round < 2; round++) expect((await visit(`${id}`)).body).toBe(`build ${id}`);
        halo.clock.advance(1_800_000);
      }
      expect(loads).toHaveLength(12);
      expect((await visit("11")).note).toContain("fwd=stale");
      for (const id of "018") expect((await visit(id)).note).toContain("fwd=vary-miss");
    });
  });

  describe("nonces", () => {
    function site(render: (c: Context, nonce: string) => Response, isCacheFirst = false) {
      const halo = createTestHalo();
      const policy = secureHeaders({ contentSecurityPolicy: { scriptSrc: [NONCE] } });
      const cached = cache({ halo, ttlMs: 60_000 });
      const app = new Hono().use(isCacheFirst ? cached : policy, isCacheFirst ? policy : cached);
      app.get("*", (c) => render(c, c.get("secureHeadersNonce") ?? ""));
      return { halo, visit: (headers: Record<string, string> = {}) => replyOf(app.request(PAGE, { headers })) };
    }

    test.for([false, true])("each visitor gets its own nonce (cache first: %s)", async (isCacheFirst) => {
      const { visit } = site((c, nonce) => c.html(nonce), isCacheFirst);
      const replies = [await visit(), await visit(), ...(await Promise.all([visit(), visit()]))];
      for (const { body, headers } of replies)
        expect(headers.get("content-security-policy")).toBe(`script-src 'nonce-${body}'`);
      expect(new Set(replies.map(({ body }) => body)).size).toBe(4);
      expect(replies.map(({ note }) => note)).toEqual([
        "Halo; fwd=uri-miss; fwd-status=200",
        ...Array(3).fill("Halo; fwd=bypass; detail=nonce"),
      ]);
    });

    test("a nonce is found across chunks, and its stream is not held back", async () => {
      const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
      const [writer, encoder] = [writable.getWriter(), new TextEncoder()];
      let sent = "";
      const app = new Hono()
        .use(secureHeaders({ contentSecurityPolicy: { scriptSrc: [NONCE] } }))
        .use(cache({ halo: createTestHalo(), ttlMs: 60_000 }))
        .get("*", (c) => {
          if (sent !== "") return c.text("next");
          sent = c.get("secureHeadersNonce") ?? "";
          return c.body(readable);
        });
      const text = (await app.request(PAGE)).text();
      for (const part of [sent.slice(0, 3), sent.slice(0, 9), sent.slice(9)]) await writer.write(encoder.encode(part));
      await writer.close();
      expect(await text).toContain(sent);
      expect((await replyOf(app.request(PAGE))).body).toBe("next");
    });

    test("a nonce is found although a template has escaped it", async () => {
      const { visit } = site((c, nonce) => c.html(nonce.replace(/[=/+]/g, (char) => `&#${char.charCodeAt(0)};`)));
      await visit();
      expect((await visit()).note).toBe("Halo; fwd=bypass; detail=nonce");
    });

    test("an encoded body is not stored", async () => {
      const { visit } = site((c) => c.body("bytes", 200, { "Content-Encoding": "compress" }));
      await visit();
      expect((await visit()).note).toBe("Halo; fwd=bypass; detail=nonce");
    });

    test("a body without the whole nonce is stored", async () => {
      const { visit } = site((c, nonce) => c.html(nonce.slice(0, 10)));
      expect([(await visit()).note, (await visit()).isHit]).toEqual(["Halo; fwd=uri-miss; fwd-status=200", true]);
    });

    test("a page that drops its nonce is cached again after two minutes", async () => {
      let hasNonce = true;
      const { halo, visit } = site((c, nonce) => c.html(hasNonce ? nonce : "plain"));
      await visit();
      hasNonce = false;
      halo.clock.advance(121_000);
      await visit();
      expect(await visit()).toMatchObject({ body: "plain", isHit: true });
    });

    test.for(["max-age=60", "private"])("a browser's old nonce is not confirmed by a 304 (%s)", async (control) => {
      const { visit } = site((c, nonce) => c.html(nonce, 200, { ETag: '"a"', "Cache-Control": control }));
      expect((await visit({ "If-None-Match": '"a"' })).status).toBe(200);
    });
  });

  describe("route parameters", () => {
    /** Returns the parameters that each call of `tags` sees for /products/tea. */
    async function seenBy(path: string, route: (app: Hono5) => unknown) {
      const seen: unknown[] = [];
      const tags = (c: Context) => {
        seen.push(c.req.param());
        return [`product:${c.req.param("id")}`];
      };
      const app = new Hono().use(path, cache({ halo: createTestHalo(), ttlMs: 60_000, tags }));
      route(app);
      expect((await replyOf(app.request("/products/tea"))).body).toBe("page");
      return seen;
    }
    const page = (c: Context) => c.text("page");

    test.for<[string, string, (app: Hono5) => unknown, object]>([
      ["the handler", "/products/*", (app) => app.get("/products/:id", page), { id: "tea" }],
      ["the middleware too", "/:shop/*", (app) => app.get("/products/:id", page), { shop: "products", id: "tea" }],
      [
        "both, if both have a name",
        "/:id/*",
        (app) => app.get("/products/:id", page),
        [{ id: "products" }, { id: "tea" }],
      ],
      ["a handler in a group", "*", (app) => app.route("/products", new Hono().get("/:id", page)), { id: "tea" }],
      ["no route that has not run", "*", (app) => app.get("/products/:id", page).get("/:id/:x", page), { id: "tea" }],
      [
        "a route that passes on",
        "*",
        (app) => app.get("/:a/:x", pass).get("/products/:id", page),
        { a: "products", x: "tea", id: "tea" },
      ],
      [
        "a handler whose layout answers after it",
        "*",
        (app) => app.use((c, next) => next().then(() => page(c))).get("/products/:id", () => undefined as never),
        { id: "tea" },
      ],
      [
        "a handler behind combined middleware",
        "*",
        (app) => app.use(every(pass, pass, pass, pass, pass)).get("/products/:id", page),
        { id: "tea" },
      ],
    ])("tags sees those of %s", async ([, path, route, params]) => {
      expect(await seenBy(path, route)).toEqual([params].flat());
    });

    test("a purge reaches the page, and earlier middleware sees the same parameters as without tags", async () => {
      const run = async (tags?: CacheOptions["tags"]) => {
        const [halo, seen] = [createTestHalo(), [] as unknown[]];
        const app = new Hono().use("/:shop/*", async (c, next) => {
          await next();
          seen.push(c.req.param());
        });
        app.use(cache({ halo, ttlMs: 60_000, tags })).get("/products/:id", page);
        await replyOf(app.request("/products/tea"));
        await halo.purge({ tags: ["product:tea"] });
        return { seen: seen[0], isHit: (await replyOf(app.request("/products/tea"))).isHit };
      };
      const plain = await run();
      expect(plain.isHit).toBe(true);
      expect(await run((c) => [`product:${c.req.param("id")}`])).toEqual({ seen: plain.seen, isHit: false });
    });
  });
});

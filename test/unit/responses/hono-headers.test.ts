// The caching headers of the middleware: whose directives decide, and what the reply tells a cache in front of the Worker.

import { type Context, type Handler, Hono as Hono5 } from "hono";
import { Hono as Hono4 } from "hono-4";
import { describe, expect, test } from "vitest";
import { cache } from "../../../client/adapters/hono.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { stopDate } from "./site.ts";

stopDate();

const NAMES = {
  browser: "Cache-Control",
  cdn: "CDN-Cache-Control",
  cloudflare: "Cloudflare-CDN-Cache-Control",
  expires: "Expires",
  surrogate: "Surrogate-Control",
  vary: "Vary",
} as const;
type Lines = Partial<Record<keyof typeof NAMES, string>>;

const HOUR = "max-age=3600";
const LATER = "Thu, 01 Jan 2026 13:00:00 GMT";
const PAIR = { browser: "no-cache", cdn: HOUR };

function headersOf(lines: Lines): Record<string, string> {
  return Object.fromEntries(Object.entries(lines).map(([name, value]) => [NAMES[name as keyof Lines], value]));
}

function linesOf({ headers }: Response): Lines {
  return Object.fromEntries(Object.entries(NAMES).map(([name, header]) => [name, headers.get(header) ?? undefined]));
}

function setAll(c: Context, lines: Lines): void {
  for (const [name, value] of Object.entries(headersOf(lines))) c.header(name, value);
}

/** Hono merges a handler's headers with earlier ones differently for each of these. */
const HANDLERS: readonly ((lines: Lines) => Handler)[] = [
  (lines) => (c) => c.text("page", 200, headersOf(lines)),
  (lines) => () => new Response("page", { headers: headersOf(lines) }),
  (lines) => (c) => {
    setAll(c, lines);
    return c.text("page");
  },
];

/** The headers of two authors, the `detail` or `ttl` of the second request, and the headers of both replies. */
type Row = readonly [one: Lines, other: Lines, outcome: string, sent: Lines];

/** It does not matter which of the two authors is the handler. */
const EITHER_ORDER: readonly Row[] = [
  [{ browser: "no-store" }, {}, "no-store", { browser: "no-store" }],
  [{ browser: "no-store" }, { browser: HOUR }, "no-store", { browser: "no-store" }],
  [{ browser: "no-store" }, { expires: LATER }, "no-store", { browser: "no-store", expires: LATER }],
  [{ browser: "no-store" }, PAIR, "no-store", { browser: "no-store", cdn: "no-store" }],
  [{ browser: "No-Store" }, { cloudflare: HOUR }, "no-store", { browser: "No-Store", cloudflare: "no-store" }],
  [{ browser: "no-store" }, { browser: "no-store", cdn: HOUR }, "no-store", { browser: "no-store", cdn: "no-store" }],
  [{ browser: "no-store" }, { browser: `no-store, must-understand, ${HOUR}` }, "no-store", { browser: "no-store" }],
  [{ cdn: "no-store" }, PAIR, "no-store", { browser: "no-cache", cdn: "no-store" }],
  [{ cdn: "no-store" }, { cloudflare: HOUR }, "no-store", { cdn: "no-store", cloudflare: "no-store" }],
  [{ cloudflare: "no-store" }, PAIR, "no-store", { ...PAIR, cloudflare: "no-store" }],
  [{ browser: "private" }, { browser: HOUR }, "private", { browser: "private" }],
  [{ browser: "private" }, PAIR, "private", { browser: "private", cdn: "private" }],
  [{ browser: "private" }, { cdn: "no-store" }, "no-store", { browser: "private", cdn: "no-store" }],
  [{ browser: "private=true" }, { browser: HOUR }, "private", { browser: "private=true" }],
  [{ browser: "public; private" }, PAIR, "malformed", { browser: "public; private", cdn: "no-store" }],
  [{ surrogate: "no-store" }, {}, "no-store", { surrogate: "no-store" }],
  [{ surrogate: "no-store" }, PAIR, "no-store", { ...PAIR, surrogate: "no-store" }],
  [{ surrogate: "max-age=5" }, PAIR, "3600", { ...PAIR, surrogate: "max-age=5" }],
  [PAIR, {}, "3600", PAIR],
  [{ browser: "no-cache" }, { cdn: HOUR }, "3600", PAIR],
  [{ browser: 'private="X-User"' }, { cdn: HOUR }, "3600", { browser: 'private="X-User"', cdn: HOUR }],
  [{ browser: 'private="X-User"' }, { browser: "private" }, "private", { browser: "private" }],
  [{ browser: 'private="X-User"' }, { browser: "public; a" }, "malformed", { browser: "public; a" }],
  [{ browser: "no-store", cdn: HOUR }, {}, "3600", { browser: "no-store", cdn: HOUR }],
  [{ browser: "no-store", cdn: HOUR }, { browser: "max-age=5" }, "3600", { browser: "no-store", cdn: HOUR }],
  [{ cdn: "no-store", cloudflare: HOUR }, {}, "3600", { cdn: "no-store", cloudflare: HOUR }],
  [{ cloudflare: "max-age=5" }, PAIR, "5", { ...PAIR, cloudflare: "max-age=5" }],
];

/** The first author is the earlier middleware. */
const ROWS: readonly Row[] = [
  ...EITHER_ORDER,
  ...EITHER_ORDER.map(([one, other, ...rest]): Row => [other, one, ...rest]),
  [{ browser: "max-age=5", cdn: "max-age=5" }, PAIR, "3600", PAIR],
  [{ surrogate: "no-store" }, { surrogate: HOUR }, "no-store", { surrogate: `no-store, ${HOUR}` }],
  [{ surrogate: HOUR }, { surrogate: "no-store" }, "no-store", { surrogate: "no-store" }],
  [{ surrogate: "max-age=5" }, { surrogate: HOUR }, "60", { surrogate: HOUR }],
  [{ browser: "private" }, { browser: "no-store" }, "no-store", { browser: "private, no-store" }],
];

describe.for([
  { version: 4, Hono: Hono4 as unknown as typeof Hono5 },
  { version: 5, Hono: Hono5 },
])("Hono $version", ({ Hono }) => {
  function siteOf(handler: Handler, halo = createTestHalo()) {
    /** `earlier`: the headers that a middleware sets before the cache. */
    return async (earlier: Lines, init: RequestInit = {}, path = "/") => {
      const app = new Hono().use((c, next) => {
        setAll(c, earlier);
        return next();
      });
      app.all("*", cache({ halo, ttlMs: 60_000, staleIfErrorMs: 60_000 }), handler);
      const response = await app.request(path, init);
      await response.text();
      return { status: response.status, note: response.headers.get("cache-status"), sent: linesOf(response) };
    };
  }

  const haloOfRows = createTestHalo();

  test.for(ROWS)("an earlier %j and the handler's %j: %s", async ([earlier, own, outcome, sent], { task }) => {
    const note = /^\d/.test(outcome) ? `Halo; hit; ttl=${outcome}` : `Halo; fwd=bypass; detail=${outcome}`;
    for (const [index, handlerOf] of HANDLERS.entries()) {
      const visit = () => siteOf(handlerOf(own), haloOfRows)(earlier, {}, `/${task.id}/${index}`);
      expect([(await visit()).sent, await visit()]).toEqual([sent, { status: 200, note, sent }]);
    }
  });

  const WHO = 'private="X-Who"';
  const MERGED = `${HOUR}, private="x-who"`;

  /** The last column lists the handler's headers that a hit still has. */
  test.for<readonly [earlier: Lines, own: Lines, sent: Lines, shared: string]>([
    [{ browser: WHO }, { browser: HOUR }, { browser: MERGED }, "x-other x-role"],
    [{ browser: 'no-cache="X-Who"' }, { browser: HOUR }, { browser: MERGED }, "x-other x-role"],
    [{ cdn: WHO }, { cdn: HOUR }, { cdn: MERGED }, "x-other x-role"],
    [{ cloudflare: WHO }, { cloudflare: `private=?0, ${HOUR}` }, { cloudflare: MERGED }, "x-other x-role"],
    [{ cdn: WHO }, { cdn: 'a="' }, { cdn: 'private="x-who"' }, "x-other x-role"],
    [{ browser: WHO }, PAIR, { ...PAIR, browser: 'no-cache, private="x-who"' }, "x-other x-role"],
    [{ browser: WHO }, { browser: `${WHO}, ${HOUR}` }, { browser: `${WHO}, ${HOUR}` }, "x-other x-role"],
    [
      { browser: WHO },
      { browser: `Private="X-A, X-Role", a="b,private", ${HOUR}` },
      { browser: `a="b,private", ${HOUR}, private="x-a, x-role, x-who"` },
      "x-other",
    ],
    [
      { browser: "no-store", cdn: HOUR },
      { browser: WHO },
      { browser: 'no-store, private="x-who"', cdn: HOUR },
      "x-other x-role",
    ],
    [{ browser: "max-age=5" }, { browser: HOUR }, { browser: HOUR }, "x-other x-role x-who"],
    [{ browser: "no-cache=true" }, { browser: HOUR }, { browser: HOUR }, "x-other x-role x-who"],
  ])("an earlier %j and the handler's %j keep each private field private", async ([earlier, own, sent, shared]) => {
    const app = new Hono().use((c, next) => {
      setAll(c, earlier);
      return next();
    });
    const headers = { ...headersOf(own), "X-Who": "ada", "X-Role": "admin", "X-Other": "1" };
    app.get("/", cache({ halo: createTestHalo(), ttlMs: 60_000 }), (c) => c.text("page", 200, headers));
    const visit = async () => {
      const response = await app.request("/");
      await response.text();
      const names = [...response.headers.keys()].filter((name) => name.startsWith("x-")).join(" ");
      return { isHit: response.headers.get("cache-status")?.includes("hit"), sent: linesOf(response), names };
    };
    expect(await visit()).toEqual({ isHit: false, sent, names: "x-other x-role x-who" });
    expect(await visit()).toEqual({ isHit: true, sent, names: shared });
  });

  test("an earlier private marks the reply to a hit, but not the stored response", async () => {
    const visit = siteOf((c) => c.text("page", 200, headersOf(PAIR)));
    await visit({});
    const note = expect.stringContaining("hit");
    expect(await visit({ browser: "private" })).toMatchObject({ note, sent: { browser: "private", cdn: "private" } });
    expect(await visit({})).toMatchObject({ note, sent: PAIR });
  });

  test("a private that an earlier middleware sets after next() comes too late, as the guide warns", async () => {
    const app = new Hono().use(async (c, next) => {
      await next();
      c.header("Cache-Control", "private");
    });
    app.get("/", cache({ halo: createTestHalo(), ttlMs: 60_000 }), (c) => c.text("page"));
    await (await app.request("/")).text();
    expect((await app.request("/")).headers.get("cache-status")).toContain("hit");
  });

  test("an error handler can set a header after the cache has taken the handler's body", async () => {
    const tags = () => {
      throw new Error("no tags");
    };
    const app = new Hono().get("/", cache({ halo: createTestHalo(), tags }), (c) => c.text("page"));
    app.onError((error, c) => {
      c.header("X-Error", error.message);
      return c.text("failed", 500);
    });
    expect((await app.request("/")).headers.get("X-Error")).toBe("no tags");
  });

  test("a Hono whose c.res lacks the headers of c.header is refused before the handler runs", async () => {
    const app = new Hono().onError((error, c) => c.text(error.message, 500));
    app.use((c, next) => {
      // Like Hono 4.7, which `npm run test:frameworks` tries.
      Object.defineProperty(c, "header", { value: () => undefined });
      return next();
    });
    app.get("/", cache({ halo: createTestHalo(), ttlMs: 60_000 }), () => expect.unreachable());
    expect(await (await app.request("/")).text()).toContain("needs Hono 4.8");
  });

  test("the check of Hono's version leaves no header", async () => {
    const app = new Hono().get("/", cache({ halo: createTestHalo() }), (c) => c.text("page"));
    expect([...(await app.request("/")).headers.keys()]).toEqual(["cache-status", "content-type"]);
  });

  const TOKEN = { Authorization: "Bearer acme" };

  test("each kind of reply to a request with a token varies by it", async () => {
    const halo = createTestHalo();
    let status: 200 | 500 = 200;
    const visit = siteOf((c) => c.text("report", status, { "Cache-Control": "public", ETag: '"a"' }), halo);
    const expectReply = async (expected: number, note: string, headers = {}, method = "GET") =>
      expect(await visit({}, { method, headers: { ...TOKEN, ...headers } })).toMatchObject({
        status: expected,
        note: expect.stringContaining(note),
        sent: { vary: "Authorization" },
      });
    await expectReply(200, "stored");
    await expectReply(200, "hit");
    await expectReply(200, "hit", {}, "HEAD");
    await expectReply(304, "hit", { "If-None-Match": '"a"' });
    await expectReply(206, "hit", { Range: "bytes=0-1" });
    await expectReply(200, "fwd=bypass", { Cookie: "a=b" });
    halo.clock.advance(60_000);
    status = 500;
    await expectReply(200, "detail=origin-error");
    await expectReply(500, "fwd=method", {}, "POST");
  });

  test.for([
    [{}, { vary: "Accept" }, "Accept, Authorization"],
    [{ vary: "Origin" }, { vary: "X-Authorization" }, "Origin, X-Authorization, Authorization"],
    [{}, { vary: "Accept, AUTHORIZATION" }, "Accept, AUTHORIZATION"],
    [{ vary: "Authorization" }, {}, "Authorization"],
    [{}, { vary: "*" }, "*"],
  ] as const)("with a token, an earlier %j and the handler's %j vary by %s", async ([earlier, own, vary]) => {
    const visit = siteOf((c) => c.text("report", 200, headersOf({ ...own, browser: "public" })));
    for (let round = 0; round < 2; round++) expect((await visit(earlier, { headers: TOKEN })).sent.vary).toBe(vary);
  });

  test("Vary: Authorization is not stored, so requests still share a response if the options trust that header", async () => {
    const app = new Hono().use(cache({ halo: createTestHalo(), ttlMs: 60_000, trustHeaders: ["Authorization"] }));
    app.get("/", (c) => c.text("prices", 200, { "Cache-Control": "public" }));
    await (await app.request("/", { headers: TOKEN })).text();
    const { headers } = await app.request("/");
    expect([headers.get("cache-status"), headers.get("vary")]).toEqual(["Halo; hit; ttl=60", null]);
  });

  test("a response with immutable headers varies by the token too", async () => {
    const visit = siteOf(() => Response.redirect("https://site.test/login"));
    expect(await visit({}, { headers: TOKEN })).toMatchObject({ status: 302, sent: { vary: "Authorization" } });
  });

  test("the response that opens a WebSocket stays as it is", async () => {
    // Node cannot construct a response with this status.
    const upgrade = Object.defineProperty(new Response(), "status", { value: 101 });
    const app = new Hono().use(cache({ halo: createTestHalo() }), async (c) => {
      c.res = undefined;
      c.res = upgrade;
    });
    expect(await app.request("/", { headers: { ...TOKEN, Upgrade: "websocket" } })).toBe(upgrade);
    expect([...upgrade.headers]).toEqual([]);
  });
});

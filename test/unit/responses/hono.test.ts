// The middleware for Hono, beside other middleware.

import { type Handler, Hono as Hono5 } from "hono";
import { cors as cors5 } from "hono/cors";
import { stream as stream5 } from "hono/streaming";
import { Hono as Hono4 } from "hono-4";
import { cors as cors4 } from "hono-4/cors";
import { stream as stream4 } from "hono-4/streaming";
import { describe, expect, test } from "vitest";
import { cache } from "../../../client/adapters/hono.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { stopDate } from "./site.ts";

stopDate();

const HONO_5 = { version: 5, Hono: Hono5, cors: cors5, stream: stream5 };
/** Here the adapter has the types of Hono 5. The test of the documentation's code blocks compiles it with those of Hono 4. */
const HONO_4 = { version: 4, Hono: Hono4, cors: cors4, stream: stream4 } as unknown as typeof HONO_5;

describe.for([HONO_4, HONO_5])("Hono $version", ({ Hono, cors, stream }) => {
  function shop() {
    const halo = createTestHalo();
    const state = { requests: 0, runs: 0, isBroken: false };
    const app = new Hono<{ Variables: { user: string | undefined } }>();
    app.use(cors({ origin: (origin) => origin }), async (c, next) => {
      c.header("X-Request-Id", `${++state.requests}`);
      c.set("user", c.req.header("Authorization") ?? c.req.header("Cookie"));
      await next();
    });
    app.use(
      "/api/:id/*",
      cache({ halo, ttlMs: 60_000, staleIfErrorMs: 60_000, tags: (c) => [`item:${c.req.param("id")}`] }),
    );
    app.get("/api/:id", (c) => {
      if (state.isBroken) throw new Error("broken");
      return c.text(c.get("user") ?? c.req.header("X-Forwarded-Host") ?? `run ${++state.runs}`);
    });
    app.post("/api/:id", async (c) => c.text(await c.req.text()));
    app.onError((_, c) => c.text("error", 500));
    const text = async (init: RequestInit = {}) => await (await app.request("/api/7", init)).text();
    return { halo, app, state, text };
  }

  test("the handler runs again only after a purge, a change or the lifetime", async () => {
    const { halo, text, state } = shop();
    expect(await Promise.all([text(), text(), text()])).toEqual(["run 1", "run 1", "run 1"]);
    await halo.purge({ tags: ["item:7"] });
    expect([await text(), await text({ method: "HEAD" })]).toEqual(["run 2", ""]);
    expect([await text({ method: "POST", body: "sent" }), await text()]).toEqual(["sent", "run 3"]);
    halo.clock.advance(60_000);
    expect(await text()).toBe("run 4");
    halo.clock.advance(60_000);
    state.isBroken = true;
    expect(await text()).toBe("run 4");
  });

  test("any cookie bypasses the cache, unless the middleware ignores cookies", async () => {
    const secondStatus = async (ignoreHeaders: string[]) => {
      const app = new Hono().use(cache({ halo: createTestHalo(), ttlMs: 60_000, ignoreHeaders }));
      app.get("/", (c) => c.text("page"));
      await (await app.request("/")).text();
      return (await app.request("/", { headers: { Cookie: "theme=dark" } })).headers.get("cache-status");
    };
    expect(await secondStatus([])).toContain("fwd=bypass");
    expect(await secondStatus(["Cookie"])).toContain("hit");
  });

  test("the handler gets an ignored cookie only with a request whose response is not stored", async () => {
    const app = new Hono().use(cache({ halo: createTestHalo(), ttlMs: 60_000, ignoreHeaders: ["Cookie"] }));
    app.all("/", (c) => c.text(c.req.header("Cookie") ?? "anonymous"));
    const text = async (method: string) => (await app.request("/", { method, headers: { Cookie: "user=ada" } })).text();
    expect([await text("GET"), await text("POST")]).toEqual(["anonymous", "user=ada"]);
  });

  test("the handler has the Host of the URL, which is in the key, and never another that the visitor names", async () => {
    const app = new Hono().use(cache({ halo: createTestHalo(), ttlMs: 60_000 }));
    app.get("/", (c) => c.text(c.req.header("Host") ?? "no host"));
    const text = async (url: string, headers = {}) => (await app.request(url, { headers })).text();
    expect(await text("https://tea.test/", { Host: "tea.test" })).toBe("tea.test");
    expect(await text("https://milk.test:8443/")).toBe("milk.test:8443");
    expect(await text("https://rum.test/", { Host: "evil.test" })).toBe("rum.test");
  });

  test("a HEAD request that misses leaves a whole page for the next GET", async () => {
    const { text } = shop();
    expect(await text({ method: "HEAD" })).toBe("");
    const page = await text();
    expect([page, await text()]).toEqual([expect.stringMatching(/^run \d$/), page]);
  });

  test("headers of earlier middleware are not stored", async () => {
    const { app } = shop();
    for (const id of ["1", "2"]) {
      const response = await app.request("/api/7", { headers: { Origin: "https://a.test" } });
      expect([await response.text(), response.headers.get("x-request-id")]).toEqual(["run 1", id]);
      expect(response.headers.get("access-control-allow-origin")).toBe("https://a.test");
    }
  });

  test.for<Record<string, string>>([
    { Cookie: "eve" },
    { Authorization: "eve" },
    { Authorization: "eve", Connection: "Authorization" },
    { "X-Forwarded-Host": "eve" },
  ])("a request with %o changes nothing for others", async (headers) => {
    const { text } = shop();
    await text({ headers });
    expect(await text()).toBe("run 1");
  });

  test.for(["X-Forwarded-User", "X-Forwarded-Email", "X-Forwarded-Client-Cert", "CF-Cert-Subject-DN", "Sec-Username"])(
    "users that a gateway names in %s get their own responses",
    async (name) => {
      const app = new Hono<{ Variables: { user: string } }>();
      app.use((c, next) => {
        c.set("user", c.req.header(name) ?? "");
        return next();
      });
      app.get("/", cache({ halo: createTestHalo(), ttlMs: 60_000 }), (c) => c.text(c.get("user")));
      for (const user of ["ann", "bob", "eve", "ann", "bob"])
        expect(await (await app.request("/", { headers: { [name]: user } })).text()).toBe(user);
    },
  );

  test.for(["/api/x/%2e%2e/7", "/api/x\\..\\7", "/api/7#evil"])("%s does not replace the page /api/7", async (path) => {
    const { app, text } = shop();
    // The Workers runtime passes on the URL as the visitor has written it, and Hono routes by that text.
    const request = Object.defineProperty(new Request("http://localhost/"), "url", {
      value: `http://localhost${path}`,
    });
    const odd = await app.fetch(request);
    await odd.text();
    expect(odd.headers.get("cache-status")).toBe("Halo; fwd=bypass; detail=no-store");
    expect(await text()).toMatch(/^run/);
  });

  test("a second cache on one path fails at once, instead of waiting for the first", async () => {
    const halo = createTestHalo();
    const app = new Hono();
    app.use(cache({ halo }));
    app.get("/", cache({ halo }), (c) => c.text("page"));
    app.onError(({ message }, c) => c.text(message, 500));
    expect(await (await app.request("/")).text()).toContain("give each path one");
  });

  /** Returns the second of two responses. A middleware sets a header before the cache, with the request's number for `#`. */
  async function secondResponse(name: string, earlier: string, handler: Handler): Promise<Response> {
    let requests = 0;
    const app = new Hono();
    app.use((c, next) => {
      c.header(name, earlier.replace("#", `${++requests}`));
      return next();
    });
    app.get("/", cache({ halo: createTestHalo(), ttlMs: 60_000 }), handler);
    await (await app.request("/")).text();
    return await app.request("/");
  }

  test.for([
    ["Cache-Control", "max-age=60", "private", "private"],
    ["Cache-Control", "private", "max-age=60", "private"],
    ["Vary", "Origin", "*", "Origin, *"],
    ["Set-Cookie", "a=#", "b=0", "a=2, b=0"],
  ] as const)("an earlier %s: %s and the handler's %s prevent storing", async ([name, earlier, own, sent]) => {
    const { headers } = await secondResponse(name, earlier, (c) => c.text("mine", 200, { [name]: own }));
    expect([headers.get(name), headers.get("cache-status")]).toEqual([sent, expect.stringContaining("bypass")]);
  });

  test("an earlier header is not stored if the handler appends to it", async () => {
    const { headers } = await secondResponse("Link", "</user/#>", (c) => {
      c.header("Link", "</style>", { append: true });
      return c.text("page");
    });
    expect(headers.get("link")).toBe("</user/2>, </style>");
  });

  test("a handler that streams sees no unkeyed header after it has returned either", async () => {
    const { app } = shop();
    const answered = Promise.withResolvers<void>();
    app.get("/api/late/page", (c) =>
      stream(c, async (body) => {
        await answered.promise;
        await body.write(c.req.header("X-Request-Id") ?? "shared");
      }),
    );
    const first = await app.request("/api/late/page", { headers: { "X-Request-Id": "evil" } });
    answered.resolve();
    expect(await first.text()).toBe("shared");
  });

  test.for(["CF-IPCountry", "X-Real-IP"])(
    "a response that varies by %s is shared only by that header",
    async (name) => {
      for (const keyHeaders of [[], [name]]) {
        const app = new Hono<{ Variables: { place: string } }>();
        let runs = 0;
        app.use(async (c, next) => {
          c.set("place", c.req.header(name) ?? "");
          await next();
        });
        app.use(cache({ halo: createTestHalo(), ttlMs: 60_000, keyHeaders }));
        app.get("/", (c) => c.text(c.get("place"), 200, { Vary: name, "X-Run": `${++runs}` }));
        for (const place of ["a", "b", "a"])
          expect(await (await app.request("/", { headers: { [name]: place } })).text()).toBe(place);
        expect(runs).toBe(keyHeaders.length === 0 && name === "X-Real-IP" ? 3 : 2);
      }
    },
  );

  test("a user that Proxy-Authorization names gets its own response", async () => {
    const app = new Hono<{ Variables: { user: string } }>();
    app.use(async (c, next) => {
      c.set("user", c.req.header("Proxy-Authorization") ?? "");
      await next();
    });
    app.use(cache({ halo: createTestHalo(), ttlMs: 60_000 }));
    app.get("/", (c) => c.text(c.get("user")));
    for (const user of ["a", "b"])
      expect(await (await app.request("/", { headers: { "Proxy-Authorization": user } })).text()).toBe(user);
  });

  test("race: a large stale body that is lost while the handler runs fails no request", async () => {
    const { app, halo } = shop();
    const body = "x".repeat(200_000);
    let isStale = false;
    app.get("/api/large/page", async (c) => {
      if (isStale) await halo.purge({ all: true });
      c.header("ETag", '"1"');
      return c.req.header("If-None-Match") === undefined ? c.text(body) : c.body(null, 304);
    });
    await (await app.request("/api/large/page")).text();
    halo.clock.advance(60_000);
    isStale = true;
    const response = await app.request("/api/large/page");
    expect([response.status, (await response.text()).length]).toEqual([200, body.length]);
  });

  test("a function chooses the client for each request", async () => {
    const halo = createTestHalo();
    let [tenant, loads] = ["", 0];
    const app = new Hono()
      .use(cache({ halo: () => halo.namespace(tenant), ttlMs: 60_000 }))
      .get("/", (c) => c.text(`${++loads}`));
    const bodies = [];
    for (tenant of ["a", "b", "a"]) bodies.push(await (await app.request("/")).text());
    expect(bodies).toEqual(["1", "2", "1"]);
  });
});

// Checks what the guide to HTTP caching says about bounds, stale windows, languages, countries and tenants.

import { type Context, Hono } from "hono";
import * as language from "hono/language";
import { describe, expect, test, vi } from "vitest";
import * as middleware from "../../../client/adapters/hono.ts";
import { Halo } from "../../../client/index.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { Site, stopDate } from "../../unit/responses/site.ts";
import { blocksOfPage, read } from "./code-blocks.ts";
import { type Names, runBlock } from "./run-block.ts";

const GUIDE = "docs/use/responses.md";

stopDate();

/** Runs the guide's block that contains `text`. */
async function run(text: string, names: Names): Promise<unknown> {
  const block = blocksOfPage(GUIDE, read(GUIDE)).find(({ code }) => code.includes(text));
  const modules = { "halo-cache/hono": middleware, hono: { Hono }, "hono/language": language };
  return await runBlock(block?.code ?? "", modules, names);
}

test("the middleware reads with the bound of its client", async () => {
  const [app, { binding }] = [new Hono(), createTestHalo()];
  await run("/news/*", { app, Halo, embedded: binding });
  app.use("/strong", middleware.cache({ halo: new Halo({ binding }), ttlMs: 60_000 }));
  app.get("*", (c) => c.text("page"));
  const thirdStatus = async (path: string) => {
    for (let count = 0; count < 2; count++) await (await app.request(path)).text();
    return (await app.request(path)).headers.get("Cache-Status");
  };
  expect(await thirdStatus("/news/tea")).toMatch(/hit;.*tier=isolate/);
  expect(await thirdStatus("/strong")).toBe("Halo; hit; ttl=60");
});

describe.for([
  ["max-age=60", true],
  ["s-maxage=60", false],
  ["s-maxage=60, stale-while-revalidate=600, stale-if-error=3600", true],
] as const)("a stale response with %s", ([cacheControl, isServed]) => {
  test.for([
    ["during a refresh", { staleWhileRevalidateMs: 600_000 }, 200],
    ["after an error", { staleIfErrorMs: 600_000 }, 500],
    ["by default if the origin does not answer", {}, 522],
  ] as const)(`${isServed ? "is" : "is not"} served %s`, async ([, options, status]) => {
    const site = new Site({ "Cache-Control": cacheControl });
    await site.visit(options);
    site.skip(70);
    site.origin = () => new Response("new", { status });
    expect((await site.visit(options)).body).toBe(isServed ? "1" : "new");
  });
});

/** An application that copies the language into a keyed header. Earlier guides showed this, so it must keep working. */
function helpByHeader(halo: Halo): Hono {
  const app = new Hono();
  app.use(
    "/help/*",
    language.languageDetector({ supportedLanguages: ["en", "de"], fallbackLanguage: "en", caches: false }),
    async (c, next) => {
      c.req.raw = new Request(c.req.raw);
      c.req.raw.headers.set("Accept-Language", c.get("language"));
      await next();
      c.header("Vary", "Accept-Language, Cookie", { append: true });
    },
    middleware.cache({ halo, ttlMs: 60_000, ignoreHeaders: ["Cookie"] }),
  );
  return app.get("/help/:id", (c) => c.html(c.get("language") === "de" ? "<h1>Hilfe</h1>" : "<h1>Help</h1>"));
}

describe.for(["the guide's sample", "a keyed header"])("a page in two languages, with %s", (sample) => {
  const isOfGuide = sample === "the guide's sample";
  const [ENGLISH, GERMAN] = ["<h1>Help</h1>", "<h1>Hilfe</h1>"];
  const VISITORS: readonly (readonly [headers: Record<string, string>, page: string])[] = [
    [{ "Accept-Language": "en-US,en;q=0.9", Cookie: "language=de" }, GERMAN],
    [{ "Accept-Language": "en-US,en;q=0.9", Cookie: "theme=dark" }, ENGLISH],
    [{ "Accept-Language": "en-US,en;q=0.9" }, ENGLISH],
    [{ "Accept-Language": "de-DE,de;q=0.9", Cookie: "language=en; theme=dark" }, ENGLISH],
    [{ "Accept-Language": "de-DE,de;q=0.9" }, GERMAN],
    [{ "Accept-Language": "fr-CH,fr;q=0.9,de;q=0.8" }, GERMAN],
    [{ "Accept-Language": "ja", Cookie: "language=xx" }, ENGLISH],
    [{}, ENGLISH],
  ];

  /** Runs the application, and counts the runs of its handler. */
  async function helpSite() {
    const halo = createTestHalo();
    const { routes } = isOfGuide ? ((await run("// src/help.ts", { halo })) as Hono) : helpByHeader(halo);
    const site = { halo, loads: 0, app: new Hono() };
    for (const { method, path, handler } of routes)
      site.app.on(method, path, (c, next) => {
        if (method === "GET") site.loads++;
        return handler(c, next);
      });
    return site;
  }

  test.for(VISITORS.map((_, at) => at))(
    "is loaded once for each language, if visitor %i comes first",
    async (first) => {
      const site = await helpSite();
      for (const [headers, page] of [...VISITORS.slice(first), ...VISITORS]) {
        const response = await site.app.request("/help/tea", { headers });
        expect(await response.text(), JSON.stringify(headers)).toBe(page);
        expect(response.headers.get("Vary")).toMatch(/Accept-Language, Cookie/);
      }
      // A URL's first request keeps its ignored Accept-Language, so other visitors do not share its response.
      const names = Object.keys(VISITORS[first]?.[0] ?? {});
      expect(site.loads).toBe(isOfGuide && names.join() === "Accept-Language" ? 3 : 2);
    },
  );

  test("follows the query without changing the page of other visitors", async () => {
    const { app } = await helpSite();
    const pages: string[] = [];
    for (const query of ["?lang=de", "", "?lang=de", ""])
      pages.push(await (await app.request(`/help/tea${query}`)).text());
    expect(pages).toEqual([GERMAN, ENGLISH, GERMAN, ENGLISH]);
  });

  test("is purged in both languages by its key", async () => {
    const site = await helpSite();
    const visitAll = async () => {
      for (const [headers] of VISITORS) await (await site.app.request("/help/tea", { headers })).text();
    };
    await visitAll();
    await site.halo.purge({ keys: ["halo:response:http://localhost/help/tea"] });
    await visitAll();
    expect(site.loads).toBe(4);
  });
});

describe("a price for each country", () => {
  const priceOf = (c: Context) => c.text(c.req.header("CF-IPCountry") === "DE" ? "2,50 €" : "$2.70");
  const SAMPLES: Readonly<Record<string, (app: Hono, halo: Halo) => unknown>> = {
    "the guide's sample": (app, halo) => run('"/price"', { app, halo }),
    keyHeaders: (app, halo) =>
      app.get("/price", middleware.cache({ halo, ttlMs: 60_000, keyHeaders: ["CF-IPCountry"] }), priceOf),
  };

  test.for(Object.entries(SAMPLES))("is stored once for each, with %s", async ([, register]) => {
    const app = new Hono();
    await register(app, createTestHalo());
    const seen = [];
    for (const [at, country] of ["DE", "US", "DE", "US"].entries()) {
      const headers = { "CF-IPCountry": country, "CF-Connecting-IP": `192.0.2.${at}` };
      const response = await app.request("/price", { headers });
      seen.push(`${await response.text()} ${/hit|stored/.exec(response.headers.get("Cache-Status") ?? "")}`);
    }
    expect(seen).toEqual(["2,50 € stored", "$2.70 stored", "2,50 € hit", "$2.70 hit"]);
  });
});

describe("tenants of one URL", () => {
  /** Stores the reports of the tenants `a` and `b`, in that order. Each names its tenant and the handler's run. */
  async function portal(useCache: (app: Hono<{ Variables: { tenant: string } }>) => unknown) {
    const app = new Hono<{ Variables: { tenant: string } }>();
    const handler = { runs: 0, pauseOfA: Promise.resolve() };
    app.use((c, next) => {
      c.set("tenant", c.req.header("X-Tenant") ?? "");
      return next();
    });
    await useCache(app);
    app.get("/reports/sales", async (c) => {
      const body = `${c.get("tenant")}${++handler.runs}`;
      if (c.get("tenant") === "a") await handler.pauseOfA;
      return c.text(body, 200, { "Cache-Tag": c.get("tenant") });
    });
    const report = async (tenant: string) =>
      await (await app.request("/reports/sales", { headers: { "X-Tenant": tenant } })).text();
    expect([await report("a"), await report("b"), await report("b")]).toEqual(["a1", "b2", "b2"]);

    /** Starts a new load for `a`, which lasts until `finish` is called. */
    const reloadA = async () => {
      const pause = Promise.withResolvers<void>();
      handler.pauseOfA = pause.promise;
      const loaded = report("a");
      await vi.waitUntil(() => handler.runs === 3);
      return {
        finish: () => {
          pause.resolve();
          return loaded;
        },
      };
    };
    return { report, reloadA };
  }

  test("keep their pages during another tenant's purge and load, if each has a namespace", async () => {
    const halo = createTestHalo();
    const { report, reloadA } = await portal((app) => run("/reports/*", { app, halo }));
    await halo.namespace("a").purge({ tags: ["a"] });
    const load = await reloadA();
    expect([await report("b"), await load.finish()]).toEqual(["b2", "a3"]);
  });

  test("get no page if the application has found no tenant", async () => {
    const app = new Hono().onError((error, c) => c.text(error.name, 500));
    await run("/reports/*", { app, halo: createTestHalo() });
    app.get("*", (c) => c.text("report"));
    expect(await (await app.request("/reports/sales")).text()).toBe("HaloInvalidRequestError");
  });

  test("lose their pages with the first tenant's, and wait for its load, if they share a namespace", async () => {
    const halo = createTestHalo();
    const { report, reloadA } = await portal((app) => app.use(middleware.cache({ halo, ttlMs: 60_000 })));
    await halo.purge({ tags: ["a"] });
    const load = await reloadA();
    const other = report("b");
    expect(await Promise.race([other, new Promise((resolve) => setTimeout(resolve, 200, "waits"))])).toBe("waits");
    expect([await load.finish(), await other]).toEqual(["a3", "b4"]);
  });
});

// The middleware for Hono, beside other middleware.

import { Hono } from "hono";
import { cors } from "hono/cors";
import { expect, test } from "vitest";
import { cache } from "../../../adapters/hono.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { stopDate } from "./site.ts";

stopDate();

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
    "/api/*",
    cache({ halo, ttlSeconds: 60, staleIfErrorSeconds: 60, tags: (c) => [`item:${c.req.param("id")}`] }),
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

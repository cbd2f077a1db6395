// The middleware on real requests of workerd, whose `cf` and headers are native objects.

import { Hono } from "hono";
import { expect, test } from "vitest";
import { cache } from "../../../client/adapters/hono.ts";
import { createTestHalo } from "../../../testing/index.ts";

/** Returns a function that visits the handler's page from a place, and returns the body and whether it was a hit. */
function siteWith(handler: (request: Request) => unknown) {
  const app = new Hono()
    .use(cache({ halo: createTestHalo(), ttlMs: 60_000 }))
    .get("/", (c) => c.text(`${handler(c.req.raw)}`));
  return async (country: string, city: string) => {
    const headers = { "CF-IPCountry": country, "CF-Connecting-IP": "192.0.2.7" };
    const reply = await app.fetch(new Request("https://site.test/", { cf: { country, city }, headers }));
    return [await reply.text(), reply.headers.get("cache-status")?.includes("hit")];
  };
}

test.for([
  ["request.cf", (request: Request) => request.cf?.country],
  ["CF-IPCountry", (request: Request) => request.headers.get("CF-IPCountry")],
] as const)("a page that reads the country from %s has a copy for each country", async ([, handler]) => {
  const visit = siteWith(handler);
  expect(await visit("DE", "Bonn")).toEqual(["DE", false]);
  expect(await visit("FR", "Lyon")).toEqual(["FR", false]);
  expect(await visit("DE", "Kiel")).toEqual(["DE", true]);
  expect(await visit("FR", "Nice")).toEqual(["FR", true]);
});

test.for([
  ["the city", (request: Request) => request.cf?.city, "Bonn"],
  ["all of request.cf", (request: Request) => structuredClone(request.cf)?.city, "Bonn"],
  ["the address", (request: Request) => request.headers.get("CF-Connecting-IP"), "192.0.2.7"],
] as const)("a page that reads %s is not stored", async ([, handler, body]) => {
  const visit = siteWith(handler);
  expect(await visit("DE", "Bonn")).toEqual([body, false]);
  expect(await visit("DE", "Bonn")).toEqual([body, false]);
});

test.for([false, true])("the removal of a version's mark keeps cf (the body is read: %s)", async (isRead) => {
  const app = new Hono()
    .use(async (c, next) => {
      if (isRead) await c.req.text();
      await next();
    })
    .use(cache({ halo: createTestHalo() }))
    .put("/", async (c) => c.json([c.req.raw.cf?.country, c.req.header("If-Match"), await c.req.text()]));
  const init = { method: "PUT", body: "new", cf: { country: "DE" }, headers: { "If-Match": '"a-halo01234567"' } };
  const reply = await app.fetch(new Request("https://site.test/", init), { V: { id: "1", tag: "", timestamp: "" } });
  expect(await reply.json()).toEqual(["DE", '"a"', "new"]);
});

test.for([
  ["a new Request", (request: Request) => new Request(request).cf?.country],
  ["a clone", (request: Request) => request.clone().cf?.country],
  ["new Headers", (request: Request) => new Headers(request.headers).get("CF-IPCountry") ?? undefined],
] as const)("%s lacks the location, so its page is the same everywhere", async ([, handler]) => {
  const visit = siteWith(handler);
  expect(await visit("DE", "Bonn")).toEqual(["undefined", false]);
  expect(await visit("FR", "Lyon")).toEqual(["undefined", true]);
});

import { Halo } from "halo-cache";
import { haloConsole } from "halo-cache/console";
import { cache as cacheResponses } from "halo-cache/hono";
import { httpCache } from "halo-cache/http";
import { createHandler } from "halo-cache/worker";
import { type Context, Hono } from "hono";

export { HaloDirectory, HaloEntrypoint, HaloReplica } from "halo-cache/worker";

const cache = createHandler({ basePath: "/cache", console: haloConsole });
const app = new Hono<{ Bindings: Env }>();

app.put("/prices/:name", async (c) => {
  const halo = new Halo({ binding: c.executionCtx.exports.HaloEntrypoint });
  await halo.set(`price:${c.req.param("name")}`, Number(await c.req.text()));
  return c.body(null, 204);
});

app.get("/prices/:name", async (c) => {
  const halo = new Halo({ binding: c.executionCtx.exports.HaloEntrypoint });
  const price = await halo.get<number>(`price:${c.req.param("name")}`);
  return c.json({ price, currency: c.env.CURRENCY });
});

const haloOf = (c: Context) => new Halo({ binding: c.executionCtx.exports.HaloEntrypoint });

app.use("/pages/*", cacheResponses({ halo: haloOf, ttlMs: 600_000, tags: (c) => [c.req.path] }));
app.get("/pages/random", (c) => c.text(crypto.randomUUID()));
app.get("/random", (c) => c.text(crypto.randomUUID()));
app.get("/fetched", (c) => httpCache(haloOf(c)).fetch(new URL("/random", c.req.url), { ttlMs: 600_000 }));
app.get("/copied", async (c) => {
  const responses = httpCache(haloOf(c));
  await responses.put(c.req.raw, new Response("x".repeat(300_000)));
  const text = await (await responses.match(c.req.raw))?.text();
  return c.text(`${text?.length} ${await responses.delete(c.req.raw)}`);
});

app.all("/cache/*", (c) => cache.fetch(c.req.raw, c.env, c.executionCtx));

export default { fetch: app.fetch, scheduled: cache.scheduled } satisfies ExportedHandler<Env>;

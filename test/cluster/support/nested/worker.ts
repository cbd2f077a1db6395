// An application whose cached pages show a cached menu, for test/cluster/nested-loads.test.ts.

import { Hono } from "hono";
import { cache } from "../../../../client/adapters/hono.ts";
import { Halo } from "../../../../client/index.ts";
import { embedded } from "../../../../worker/index.ts";

export { HaloDirectory, HaloReplica } from "../../../../worker/index.ts";

const LIFETIME = { ttlMs: 3_600_000, staleWhileRevalidateMs: 600_000, tags: ["menu"] };

// Without a fallback, a slow machine changes no result.
const halo = new Halo({ binding: embedded, fallbackAfterMs: 60_000, deadlineMs: 60_000 });
let dish = "soup";

function menu(): Promise<string> {
  return halo.getOrSet("menu", () => dish, { ...LIFETIME, consistency: { boundedMs: 600_000 } });
}

async function pull(body: ReadableStreamDefaultController<Uint8Array>): Promise<void> {
  await scheduler.wait(1);
  body.enqueue(new TextEncoder().encode(await menu()));
  body.close();
}

export default new Hono()
  .use("/pages/*", cache({ halo, ...LIFETIME }))
  .get("/pages/plain", async (c) => c.text(await menu()))
  .get("/pages/streamed", () => new Response(new ReadableStream({ pull }, { highWaterMark: 0 })))
  .get("/menu", async (c) => c.text(await menu()))
  .post("/dish", async (c) => {
    dish = await c.req.text();
    await halo.purge({ tags: ["menu"], soft: true });
    return c.body(null, 204);
  });

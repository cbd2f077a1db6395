// A Hono application with an embedded client. Its handler gets each page from the test's server, at the URL in ORIGIN.

import { Hono } from "hono";
import { cache } from "../../../../client/adapters/hono.ts";
import { Halo } from "../../../../client/index.ts";
import { embedded } from "../../../../worker/index.ts";
import { LONG_CLIENT_TIMEOUTS } from "../../../support/real-time.ts";

export { HaloDirectory, HaloEntrypoint, HaloReplica } from "../../../../worker/index.ts";

const halo = new Halo({ ...LONG_CLIENT_TIMEOUTS, binding: embedded });

export default new Hono<{ Bindings: { ORIGIN: string } }>()
  .post("/purge", async (c) => {
    await halo.purge({ tags: ["pages"], soft: true });
    return c.body(null, 204);
  })
  .get("/page", cache({ halo }), (c) => fetch(`${c.env.ORIGIN}/page`, { headers: c.req.raw.headers }));

// The middleware in front of handlers that pass a request's headers to a real R2 bucket, as Cloudflare's guide does.

import { env } from "cloudflare:workers";
import { Hono } from "hono";
import { expect, test } from "vitest";
import { cache } from "../../../client/adapters/hono.ts";
import { createTestHalo } from "../../../testing/index.ts";

const { R2 } = env as unknown as { readonly R2: R2Bucket };
const FILE = "0123456789".repeat(3_200);

/** Answers a range with the status 200. `unmet` builds the response if R2 withholds the body because of a condition. */
async function siteWith(unmet: (headers: Headers) => Response) {
  const [halo, key] = [createTestHalo(), crypto.randomUUID()];
  await R2.put(key, FILE);
  const app = new Hono().use(cache({ halo, ttlMs: 60_000 })).get("/", async (c) => {
    const object = await R2.get(key, { onlyIf: c.req.raw.headers, range: c.req.raw.headers });
    if (object === null) return c.notFound();
    const headers = new Headers({ ETag: object.httpEtag });
    return "body" in object ? new Response(object.body, { headers }) : unmet(headers);
  });
  const visit = async (headers = {}) => {
    const reply = await app.request("https://site.test/", { headers });
    return { status: reply.status, body: await reply.text(), note: reply.headers.get("cache-status") };
  };
  return { halo, visit };
}

const whole = (note: string) => ({ status: 200, body: FILE, note: expect.stringContaining(note) });

test("one visitor's range does not cut the file short for the others", async () => {
  const { visit } = await siteWith((headers) => new Response(null, { status: 412, headers }));
  expect(await visit({ Range: "bytes=0-6" })).toMatchObject({ status: 200, body: "0123456" });
  expect([await visit(), await visit()]).toEqual([whole("stored"), whole("hit")]);
});

test.for([200, 304, 412])(
  "a visitor gets an expired file whole if the handler would answer a condition with an empty %i",
  async (status) => {
    const { halo, visit } = await siteWith((headers) => new Response(null, { status, headers }));
    await visit();
    halo.clock.advance(60_000);
    expect([await visit(), await visit()]).toEqual([whole("fwd-status=200; stored"), whole("hit")]);
  },
);

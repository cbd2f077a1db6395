// What `cache.put` and `cache.fetch` do with the parts of a `Request` that are in no key.

import { expect, test } from "vitest";
import { httpCache } from "../../../client/adapters/http.ts";
import { bytes } from "../../../client/index.ts";
import { decodeRecord, encodeRecord } from "../../../client/responses/record.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { PAGE } from "./site.ts";

test.for<[Record<string, string>, boolean]>([
  [{ "Cache-Control": "max-age=60" }, false],
  [{ "Cache-Control": "public, max-age=60" }, true],
  [{ "Cache-Control": "max-age=60", Vary: "Cookie" }, true],
])("put with a cookie and %j stores: %s", async ([headers, isStored]) => {
  const cache = httpCache(createTestHalo());
  const request = new Request(PAGE, { headers: { Cookie: "session=7" } });
  await cache.put(request, new Response("page", { headers }));
  expect((await cache.match(request)) !== undefined).toBe(isStored);
});

test("put skips a body that contains the nonce of its policy", async () => {
  const cache = httpCache(createTestHalo());
  const headers = { "Content-Security-Policy": "script-src 'nonce-Zq1'" };
  await cache.put(PAGE, new Response('<script nonce="Zq1">', { headers }));
  expect(await cache.match(PAGE)).toBeUndefined();
  await cache.put(PAGE, new Response("<p>Tea</p>", { headers }));
  expect(await (await cache.match(PAGE))?.text()).toBe("<p>Tea</p>");
});

test("match misses what was put without a look at the cookie, and a new put replaces it", async () => {
  const halo = createTestHalo();
  const cache = httpCache(halo);
  await cache.put(PAGE, new Response("Ada's page"));
  const key = `halo:response:${PAGE}`;
  const { index, response } = decodeRecord((await halo.get(key, bytes)) as never);
  const earlier = encodeRecord({ index: index && { ...index, inputs: undefined }, response });
  await halo.set(key, earlier, bytes, { ttlMs: 600_000 });
  expect(await cache.match(PAGE)).toBeUndefined();
  await cache.put(PAGE, new Response("a guest's page"));
  expect(await (await cache.match(PAGE))?.text()).toBe("a guest's page");
});

const fetchWith = (cf: object, method = "GET") =>
  httpCache(createTestHalo()).fetch(Object.assign(new Request(PAGE, { method }), { cf }), {
    fetch: () => new Response("a"),
  });

test.for([{ image: { width: 100 } }, { resolveOverride: "b.test" }, { cacheTtl: 60 }])(
  "fetch refuses a Request with the option %j",
  async (cf) => {
    await expect(fetchWith(cf)).rejects.toThrow(`"cf.${Object.keys(cf)}"`);
    expect((await fetchWith(cf, "POST")).status).toBe(200);
  },
);

test.for([
  { country: "DE", colo: "AMS" },
  { cacheTtl: -1, cacheLevel: "bypass" },
])("fetch accepts the cf %j", async (cf) => {
  expect((await fetchWith(cf)).status).toBe(200);
});

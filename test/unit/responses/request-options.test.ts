// What `cache.put` and `cache.fetch` do with the parts of a `Request` that are in no key.

import { expect, test } from "vitest";
import { httpCache } from "../../../client/adapters/http.ts";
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

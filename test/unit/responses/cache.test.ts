// The methods of `HttpCache` that the Cache API defines.

import { expect, test } from "vitest";
import { httpCache } from "../../../client/adapters/http.ts";
import { Halo } from "../../../client/index.ts";
import type { HaloRequest } from "../../../client/wire/transport.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { connect } from "../client/connect.ts";
import { PAGE, stopDate } from "./site.ts";

stopDate();

test("a response is stored, replaced and deleted, in its client's namespace", async () => {
  const halo = createTestHalo();
  await httpCache(halo).put(PAGE, new Response("old"));
  await httpCache(halo).put(new URL(`${PAGE}#top`), new Response("new", { status: 404, statusText: "Gone fishing" }));
  const found = await httpCache(halo).match(new Request(PAGE, { headers: { Other: "header" } }));
  expect([found?.status, found?.statusText, await found?.text()]).toEqual([404, "Gone fishing", "new"]);
  expect(await httpCache(halo.namespace("other")).match(PAGE)).toBeUndefined();
  const post = new Request(PAGE, { method: "POST" });
  expect([await httpCache(halo).match(post), await httpCache(halo).delete(post)]).toEqual([undefined, false]);
  expect([await httpCache(halo).delete(post, { ignoreMethod: true }), await httpCache(halo).delete(PAGE)]).toEqual([
    true,
    false,
  ]);
});

test.for([200, 204, 301])("a %i without a body is stored", async (status) => {
  const cache = httpCache(createTestHalo());
  await cache.put(PAGE, new Response(null, { status, headers: { "Cache-Control": "max-age=60" } }));
  expect((await cache.match(PAGE))?.status).toBe(status);
});

test("variants are stored and deleted one by one", async () => {
  const cache = httpCache(createTestHalo());
  const languages = ["en", "de", "fr"];
  const asking = (language: string) => new Request(PAGE, { headers: { Language: language } });
  const all = () => Promise.all(languages.map(async (language) => (await cache.match(asking(language)))?.text()));
  for (const each of languages) await cache.put(asking(each), new Response(each, { headers: { Vary: "Language" } }));
  expect(await all()).toEqual(languages);
  expect(await cache.match(PAGE)).toBeUndefined();
  for (const each of ["en", "de"]) expect(await cache.delete(asking(each))).toBe(true);
  expect(await all()).toEqual([undefined, undefined, "fr"]);
  await cache.delete(PAGE, { ignoreVary: true });
  expect(await all()).toEqual([undefined, undefined, undefined]);
});

test("match, put and delete take no fill lease, for which a later fetch would wait", async () => {
  const { halo, edge } = connect();
  const cache = httpCache(halo);
  await cache.match(PAGE);
  await cache.delete(PAGE);
  await cache.put(PAGE, new Response("page"));
  const leases = () => edge.seen.filter(({ headers }) => headers.has("halo-fill")).length;
  expect(leases()).toBe(0);
  await cache.fetch(PAGE, { fetch: () => new Response() });
  expect(leases()).toBe(1);
});

test("what is private or invalid is not stored", async () => {
  const cache = httpCache(createTestHalo());
  const headed = (name: string, value: string) => new Response("body", { headers: [[name, value]] });
  await cache.put(PAGE, headed("Set-Cookie", "a=b"));
  await cache.put(PAGE, headed("Cache-Control", "private"));
  await cache.put(PAGE, headed("Surrogate-Control", "no-store"));
  await cache.put(new Request(PAGE, { headers: { Authorization: "a" } }), new Response("body"));
  const used = new Response("body");
  await used.text();
  for (const invalid of [used, headed("Vary", "*"), headed("Content-Length", "9"), new Response("", { status: 206 })])
    await expect(cache.put(PAGE, invalid)).rejects.toThrow(TypeError);
  await expect(cache.put(new Request(PAGE, { method: "POST" }), new Response())).rejects.toThrow(TypeError);
  await expect(cache.put("ftp://site.test/", new Response())).rejects.toThrow(TypeError);
  expect(await cache.match(PAGE)).toBeUndefined();
});

test("race: a put of the first variant does not bring back the variants that a delete has just removed", async () => {
  const halo = createTestHalo();
  const inLanguage = (language: string) => new Request(PAGE, { headers: { "Accept-Language": language } });
  const put = (client: Halo, language: string) =>
    httpCache(client).put(inLanguage(language), new Response(language, { headers: { Vary: "Accept-Language" } }));
  await put(halo, "en");
  await put(halo, "de");
  const deleted: boolean[] = [];
  async function request(sent: HaloRequest) {
    if (sent.method === "PUT" && deleted.length === 0)
      deleted.push(await httpCache(halo).delete(PAGE, { ignoreVary: true }));
    return await halo.binding.request(sent);
  }
  await put(new Halo({ binding: { request } }), "en");
  expect([deleted, await httpCache(halo).match(inLanguage("de"))]).toEqual([[true], undefined]);
  expect(await (await httpCache(halo).match(inLanguage("en")))?.text()).toBe("en");
});

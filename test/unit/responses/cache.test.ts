// `halo.cache`, as the Cache API defines it.

import { expect, test } from "vitest";
import { createTestHalo } from "../../../tools/testing/index.ts";
import { PAGE, stopDate } from "./site.ts";

stopDate();

test("a response is stored, replaced and deleted, in its client's namespace", async () => {
  const halo = createTestHalo();
  await halo.cache.put(PAGE, new Response("old"));
  await halo.cache.put(new URL(`${PAGE}#top`), new Response("new", { status: 404, statusText: "Gone fishing" }));
  const found = await halo.cache.match(new Request(PAGE, { headers: { Other: "header" } }));
  expect([found?.status, found?.statusText, await found?.text()]).toEqual([404, "Gone fishing", "new"]);
  expect(await halo.namespace("other").cache.match(PAGE)).toBeUndefined();
  const post = new Request(PAGE, { method: "POST" });
  expect([await halo.cache.match(post), await halo.cache.delete(post)]).toEqual([undefined, false]);
  expect([await halo.cache.delete(post, { ignoreMethod: true }), await halo.cache.delete(PAGE)]).toEqual([true, false]);
});

test("variants are stored and deleted one by one", async () => {
  const { cache } = createTestHalo();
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

test("what is private or invalid is not stored", async () => {
  const { cache } = createTestHalo();
  const headed = (name: string, value: string) => new Response("body", { headers: [[name, value]] });
  await cache.put(PAGE, headed("Set-Cookie", "a=b"));
  await cache.put(PAGE, headed("Cache-Control", "private"));
  await cache.put(new Request(PAGE, { headers: { Authorization: "a" } }), new Response("body"));
  const used = new Response("body");
  await used.text();
  for (const invalid of [used, headed("Vary", "*"), headed("Content-Length", "9"), new Response("", { status: 206 })])
    await expect(cache.put(PAGE, invalid)).rejects.toThrow(TypeError);
  await expect(cache.put(new Request(PAGE, { method: "POST" }), new Response())).rejects.toThrow(TypeError);
  await expect(cache.put("ftp://site.test/", new Response())).rejects.toThrow(TypeError);
  expect(await cache.match(PAGE)).toBeUndefined();
});

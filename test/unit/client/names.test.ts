// Namespaces and tags, which applications build from their own data.

import { expect, test } from "vitest";
import { httpCache } from "../../../client/adapters/http.ts";
import { Halo, HaloInvalidRequestError } from "../../../client/index.ts";
import { signUrl } from "../../../client/signing.ts";
import { createTestHalo } from "../../../testing/index.ts";

test("a namespace that tenants could share by mistake is refused", () => {
  const halo = createTestHalo();
  for (const name of [undefined, null, "", " a", 7])
    expect(() => halo.namespace(name as never)).toThrow(HaloInvalidRequestError);
  for (const name of [undefined, null, 7, false])
    expect(() => createTestHalo({ namespace: name as never })).toThrow(HaloInvalidRequestError);
  for (const parent of [halo.namespace("a").at("weur"), createTestHalo({ namespace: "a" })])
    expect(() => parent.namespace("b")).toThrow(HaloInvalidRequestError);
});

test("an empty list purges nothing, but a missing one is an error", async () => {
  const halo = createTestHalo();
  await halo.setMany(Object.entries({ a: 1, b: 2 }));
  expect(await halo.purge({ tags: [], soft: true })).toEqual({ shards: [] });
  await halo.purge({ tags: [], prefixes: [], keys: ["a"] });
  expect(await halo.getMany(["a", "b"])).toEqual([undefined, 2]);
  await expect(halo.purge({ tags: undefined })).rejects.toThrow(HaloInvalidRequestError);
});

test.for(["city:São Paulo", "Washington, D.C.", " 東京 😀 ", '%"a"', "a%20b", "\ufeffa", "a\ufffd", "東".repeat(128)])(
  "the tag %j is the same in headers, batches, responses and purges",
  async (tag) => {
    const halo = createTestHalo();
    const options = { tags: [tag], ttlMs: 60_000 };
    await halo.set("a", 1, options);
    await halo.setMany([["b", 1]], options);
    await halo.getOrSet("c", () => 1, options);
    await (await httpCache(halo).fetch("https://a.test/", { ...options, fetch: () => new Response("page") })).text();
    const { items } = await halo.scanPage();
    const lower = tag.toLowerCase();
    expect([...items, await halo.head("b")].map((one) => one?.tags)).toEqual([[tag], [tag], [lower], [lower], [tag]]);
    const upper = tag.toUpperCase();
    await halo.purge({ tags: [upper.normalize("NFD")] });
    expect(await halo.count(), "the kept values need their own spelling").toBe(upper === tag ? 0 : 2);
    await halo.purge({ tags: [tag.normalize("NFD")] });
    expect(await halo.count()).toBe(0);
  },
);

test("a namespace that is undefined is refused, and only a missing option selects the default namespace", async () => {
  const halo = createTestHalo();
  const { binding } = halo;
  await halo.set("settings", "of the operator");
  class Tenant {
    readonly binding = binding;
    get namespace() {
      return undefined;
    }
  }
  const refusal = /malformed-namespace: namespace is undefined.*leave the option out/;
  for (const options of [{ binding, namespace: undefined }, new Tenant()])
    expect(() => new Halo(options)).toThrow(refusal);
  const toSign = {
    origin: "https://halo.test",
    method: "GET",
    key: "k",
    expiresAt: Date.now(),
    signingKey: "s",
  } as const;
  await expect(signUrl({ ...toSign, namespace: undefined })).rejects.toThrow(refusal);
  expect(await signUrl(toSign)).not.toContain("namespace");
  expect(await new Halo({ binding }).get("settings")).toBe("of the operator");
});

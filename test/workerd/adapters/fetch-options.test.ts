// What `cache.fetch` does with the options that only workerd's `Request` and `fetch` know.

import { exports } from "cloudflare:workers";
import { afterEach, expect, test, vi } from "vitest";
import { httpCache } from "../../../client/adapters/http.ts";
import { createTestHalo } from "../../../testing/index.ts";

const PICTURE = "https://pictures.test/tea.jpg";
const cf = { image: { width: 100 } };

afterEach(() => void vi.restoreAllMocks());

test("a POST keeps cf and encodeResponseBody", async () => {
  const fetch = vi.spyOn(globalThis, "fetch").mockResolvedValue(new Response());
  await httpCache(createTestHalo()).fetch(PICTURE, { method: "POST", cf, encodeResponseBody: "manual" });
  expect(fetch.mock.calls[0]?.[1]).toMatchObject({ cf, encodeResponseBody: "manual" });
});

test("a POST is sent through its fetcher", async () => {
  const init = { method: "POST", fetcher: (exports as unknown as { readonly default: Fetcher }).default };
  const response = await httpCache(createTestHalo()).fetch("https://halo.test/v1/purge", init);
  expect(await response.json()).toMatchObject({ status: 401 });
});

test("a GET is refused if the cf of its Request has an option", async () => {
  const [cache, request] = [httpCache(createTestHalo()), new Request(PICTURE, { cf })];
  await expect(cache.fetch(request)).rejects.toThrow('"cf.image"');
  await expect(cache.fetch(PICTURE, request as RequestInit)).rejects.toThrow('"cf.image"');
});

test("a visitor's cf is not refused, and reaches the origin only if the response is not stored", async () => {
  const cf = { country: "DE" };
  const cache = httpCache(createTestHalo());
  const fetch = (request: Request) => Response.json(request.cf ?? null);
  const seen = async (headers = {}) => (await cache.fetch(new Request(PICTURE, { cf, headers }), { fetch })).json();
  expect([await seen(), await seen({ Cookie: "a=b" })]).toEqual([null, cf]);
  vi.spyOn(globalThis, "fetch").mockResolvedValue(new Response("tea"));
  const asInit = new Request(PICTURE, { cf }) as RequestInit;
  expect(await (await cache.fetch(`${PICTURE}?other`, asInit)).text()).toBe("tea");
});

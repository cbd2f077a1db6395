// Responses with U+FFFD in a header, which is how workerd reads bytes that are not UTF-8. Node's `Headers` refuses it.

import { expect, test } from "vitest";
import { httpCache } from "../../../client/adapters/http.ts";
import { createTestHalo } from "../../../testing/index.ts";

const PAGE = "https://site.test/page";
const damaged = () => new Response("page", { headers: { "Cache-Control": "max-age=60", Link: "</caf\ufffd>" } });

test("cache.put rejects a response with a damaged header", async () => {
  await expect(httpCache(createTestHalo()).put(PAGE, damaged())).rejects.toThrow("not stored (damaged-header)");
});

test("a URL with a damaged header is still known as uncacheable after ten minutes", async () => {
  const halo = createTestHalo();
  const visit = () => httpCache(halo).fetch(PAGE, { fetch: damaged });
  await (await visit()).text();
  halo.clock.advance(600_000);
  expect((await visit()).headers.get("Cache-Status")).toBe("Halo; fwd=bypass; detail=damaged-header");
});

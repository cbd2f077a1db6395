// What worker/cache-api/ assumes about the runtime.

import { runInDurableObject } from "cloudflare:test";
import { exports, tracing } from "cloudflare:workers";
import { expect, test } from "vitest";
import { encryptedCache } from "../../worker/cache-api/encrypted-cache.ts";
import { allowance } from "../../worker/cache-api/invocation.ts";

test("a request keeps its allowance in the application's spans, and another request has its own", async () => {
  const inSpan = () => tracing.enterSpan("read", () => allowance(2));
  const own = inSpan();
  const { HaloDirectory } = exports as unknown as { readonly HaloDirectory: DurableObjectNamespace };
  expect(await runInDurableObject(HaloDirectory.getByName("allowance"), () => inSpan() === own)).toBe(false);
  expect(inSpan()).toBe(own);
});

test("the Cache API stores an encrypted entry", async () => {
  const cacheOf = () => encryptedCache(() => "secret", caches.open.bind(caches));
  await cacheOf().put("k", Uint8Array.of(1, 2), 3_600_000);
  expect(await cacheOf().get("k")).toEqual(Uint8Array.of(1, 2));
});

// Rare values of `detail` in Cache-Status, with the causes that docs/use/responses/cache-status.md gives for them.

import { afterEach, expect, test, vi } from "vitest";
import { setUp } from "../worker/fake-edge.ts";
import { Site } from "./site.ts";

afterEach(() => void vi.unstubAllGlobals());

test("head: a HEAD request finds nothing stored", async () => {
  expect((await new Site().visit({ method: "HEAD" })).note).toBe("Halo; fwd=bypass; detail=head");
});

test("redirected: fetch has followed a redirect", async () => {
  const site = new Site();
  site.origin = () => Object.defineProperty(new Response("other page"), "redirected", { value: true });
  expect((await site.visit()).note).toContain("detail=redirected");
});

test("never-fresh: another browser asks for a response that must be validated at each use", async () => {
  const site = new Site({ "Cache-Control": "no-cache", ETag: '"a"' });
  await site.visit({ headers: { "Sec-CH-UA": "Chromium" } });
  expect((await site.visit({ headers: { DNT: "1" } })).note).toBe("Halo; fwd=bypass; detail=never-fresh");
});

test.for([
  { note: "fwd=bypass; detail=rule", status: 200, origin: async () => new Response("page") },
  { note: "fwd=miss; detail=origin-error", status: 502, origin: () => Promise.reject(new Error("refused")) },
  { note: "fwd=miss; detail=origin-timeout", status: 504, origin: untilAborted },
])("$note: the proxy answers with $status", async ({ note, status, origin }) => {
  vi.stubGlobal("fetch", origin);
  const { app } = setUp({
    HALO_ORIGIN: "https://origin.test",
    HALO_ORIGIN_TIMEOUT_MS: "100",
    HALO_ORIGIN_RULES: JSON.stringify([{ path: "/*", bypass: true }]),
  });
  const response = await app.request("/page");
  expect([response.status, response.headers.get("Cache-Status")]).toEqual([status, `Halo; ${note}`]);
});

function untilAborted({ signal }: Request): Promise<Response> {
  return new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)));
}

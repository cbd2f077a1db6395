// A handler to which the proxy was not passed.

import { expect, test } from "vitest";
import { createHttpApp } from "../../../worker/public-app.ts";
import { setUp } from "../worker/fake-edge.ts";

const app = createHttpApp({});
const context = { waitUntil() {}, passThroughOnException() {}, props: {} };

test.each([
  ["/page", 404],
  ["/v1/kv/a", 401],
  ["/healthz", 200],
])("%s names the missing import if HALO_ORIGIN is set, and otherwise answers %i", async (path, status) => {
  const refused = await app.request(path, {}, setUp({ HALO_ORIGIN: "https://origin.test" }).services, context);
  expect(await refused.json()).toMatchObject({
    type: expect.stringContaining("misconfigured"),
    detail: expect.stringContaining('import { haloProxy } from "halo-cache/proxy"'),
  });
  expect((await app.request(path, {}, setUp().services, context)).status).toBe(status);
});

// How long the proxy keeps an error that states no lifetime, under a rule that has one.

import { expect, onTestFinished, test, vi } from "vitest";
import { withCluster } from "../../support/platform/fixture.ts";

const DAY_MS = 86_400_000;

/** The origin answers once with `first`, and then has the file. Returns the statuses of visits after these pauses. */
function statusesAfter(rule: object, first: ResponseInit, ...pausesMs: number[]): Promise<number[]> {
  const rules = JSON.stringify([{ path: "/assets/*", ...rule }]);
  const variables = { HALO_SHARDS: "1", HALO_ORIGIN: "https://origin.test", HALO_ORIGIN_RULES: rules };
  return withCluster(variables, async ({ deployment, halo, time }) => {
    const answers = [first];
    vi.stubGlobal("fetch", async () => new Response("body", answers.pop()));
    onTestFinished(() => void vi.unstubAllGlobals());
    // A cold start would make the first request bypass the cache.
    await halo.count();
    const statuses: number[] = [];
    for (const pauseMs of [0, ...pausesMs]) {
      await time.pass(pauseMs);
      const response = await deployment.fetch("https://www.site.test/assets/app.js", { redirect: "manual" });
      await response.text();
      statuses.push(response.status);
    }
    return statuses.slice(1);
  });
}

test.for<ResponseInit>([{ status: 404 }, { status: 410 }, { status: 503, headers: { "Cache-Control": "public" } }])(
  "a rule's long lifetime keeps a $status for a minute",
  async (error) => expect(await statusesAfter({ ttlMs: DAY_MS }, error, 55_000, 10_000)).toEqual([error.status, 200]),
);

test("a rule's long stale window serves a 404 for one more minute", async () => {
  const rule = { ttlMs: DAY_MS, staleWhileRevalidateMs: DAY_MS };
  expect(await statusesAfter(rule, { status: 404 }, 115_000)).toEqual([404]);
  expect(await statusesAfter(rule, { status: 404 }, 125_000)).toEqual([200]);
});

test("a rule's short lifetime applies to a 404", async () =>
  expect(await statusesAfter({ ttlMs: 10_000 }, { status: 404 }, 5_000, 10_000)).toEqual([404, 200]));

test("an error keeps the long lifetime that the origin states", async () => {
  const error = { status: 404, headers: { "Cache-Control": "max-age=3600" } };
  expect(await statusesAfter({ ttlMs: DAY_MS }, error, 300_000)).toEqual([404]);
});

test.for([203, 301])("a rule's long lifetime applies to a %i", async (status) =>
  expect(await statusesAfter({ ttlMs: DAY_MS }, { status }, 300_000)).toEqual([status]),
);

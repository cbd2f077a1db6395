// Which hit-for-pass markers outlast clients that all poll with an ETag, and so never get the page's body.

import { describe, expect, test } from "vitest";
import { httpCache } from "../../../client/adapters/http.ts";
import { PASS_SECONDS } from "../../../client/responses/lifetimes.ts";
import { FRESH, PAGE, Site, stopDate } from "./site.ts";

stopDate();

const TAG = { ETag: '"a"' };
const PRIVATE = { "Cache-Control": "private" };
const NO_STORE = { "Cache-Control": "no-store" };

type Origin = (site: Site) => Response;

function answer(status: number, headers: Record<string, string> = {}): Origin {
  return () => new Response(status === 304 ? null : "first", { status, headers });
}

function late(headers: Record<string, string> = {}): Origin {
  return (site) => {
    site.skip(2);
    return answer(200, { ...headers, "Cache-Control": "max-age=2" })(site);
  };
}

describe.for([
  { name: "cache.fetch", init: {} },
  { name: "the middleware", init: { isMiddleware: true, fetchesOnce: true } },
])("$name", ({ init }) => {
  /** `first` leaves a marker. The page is cacheable from then on, and a request with conditions gets `unchanged`. */
  async function siteAfter(first: Origin, unchanged = answer(304, TAG)) {
    const site = new Site();
    const poll = async () => (await site.visit({ ...init, headers: { "If-None-Match": TAG.ETag } })).note;
    site.origin = () => first(site);
    await poll();
    site.origin = ({ headers }) =>
      headers.has("If-None-Match") ? unchanged(site) : new Response("page", { headers: { ...TAG, ...FRESH } });
    return { site, poll };
  }

  async function expectRecovery({ site, poll }: Awaited<ReturnType<typeof siteAfter>>) {
    const before = site.asked.length;
    for (const _ of [1, 2]) expect(await poll()).toContain("fwd=bypass");
    site.skip(PASS_SECONDS);
    for (const note of ["fwd=bypass", "stored", "hit"]) expect(await poll()).toContain(note);
    // No request is repeated, and each bypass has the caller's conditions.
    const conditions = site.asked.slice(before).map(({ headers }) => headers.has("If-None-Match"));
    expect(conditions).toEqual([true, true, true, false]);
  }

  async function expectRenewals({ site, poll }: Awaited<ReturnType<typeof siteAfter>>) {
    for (const _ of [1, 2]) {
      site.skip(PASS_SECONDS);
      for (const _ of [1, 2]) expect(await poll()).toContain("fwd=bypass");
    }
  }

  describe.for([304, 412])("a %i", (status) => {
    test.for<[string, Origin]>([
      ["a 500", answer(500)],
      ["a 503 with no-store", answer(503, NO_STORE)],
      ["a 404 without a lifetime", answer(404)],
      ["a 302 with a cookie", answer(302, { ...FRESH, "Set-Cookie": "a=b" })],
      ["a 202", answer(202)],
      ["a late response", late()],
      ["a response that another cache has aged", answer(200, { ...FRESH, Age: "60" })],
    ])("removes the stale marker of %s", async ([, first]) => {
      await expectRecovery(await siteAfter(first, answer(status, TAG)));
    });

    test.for([PRIVATE, NO_STORE, { "Cache-Control": "no-cache" }, { ...FRESH, "Set-Cookie": "a=b" }, {}])(
      "renews the marker of a page with %j",
      async (headers) => await expectRenewals(await siteAfter(answer(200, headers), answer(status, TAG))),
    );
  });

  test("an error that lasts renews its marker, and a 304 still removes it afterwards", async () => {
    let unchanged = answer(503, NO_STORE);
    const polled = await siteAfter(unchanged, (site) => unchanged(site));
    await expectRenewals(polled);
    unchanged = answer(304, TAG);
    await expectRecovery(polled);
  });

  test("a 304 with private renews the marker of an error", async () => {
    await expectRenewals(await siteAfter(answer(500), answer(304, PRIVATE)));
  });

  test("a 304 with no-store does not, because the page may have a CDN header", async () => {
    await expectRecovery(await siteAfter(answer(500), answer(304, NO_STORE)));
  });

  test("a page that is no longer private is cached after one request for its body", async () => {
    const { site, poll } = await siteAfter(answer(200, PRIVATE));
    await site.visit(init);
    expect(await poll()).toContain("stored");
  });

  test("a page that is no longer private is cached after a purge of its URL", async () => {
    const { site, poll } = await siteAfter(answer(200, PRIVATE));
    await httpCache(site.halo).delete(PAGE);
    expect(await poll()).toContain("stored");
  });

  // Without `fetchesOnce`, this response is stored, and validated at its next use.
  if (init.fetchesOnce)
    test("a 304 removes the stale marker of a late response with an ETag", async () => {
      await expectRecovery(await siteAfter(late(TAG)));
    });
});

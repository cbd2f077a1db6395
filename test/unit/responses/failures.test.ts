// A failure of the origin never replaces a good page, and a soft purge leaves every variant its stale windows.

import { describe, expect, test } from "vitest";
import { RETRY_SECONDS } from "../../../client/responses/lifetimes.ts";
import { BODY_BYTES_MAX } from "../../../client/responses/rules/storing.ts";
import { Site, stopDate } from "./site.ts";

stopDate();

const COVERED = { "Cache-Control": "max-age=60, stale-if-error=86400", "Cache-Tag": "pages" };

/** Returns a site whose page is stale, and whose origin answers with this status. */
async function failingWith(status: number, headers: Record<string, string>) {
  const site = new Site(headers);
  await site.visit();
  site.skip(100);
  site.origin = () => new Response("error", { status, headers: { "Cache-Control": "max-age=60" } });
  return site;
}

test.each([429, 500, 503, 507, 520, 522, 530, 599])(
  "stale-if-error covers the status %i, and the origin is not asked again at once",
  async (status) => {
    const site = await failingWith(status, COVERED);
    for (const seconds of [0, 0, RETRY_SECONDS + 1, 0]) {
      site.skip(seconds);
      expect(await site.visit()).toMatchObject({ status: 200, body: "1" });
    }
    expect(site.asked).toHaveLength(3);
  },
);

test.each([
  [520, "1"],
  [530, "1"],
  [519, "error"],
  [531, "error"],
  [429, "error"],
])("without stale-if-error, only no answer is covered: the status %i gives the body %s", async (status, body) => {
  const site = await failingWith(status, { "Cache-Control": "max-age=60" });
  expect((await site.visit()).body).toBe(body);
});

test.each([401, 403, 404, 410])("the status %i withdraws a page", async (status) => {
  const site = await failingWith(status, COVERED);
  expect((await site.visit()).status).toBe(status);
  site.origin = () => new Response("down", { status: 503 });
  expect((await site.visit()).body).not.toBe("1");
});

test("without a stored page, the visitor gets Cloudflare's own response, which is never stored", async () => {
  const site = new Site();
  site.origin = () => new Response("down", { status: 521, headers: { "Cache-Control": "public, max-age=60" } });
  expect(await site.visit()).toMatchObject({ status: 521, body: "down" });
  site.origin = () => new Response("up");
  expect((await site.visit()).body).toBe("up");
});

test.each([522, 503])("a %i for a second browser leaves the first one its page", async (status) => {
  const site = new Site(COVERED);
  const [first, second] = [{ headers: { "Sec-CH-UA": "Chromium" } }, { headers: { DNT: "1" } }];
  await site.visit(first);
  site.origin = () => new Response("down", { status, headers: { "Cache-Control": "max-age=60" } });
  expect((await site.visit(second)).status).toBe(status);
  expect(await site.visit(first)).toMatchObject({ status: 200, body: "1" });
});

test.each([429, 503])("a cacheable %i with a Vary of its own leaves the other variants in place", async (status) => {
  const site = new Site(COVERED);
  const visit = (language: string) => site.visit({ headers: { "Accept-Language": language } });
  await visit("en");
  await visit("de");
  site.origin = () => new Response("down", { status, headers: { "Cache-Control": "max-age=60", Vary: "Accept" } });
  for (const language of ["fr", "fr", "fr"]) expect((await visit(language)).status).toBe(status);
  expect([(await visit("en")).body, (await visit("de")).body]).toEqual(["1", "2"]);
});

test("an error that cannot be stored beside the other variants keeps its marker until the origin recovers", async () => {
  const site = new Site(COVERED);
  const healthy = site.origin;
  const visit = (language: string) => site.visit({ headers: { "Accept-Language": language } });
  await visit("en");
  site.origin = () => new Response("down", { status: 503, headers: { "Cache-Control": "max-age=60", Vary: "Accept" } });
  expect((await visit("fr")).note).toMatch(/fwd-status=503; detail=status$/);
  for (let visits = 0; visits < 3; visits++) expect((await visit("fr")).note).toBe("Halo; fwd=bypass; detail=status");
  site.origin = healthy;
  await visit("fr");
  await visit("fr");
  expect((await visit("fr")).note).toMatch(/^Halo; hit/);
});

test("failed refreshes do not lengthen stale-if-error, although each stores the age in whole seconds", async () => {
  const site = await failingWith(503, { "Cache-Control": "max-age=100, stale-if-error=60" });
  for (let failures = 0; failures < 10; failures++) {
    expect((await site.visit()).status).toBe(200);
    site.skip(RETRY_SECONDS + 0.9);
  }
  site.skip(3);
  expect((await site.visit()).status).toBe(503);
});

test("a caller whose clock is ten minutes ahead does not end the stale-if-error of a failing page", async () => {
  const site = await failingWith(503, { "Cache-Control": "max-age=100, stale-if-error=60" });
  await site.visit();
  site.skip(RETRY_SECONDS + 1 + 600);
  // The shard keeps the right time.
  const request = site.halo.binding.request.bind(site.halo.binding);
  site.halo.binding.request = async (...call) => {
    site.skip(-600);
    const reply = await request(...call);
    site.skip(600);
    return reply;
  };
  expect(await site.visit({ waitUntil: undefined })).toMatchObject({ status: 200, body: "1" });
});

test("an old failure does not excuse a stale page again when another variant's request moves that page", async () => {
  const site = new Site(COVERED);
  const healthy = site.origin;
  const visit = (language: string) => site.visit({ headers: { "Accept-Language": language } });
  await visit("en");
  site.skip(100);
  site.origin = () => new Response("down", { status: 503 });
  expect((await visit("en")).body).toBe("1");
  site.skip(3_600);
  site.origin = healthy;
  await visit("de");
  expect((await visit("en")).note).toMatch(/^Halo; fwd=stale/);
});

test.each(["", "Accept"])(
  "another browser's 503 with Vary %j keeps a page that is validated at each use",
  async (Vary) => {
    const site = new Site({ "Cache-Control": "no-cache", ETag: '"a"' });
    const chrome = { headers: { "Sec-CH-UA": "Chromium" } };
    await site.visit(chrome);
    site.origin = () => new Response("down", { status: 503, headers: { "Cache-Control": "max-age=60", Vary } });
    await site.visit({ headers: { DNT: "1" } });
    site.origin = () => new Response(null, { status: 304, headers: { ETag: '"a"' } });
    expect((await site.visit(chrome)).body).toBe("1");
  },
);

describe.each([{ tags: ["pages"] }, { all: true }] as const)("after a soft purge of %j", (scope) => {
  const CHROME = { "Accept-Language": "en", "Sec-CH-UA": "Chromium" };
  const FIREFOX = { "Accept-Language": "de", DNT: "1" };
  const [EN, DE] = [{ "Accept-Language": "en" }, { "Accept-Language": "de" }];

  function siteOfLanguages() {
    const site = new Site();
    site.origin = ({ headers }) => new Response(headers.get("Accept-Language"), { headers: COVERED });
    const read = async (visitors: readonly Record<string, string>[]) => {
      const bodies = [];
      for (const headers of visitors) {
        bodies.push((await site.visit({ headers })).body);
        // A moved variant is fresh for a millisecond, which a real request outlasts.
        site.skip(0.01);
      }
      return bodies;
    };
    return { site, read };
  }

  test.each([
    { visitors: [EN, DE], hasExpired: false },
    { visitors: [EN, DE], hasExpired: true },
    { visitors: [CHROME, FIREFOX], hasExpired: false },
    { visitors: [CHROME, FIREFOX], hasExpired: true },
  ])("each variant still replaces a failure: %j", async ({ visitors, hasExpired }) => {
    const { site, read } = siteOfLanguages();
    await read(visitors);
    site.skip(hasExpired ? 70 : 1);
    await read(visitors.toReversed());
    await site.halo.purge({ ...scope, soft: true });
    site.origin = () => new Response("error", { status: 503 });
    site.skip(1);
    expect(await read(visitors.toReversed())).toEqual(["de", "en"]);
    site.skip(7_200);
    expect(await read(visitors)).toEqual(["en", "de"]);
  });

  test("the index keeps its tags, and each variant is loaded again", async () => {
    const { site, read } = siteOfLanguages();
    await read([CHROME, FIREFOX]);
    for (const round of [1, 2]) {
      await site.halo.purge({ ...scope, soft: true });
      site.skip(1);
      await read([FIREFOX, CHROME, FIREFOX, CHROME]);
      expect(site.asked).toHaveLength(2 + 2 * round);
    }
    await site.halo.purge({ tags: ["pages"] });
    expect(await site.halo.count()).toBe(0);
  });
});

describe("a video, which a browser requests only in ranges", () => {
  const PLAY = { headers: { Range: "bytes=0-" } };

  /** Returns a site whose origin has answered once with `status`, and then serves a file of `size` bytes. */
  async function videoAfter(status: number, size: number, caching = "max-age=60") {
    const site = new Site();
    site.origin = () => new Response(null, { status });
    await site.visit(PLAY);
    const whole = { "Cache-Control": caching };
    const part = { status: 206, headers: { ...whole, "Content-Range": `bytes 0-3/${size}` } };
    site.origin = ({ headers }) => new Response("film", headers.has("Range") ? part : { headers: whole });
    return site;
  }

  test.each([503, 404, 416])("is cached again after one %i", async (status) => {
    const site = await videoAfter(status, 4);
    for (let viewers = 0; viewers < 3; viewers++) await site.visit(PLAY);
    expect(await site.visit(PLAY)).toMatchObject({ status: 206, body: "film", note: "Halo; hit; ttl=60" });
  });

  test.each([
    [BODY_BYTES_MAX + 1, "max-age=60"],
    [4, "private"],
  ])("keeps its marker if it cannot be stored: %i bytes with %s", async (size, caching) => {
    const site = await videoAfter(503, size, caching);
    await site.visit(PLAY);
    expect((await site.visit(PLAY)).note).toBe("Halo; fwd=bypass; detail=status");
  });
});

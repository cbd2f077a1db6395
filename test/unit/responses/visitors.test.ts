// A site behaves behind the cache as it does without it: what reaches the origin, and what each visitor gets.

import { describe, expect, test, vi } from "vitest";
import type { FetchOptions } from "../../../client/adapters/http.ts";
import { PASS_SECONDS } from "../../../client/responses/lifetimes.ts";
import { acceptedCodings } from "../../../client/responses/rules/forwarding.ts";
import { checksumsOf, differingNames, differsParameter } from "../../../client/responses/rules/miss-cause.ts";
import { cacheUrl } from "../../../client/responses/rules/query.ts";
import { MISSES_MIN, MissCounter, REPORT_INTERVAL_MS } from "../../../worker/proxy/miss-report.ts";
import { FRESH, PAGE, Site, stopDate } from "./site.ts";

stopDate();

const PRIVATE = { "Cache-Control": "private" };
const ADDRESS = { "X-Forwarded-For": "192.0.2.7" };

/** A request as the proxy and the middleware make it: the browser's headers are not in the key. */
function browser(name: string, headers: Record<string, string> = {}, options: FetchOptions = {}) {
  return { isMiddleware: true, headers: { "User-Agent": name, ...headers }, ...options };
}

/** A site whose body is one header of the request. */
function echoing(name: string, headers: Record<string, string>): Site {
  const site = new Site();
  site.origin = (request) => new Response(request.headers.get(name), { headers });
  return site;
}

async function bodies(site: Site, ...names: string[]): Promise<string[]> {
  const seen = [];
  for (const name of names) seen.push((await site.visit(browser(name))).body);
  return seen;
}

describe("a response that is not stored answers the visitor's own request", () => {
  test.for(["User-Agent", "Referer", "Sec-Fetch-Site", "X-Ignored"])(
    "with %s, and the origin is asked once",
    async (name) => {
      const site = echoing(name, PRIVATE);
      for (const value of ["first", "second"])
        expect((await site.visit(browser("a", { [name]: value }, { ignoreHeaders: ["X-Ignored"] }))).body).toBe(value);
      expect(site.asked).toHaveLength(2);
    },
  );

  test("if the URL was cacheable before", async () => {
    const site = new Site();
    await bodies(site, "a");
    site.origin = echoing("User-Agent", PRIVATE).origin;
    expect(await bodies(site, "b", "c")).toEqual(["b", "c"]);
  });

  test("if its cookie is ignored, unless the first request has used up a one-time link", async () => {
    const init = browser("a", { Cookie: "me" }, { ignoreHeaders: ["Cookie"] });
    expect((await echoing("Cookie", PRIVATE).visit(init)).body).toBe("me");
    const site = new Site();
    site.origin = () => new Response("secret", { status: site.asked.length === 1 ? 200 : 410, headers: PRIVATE });
    expect(await site.visit(init)).toMatchObject({ status: 200, body: "secret" });
  });

  test("if the origin refuses a request without the address, and after the marker's lifetime", async () => {
    const site = new Site();
    site.origin = ({ headers }) => new Response("", { status: headers.has("X-Forwarded-For") ? 200 : 403 });
    expect((await site.visit(browser("a", ADDRESS))).status).toBe(200);
    site.skip(PASS_SECONDS);
    expect([(await site.visit(browser("a", ADDRESS))).status, site.asked.length]).toEqual([200, 3]);
  });

  test("but a 429 is not repeated with the address, because only the proxy sends a fixed one", async () => {
    const site = new Site();
    await site.visit(browser("a", ADDRESS));
    site.skip(60);
    site.origin = () => new Response("", { status: 429 });
    for (const url of [PAGE, `${PAGE}/new`]) expect((await site.visit(browser("a", ADDRESS), url)).status).toBe(429);
    expect(site.asked.map(({ headers }) => headers.has("X-Forwarded-For"))).toEqual([false, false, false]);
  });

  test("if it varies by the address, unless the policy ignores that header", async () => {
    const varying = () => echoing("X-Forwarded-For", { ...FRESH, Vary: "X-Forwarded-For" });
    const [site, ignoring] = [varying(), varying()];
    for (const address of ["192.0.2.1", "192.0.2.2"]) {
      const headers = { "X-Forwarded-For": address };
      expect((await site.visit(browser("a", headers))).body).toBe(address);
      await ignoring.visit(browser("a", headers, { ignoreHeaders: ["X-Forwarded-For"] }));
    }
    expect(ignoring.asked).toHaveLength(1);
  });

  test("and so does a page that is validated at each use, until it gets a lifetime", async () => {
    const site = echoing("User-Agent", { ETag: '"a"' });
    expect(await bodies(site, "desktop", "phone", "tablet")).toEqual(["desktop", "phone", "tablet"]);
    site.origin = new Site().origin;
    await bodies(site, "a", "b", "c");
    expect((await site.visit(browser("d"))).note).toContain("hit");
  });

  test.for([PRIVATE, FRESH])("with its range: %o", async (headers) => {
    const site = new Site();
    site.origin = (request) =>
      request.headers.has("Range")
        ? new Response("bc", { status: 206, headers: { ...headers, "Content-Range": "bytes 1-2/4" } })
        : new Response("abcd", { headers });
    for (let round = 0; round < 3; round++)
      expect(await site.visit({ headers: { Range: "bytes=1-2" } })).toMatchObject({ status: 206, body: "bc" });
    expect(site.asked.map((request) => request.headers.has("Range"))).toEqual(
      headers === FRESH ? [true, false] : [true, true, true],
    );
  });
});

describe.each(["User-Agent", "Referer"])("cache.fetch has %s in the key", (name) => {
  test.for([{}, { keyHeaders: [] }, { keyHeaders: ["CF-IPCountry"] }])("with %j", async (options) => {
    const site = echoing(name, FRESH);
    for (const value of "abca") expect((await site.visit({ ...options, headers: { [name]: value } })).body).toBe(value);
    expect(site.asked).toHaveLength(3);
  });

  test("unless ignoreHeaders lists it", async () => {
    const site = new Site();
    for (const value of "abcd") await site.visit({ ignoreHeaders: [name], headers: { [name]: value } });
    expect(site.asked).toHaveLength(2);
  });
});

describe("a stored response", () => {
  test("to the first visitor's own headers reaches no other visitor, and never had its address", async () => {
    const site = echoing("User-Agent", FRESH);
    await site.visit(browser("evil", ADDRESS));
    expect(await bodies(site, "evil", "a", "b", "evil")).toEqual(["evil", "halo-cache", "halo-cache", "halo-cache"]);
    expect(site.asked.map(({ headers }) => headers.has("X-Forwarded-For"))).toEqual([false, false]);
  });

  test("takes two requests, however many browsers miss together, and one after a purge", async () => {
    const site = new Site({ ...FRESH, "Cache-Tag": "tea" });
    const together = () => Promise.all(Array.from({ length: 20 }, (_, at) => site.visit(browser(`${at}`))));
    await together();
    expect(site.asked).toHaveLength(2);
    await site.halo.purge({ tags: ["tea"] });
    expect([...new Set((await together()).map(({ body }) => body)), site.asked.length]).toEqual(["3", 3]);
  });

  test("that varies by a header of the browser has a variant for each value", async () => {
    const site = echoing("User-Agent", { ...FRESH, Vary: "User-Agent" });
    expect(await bodies(site, "a", "b", "c", "b")).toEqual(["a", "b", "c", "b"]);
    expect(site.asked).toHaveLength(3);
  });

  test.for([
    "X-Cloud-Trace-Context",
    "X-B3-TraceId",
    "b3",
    "X-Datadog-Parent-Id",
    "X-Amz-Cf-Id",
    "Fly-Request-Id",
    "X-Azure-Ref",
    "X-Request-Start",
    "CF-Ray",
    "Via",
  ])("does not depend on %s", async (name) => {
    const site = new Site();
    for (const id of ["1", "2"]) expect((await site.visit({ headers: { [name]: id } })).body).toBe("1");
    expect(site.asked[0]?.headers.has(name)).toBe(false);
  });

  test.for([
    ["GET", () => new Response("new", { headers: FRESH })],
    ["GET", () => new Response(null, { status: 304, headers: PRIVATE })],
    ["GET", () => new Response(null, { status: 304, headers: { ETag: '"b"' } })],
    ["HEAD", () => new Response(null, { headers: FRESH })],
  ] as const)("survives a visitor's %s with no-cache (%$)", async ([method, fetch]) => {
    const site = new Site({ ...FRESH, ETag: '"a"' });
    await site.visit();
    await site.visit({ method, fetch, headers: { "Cache-Control": "no-cache" } });
    expect(await site.visit()).toMatchObject({ body: "1", note: "Halo; hit; ttl=60" });
  });

  test("is removed by a program's own reload", async () => {
    const site = new Site();
    await site.visit();
    await site.visit({ cache: "reload" } as RequestInit);
    expect((await site.visit()).body).toBe("3");
  });
});

test("a second visitor does not wait for the end of a slow body, which is still stored", async () => {
  // A wait for another caller ends by the date.
  vi.useRealTimers();
  const site = new Site();
  const { readable, writable } = new TransformStream();
  const first = await site.fetch({ fetch: () => new Response(readable, { headers: FRESH }) });
  expect((await site.fetch()).headers.get("cache-status")).toBe("Halo; fwd=bypass; detail=slow-body");
  await new Response("slow").body?.pipeTo(writable);
  expect([await first.text(), (await site.visit()).body]).toEqual(["slow", "slow"]);
});

describe("query parameters", () => {
  test.for<[FetchOptions, string, string]>([
    [{}, "?b&utm_source=a&&a", "?b&utm_source=a&&a"],
    [{ ignoreTrackingParams: true }, "?utm_source=a&gclid=b", ""],
    [{ ignoreTrackingParams: true }, "?b=%2f+&fbclid&a=utm_x&xutm_y", "?b=%2f+&a=utm_x&xutm_y"],
    [{ ignoreParams: ["ref", "s_*"] }, "?ref=1&refs=2&s_a=3", "?refs=2"],
    [{ sortParams: true }, "?b=2&a=9&b=1&a-b", "?a=9&a-b&b=2&b=1"],
  ])("%o turns %s into '%s'", ([policy, query, kept]) => expect(cacheUrl(PAGE + query, policy)).toBe(PAGE + kept));

  test("that are ignored reach the origin only for their own visitor, and a change invalidates all spellings", async () => {
    const site = new Site();
    site.origin = ({ url }) => new Response(new URL(url).search, { headers: FRESH });
    const visit = (query: string, method = "GET") => site.visit({ method, ignoreTrackingParams: true }, PAGE + query);
    const seen = [];
    for (const source of ["evil", "a", "b"]) seen.push((await visit(`?id=1&utm_source=${source}`)).body);
    expect([seen, site.asked.length]).toEqual([["?id=1&utm_source=evil", "?id=1", "?id=1"], 2]);
    expect((await visit("?gclid=x&id=1", "POST")).body).toBe("?gclid=x&id=1");
    expect((await visit("?id=1")).note).toContain("uri-miss");
  });
});

test("a header's checksum tells long values apart, and has only 16 bits, so that it reveals no credential", () => {
  const checksums = (end: string) => checksumsOf(new Map([["x-key", "secret".repeat(20) + end]]));
  expect(checksums("a")[0]?.[1]).toBeLessThan(2 ** 16);
  expect(["a", "b"].map((end) => differsParameter(differingNames(checksums("a"), checksums(end))))).toEqual([
    "",
    '; differs="x-key"',
  ]);
});

test("a header is reported if its misses outnumber the hits, and then not for a while", () => {
  const counter = new MissCounter();
  const miss = 'Other; hit, Halo; fwd=vary-miss; differs="x-id"; fwd-status=200; stored';
  const reported = (notes: readonly string[], nowMs: number) =>
    Array.from({ length: 3 * MISSES_MIN }, () => notes.flatMap((note) => counter.count(note, nowMs))).flat();
  expect(reported([miss, "Halo; hit; ttl=1", "Halo; hit; ttl=1"], 0)).toEqual([]);
  expect(reported([miss], 0)).toEqual(["x-id"]);
  expect(reported([miss], REPORT_INTERVAL_MS)).toEqual(["x-id"]);
});

test.for([302, 400, 404])("the %i with which an origin answers a range reaches no other visitor", async (status) => {
  const site = new Site();
  site.origin = ({ headers }) => new Response("", { status: headers.has("Range") ? status : 200, headers: FRESH });
  expect((await site.visit({ redirect: "manual", headers: { Range: "bytes=x" } })).status).toBe(status);
  for (const _visit of ["miss", "hit"]) expect((await site.visit({ redirect: "manual" })).status).toBe(200);
  expect(site.asked).toHaveLength(2);
});

test.for(["br", "deflate", "gzip", "zstd"])(
  "the coding %s selects a variant, unless the visitor refuses it",
  (coding) => {
    const accepted = (field: string) => acceptedCodings(new Map([["accept-encoding", field]]));
    expect([accepted(`other, ${coding}`), accepted(`${coding};q=0`)]).toEqual([coding, ""]);
  },
);

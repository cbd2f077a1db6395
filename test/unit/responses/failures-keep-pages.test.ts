// A failure that no stale window covers leaves the page for the next failure, and leaves the other variants alone.

import { describe, expect, test } from "vitest";
import { RETRY_SECONDS } from "../../../client/responses/lifetimes.ts";
import { INLINE_BYTES_MAX } from "../../../client/responses/record.ts";
import { PROBLEM_CONTENT_TYPE, problem, problemBody } from "../../../common/http/problem.ts";
import { later } from "../../support/fake-time.ts";
import { FRESH, Site, stopDate } from "./site.ts";

stopDate();

type Origin = Site["origin"];
const GERMAN = { headers: { "Accept-Language": "de" } };
const answer =
  (status: number, headers: Record<string, string> = {}): Origin =>
  () =>
    new Response(`${status}`, { status, headers });
const FULL = {
  status: 507,
  headers: { "content-type": PROBLEM_CONTENT_TYPE },
  body: new TextEncoder().encode(problemBody(problem("storage-full", "the namespace is full"))),
};
const down = () => Promise.reject(new TypeError("fetch failed"));

/** The first variant, "1", is stale. The German one, "2", is fresh. */
async function staleSite(caching = "max-age=60") {
  const site = new Site({ "Cache-Control": caching, ETag: '"a"' });
  await site.visit();
  site.origin = () => new Response("2", { headers: { "Cache-Control": "max-age=3000" } });
  await site.visit(GERMAN);
  site.skip(70);
  return site;
}

async function visitWith(site: Site, origin: Origin, init: RequestInit = {}) {
  site.origin = origin;
  const result = await site.visit(init).catch(() => undefined);
  await site.settle();
  return result;
}

/** Returns a body that Halo refuses to store, although it accepts the write after it. */
function refusedBy({ halo }: Site): Response {
  halo.faults.unavailable({ on: "write", key: / [\w-]+$/, times: 1 });
  return new Response("x".repeat(INLINE_BYTES_MAX + 1), { headers: FRESH });
}

const FAILURES: [string, (site: Site) => Origin, RequestInit?][] = [
  ["a 502", () => answer(502)],
  ["a 429", () => answer(429)],
  ["a 503 to a HEAD", () => () => new Response(null, { status: 503, headers: FRESH }), { method: "HEAD" }],
  ["a cacheable 503", () => answer(503, FRESH)],
  ["a cacheable 503 with a Vary", () => answer(503, { ...FRESH, Vary: "Accept" })],
  ["a broken body", () => () => new Response(new ReadableStream({ pull: down }), { headers: FRESH })],
  ["a body that Halo refuses", (site) => () => refusedBy(site)],
];

test.for(FAILURES)("after %s, the page covers an outage", async ([, failure, init]) => {
  const site = await staleSite();
  for (const _ of [1, 2, 3]) expect((await visitWith(site, failure(site), init))?.body).not.toBe("1");
  site.halo.faults.clear();
  expect((await visitWith(site, answer(521)))?.body).toBe("1");
  expect((await site.visit(GERMAN)).body).toBe("2");
});

test.for([...FAILURES, ["no answer", () => down], ["a 521", () => answer(521)]] satisfies typeof FAILURES)(
  "after %s for a first variant without stale windows, the other variant is still a hit",
  async ([, failure, init]) => {
    const site = await staleSite("s-maxage=60");
    for (const _ of [1, 2, 3]) expect((await visitWith(site, failure(site), init))?.body).not.toBe("1");
    site.halo.faults.clear();
    expect((await site.visit(GERMAN)).body).toBe("2");
  },
);

test.for<[string, (site: Site) => Response]>([
  ["its body breaks", () => new Response(new ReadableStream({ pull: down }), { headers: FRESH })],
  ["Halo refuses it", refusedBy],
])("a cacheable 410 withdraws the page even if %s", async ([, responseOf]) => {
  const site = await staleSite();
  await visitWith(site, () => new Response(responseOf(site).body, { status: 410, headers: FRESH }));
  site.halo.faults.clear();
  expect((await visitWith(site, answer(521)))?.status).toBe(521);
});

test.for(["is full", "is unavailable"])(
  "stale-while-revalidate goes on after a refresh while Halo %s",
  async (fault) => {
    const site = await staleSite("max-age=60, stale-while-revalidate=60");
    const { binding } = site.halo;
    const request = binding.request.bind(binding);
    let puts = 0;
    // The first PUT is that of the large body.
    if (fault === "is full")
      binding.request = async (...call) => (call[0].method === "PUT" && ++puts === 1 ? FULL : await request(...call));
    const large = () => new Response("x".repeat(INLINE_BYTES_MAX + 1), { headers: FRESH });
    await visitWith(site, fault === "is full" ? large : () => refusedBy(site));
    site.halo.faults.clear();
    expect((await visitWith(site, answer(200)))?.body).toBe("1");
  },
);

test("a later variant covers an outage after a 502 too", async () => {
  const site = await staleSite();
  site.skip(3_000);
  expect((await visitWith(site, answer(502), GERMAN))?.status).toBe(502);
  expect((await visitWith(site, down, GERMAN))?.body).toBe("2");
});

test("a page stays if Halo cannot read its large body when the origin confirms it", async () => {
  const [site, body] = [new Site(), "x".repeat(INLINE_BYTES_MAX + 1)];
  await visitWith(site, () => new Response(body, { headers: { ...FRESH, ETag: '"a"' } }));
  site.skip(70);
  site.halo.faults.unavailable({ on: "read", key: / [\w-]+$/ });
  const confirm: Origin = ({ headers }) => new Response(null, { status: headers.has("If-None-Match") ? 304 : 200 });
  expect((await visitWith(site, confirm))?.note).toContain("unusable-304");
  site.halo.faults.clear();
  expect((await visitWith(site, down))?.body).toBe(body);
});

test("a soft purge in the pause after a failure neither shortens nor extends stale-while-revalidate", async () => {
  for (const [seconds, note] of [
    [1, /^Halo; hit/],
    [3, /^Halo; fwd=stale/],
  ] as const) {
    const site = await staleSite("max-age=60, stale-while-revalidate=14");
    await visitWith(site, answer(502));
    site.skip(1);
    await site.halo.purge({ all: true, soft: true });
    site.skip(seconds);
    expect((await visitWith(site, answer(200, FRESH)))?.note).toMatch(note);
  }
});

test("the first response after a failure is stored", async () => {
  const site = await staleSite();
  await visitWith(site, answer(502));
  await visitWith(site, answer(200, FRESH));
  expect(await site.visit()).toMatchObject({ body: "200", note: "Halo; hit; ttl=60" });
});

test("a cacheable error replaces a page without stale windows, and later renews itself", async () => {
  const site = await staleSite("s-maxage=60");
  for (const status of [503, 500]) {
    await visitWith(site, answer(status, FRESH));
    expect(await site.visit()).toMatchObject({ status, note: "Halo; hit; ttl=60" });
    site.skip(70);
  }
});

test("the callers that have waited for a failed load go to the origin together", async () => {
  const site = await staleSite();
  const starts: number[] = [];
  let failures = 0;
  site.origin = async () => {
    starts.push(failures);
    await later(100, undefined);
    failures++;
    return new Response(null, { status: 502 });
  };
  await Promise.all(Array.from({ length: 5 }, () => site.visit()));
  expect(starts).toEqual([0, 1, 1, 1, 1]);
});

/** Each of these leaves the next caller without the fill lease, and returns what ends that state. */
const WITHOUT_LEASE: [string, (site: Site) => Promise<() => Promise<unknown>>][] = [
  [
    "in the pause after a failure",
    async (site) => {
      await visitWith(site, down);
      site.skip(RETRY_SECONDS + 1);
      await visitWith(site, answer(502));
      return async () => undefined;
    },
  ],
  [
    "beside the load after a failure",
    async (site) => {
      await visitWith(site, answer(502));
      const [asked, answered] = [Promise.withResolvers<void>(), Promise.withResolvers<Response>()];
      site.origin = () => {
        asked.resolve();
        return answered.promise;
      };
      const holder = site.fetch({ waitUntil: undefined });
      await asked.promise;
      return () => {
        answered.resolve(new Response(null, { status: 502 }));
        return holder;
      };
    },
  ],
];

describe.for(WITHOUT_LEASE)("a caller without the fill lease, %s,", ([, begin]) => {
  test.for([200, 304, 503])("removes no page after a %i", async (status) => {
    const site = await staleSite();
    const end = await begin(site);
    const reply = await visitWith(site, () => new Response(null, { status, headers: FRESH }));
    expect(reply?.note).toMatch(/detail=(not-loader|status)$/);
    await end();
    expect((await visitWith(site, down))?.body).toBe("1");
    expect((await site.visit(GERMAN)).body).toBe("2");
  });

  test.for([401, 403, 404, 410])("withdraws the page after a %i", async (status) => {
    const site = await staleSite();
    const end = await begin(site);
    await visitWith(site, answer(status, status === 410 ? FRESH : {}));
    await end();
    expect((await visitWith(site, answer(521)))?.status).toBe(521);
  });
});

test.for([
  { isOvertaken: false, note: "Halo; fwd=bypass; detail=store-refused" },
  { isOvertaken: true, note: "Halo; hit; ttl=60" },
])(
  "race: the marker after a refused write never replaces the next holder's page: %j",
  async ({ isOvertaken, note }) => {
    const site = new Site();
    const [healthy, { binding }] = [site.origin, site.halo];
    const request = binding.request.bind(binding);
    let puts = 0;
    binding.request = async (...call) => {
      // The first PUT is that of the body, and the second that of the marker.
      const put = call[0].method === "PUT" && ++puts;
      if (put === 1) return FULL;
      if (put === 2) {
        site.origin = healthy;
        if (isOvertaken) await (await site.fetch({ waitUntil: undefined })).text();
      }
      return await request(...call);
    };
    await visitWith(site, () => new Response("x".repeat(INLINE_BYTES_MAX + 1), { headers: FRESH }));
    expect((await site.visit()).note).toBe(note);
  },
);

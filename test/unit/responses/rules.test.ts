// The rules of the response cache, each as two requests. docs/reference/http-cache.md refers readers to this table.

import { describe, expect, test, vi } from "vitest";
import { sweep } from "../../support/effort.ts";
import { NOW, Site, stopDate } from "./site.ts";

stopDate();

/**
 * A message is written as its lines, joined by " + ". It may begin with a status or a method. A line without a name is
 * Cache-Control. `then`: the origin's second answer, if it differs.
 */
type Rule = readonly [
  source: string,
  response: string,
  seconds: number,
  request: string,
  outcome: string,
  then?: string,
];

const EARLIER = "Thu, 01 Jan 2026 11:00:00 GMT";
const LATER = "Thu, 01 Jan 2026 13:00:00 GMT";
const TAGGED = 'max-age=60 + ETag: "a"';
const CDN = "CDN-Cache-Control: max-age=60";
const CLOUDFLARE = "Cloudflare-CDN-Cache-Control";
const SURROGATE = "Surrogate-Control";
const RELOADED = "200 fwd=stale; fwd-status=200; stored";
const VALIDATED = "200 fwd=stale; fwd-status=304";
const varied = (name: string, end: string) => `200 fwd=vary-miss; differs="${name}"; fwd-status=200; ${end}`;
const passed = (reason: string, status = 200) => `${status} fwd=bypass; detail=${reason}`;

const RULES: readonly Rule[] = [
  ["9111 §4.2", "max-age=60", 59, "", "200 hit; ttl=1"],
  ["9111 §4.2", "max-age=60", 60, "", RELOADED],
  ["9111 §4.2.1", "max-age=1, s-maxage=60", 10, "", "200 hit; ttl=50"],
  ["9111 §4.2.1", `Expires: ${LATER}`, 0, "", "200 hit; ttl=3600"],
  ["9111 §4.2.1", "max-age=60, max-age=9", 0, "", passed("no-lifetime")],
  ["9111 §5.3", "Expires: 2050", 0, "", passed("no-lifetime")],
  ["9111 §4.2.2", `Last-Modified: ${EARLIER}`, 0, "", "200 hit; ttl=360"],
  ["9111 §4.2.2", `403 + Last-Modified: ${EARLIER}`, 0, "", passed("status", 403)],
  ["9111 §4.2.3", "max-age=60 + Age: 50", 5, "", "200 hit; ttl=5"],
  ["9111 §4.2.3", `max-age=3660 + Date: ${EARLIER}`, 0, "", "200 hit; ttl=60"],
  ["9111 §3", "404 + max-age=60", 0, "", "404 hit; ttl=60"],
  ["9111 §3", "204 + max-age=60", 0, "", "204 hit; ttl=60"],
  ["9111 §3", "max-age=60, no-store", 0, "", passed("no-store")],
  ["9111 §3", "max-age=60, private", 0, "", passed("private")],
  ["9111 §3.3", "206 + max-age=60", 0, "", passed("status", 206)],
  ["9111 §3.5", "max-age=60", 0, "Authorization: a", varied("authorization", "detail=authorization")],
  ["9111 §3.5", "max-age=60, public", 0, "Authorization: a", varied("authorization", "stored")],
  ["9111 §4.1", "max-age=60 + Vary: Accept", 0, "Accept: text/csv", varied("accept", "stored")],
  ["9111 §4.1", "max-age=60 + Vary: *", 0, "", passed("vary")],
  ["9111 §4.3.1", TAGGED, 60, "", VALIDATED, "304"],
  ["9111 §4.3.2", TAGGED, 0, 'If-None-Match: W/"a"', "304 hit; ttl=60"],
  ["9111 §4.3.2", "max-age=60", 0, `If-Modified-Since: ${LATER}`, "304 hit; ttl=60"],
  ["9111 §4.3.2", TAGGED, 0, 'If-Match: "a"', passed("condition")],
  ["9111 §4.3.4", `${TAGGED} + Age: 70`, 0, "", `${VALIDATED}; detail=not-loader`, "304 + Age: 0"],
  ["9111 §4.3.4", `${TAGGED} + Age: 60`, 0, "", `${VALIDATED}; detail=not-loader`, "304 + Age: 0"],
  ["9111 §4.3.4", `${TAGGED} + Age: 70`, 0, "", `${VALIDATED}; detail=not-loader`, "304 + Age: 70"],
  ["9111 §4.3.5", TAGGED, 60, "HEAD", passed("head")],
  ["9111 §5.2", 'max-age=60, a="b, private', 0, "", passed("malformed")],
  ["9111 §5.2.1.1", TAGGED, 10, "max-age=5", "200 fwd=request; fwd-status=304", "304"],
  ["9111 §5.2.1.2", "max-age=60", 70, "max-stale=20", "200 hit; ttl=-10"],
  ["9111 §5.2.1.3", TAGGED, 50, "min-fresh=20", "200 fwd=request; fwd-status=304", "304"],
  ["9111 §5.2.1.4", TAGGED, 0, "no-cache", "200 fwd=request; fwd-status=304", "304"],
  ["9111 §5.2.1.5", "max-age=60", 0, "no-store", passed("no-store")],
  ["9111 §5.2.1.7", "max-age=60", 60, "only-if-cached", "504 detail=only-if-cached"],
  ["9111 §5.2.2.2", "max-age=60, must-revalidate", 70, "max-stale", RELOADED],
  ["9111 §5.2.2.2", "max-age=60, must-revalidate", 70, "", "error", "down"],
  ["9111 §5.2.2.3", "max-age=60, no-store, must-understand", 0, "", "200 hit; ttl=60"],
  ["9111 §5.2.2.4", 'no-cache + ETag: "a"', 0, "", VALIDATED, "304"],
  ["9111 §5.2.2.7", 'max-age=60, private="Set-Cookie" + Set-Cookie: a=b', 0, "", "200 hit; ttl=60"],
  ["9111 §5.2.2.7", 'max-age=60, private="A", private', 0, "", passed("private")],
  ["9111 §4.2.4", "max-age=60", 70, "", "200 fwd=stale; ttl=-10; detail=origin-error", "down"],
  ["9110 §14.2", "max-age=60", 0, "Range: bytes=1-2", "206 hit; ttl=60"],
  ["9110 §14.2", "max-age=60", 0, "Range: bytes=99-", "416 hit; ttl=60"],
  ["9110 §14.1", "max-age=60", 0, "Range: Bytes=1-2", "206 hit; ttl=60"],
  ["9110 §14.1", "max-age=60", 0, "Range: items=1-2", passed("range")],
  ["9110 §14.1", "max-age=60", 0, "Range: 1-2", passed("range")],
  ["9110 §13.1.5", TAGGED, 0, 'Range: bytes=1-2 + If-Range: "b"', "200 hit; ttl=60"],
  ["5861 §3", "max-age=60, stale-while-revalidate=30", 89, "", "200 hit; ttl=-29"],
  ["5861 §3", "max-age=60, stale-while-revalidate=30", 90, "", RELOADED],
  [
    "5861 §4",
    "max-age=60, stale-if-error=30",
    89,
    "",
    "200 fwd=stale; fwd-status=503; ttl=-29; detail=origin-error",
    "503",
  ],
  ["5861 §4", "max-age=60, stale-if-error=30", 90, "", "503 fwd=stale; fwd-status=503; detail=status", "503"],
  ["8246 §2.1", "max-age=60, immutable", 10, "max-age=0", "200 hit; ttl=50"],
  ["9213 §2.2", "no-store + CDN-Cache-Control: max-age=60", 0, "", "200 hit; ttl=60"],
  ["9213 §2.1", 'no-store + CDN-Cache-Control: max-age="60"', 0, "", passed("no-store")],
  ["9213 §2.2", `no-store + ${CDN} + ETag: "a"`, 60, "", VALIDATED, "304 + no-store"],
  ["9213 §2.2", `${TAGGED} + ${CDN}`, 60, "", VALIDATED, `304 + no-store + ${CDN}`],
  ["9213 §2.2", `${TAGGED} + ${CDN}`, 60, "", VALIDATED, "304 + no-cache"],
  ["Cloudflare", `no-store + CDN-Cache-Control: no-store + ${CLOUDFLARE}: max-age=9`, 0, "", "200 hit; ttl=9"],
  ["Cloudflare", `max-age=60 + ${CDN} + ${CLOUDFLARE}: no-store`, 0, "", passed("no-store")],
  ["Cloudflare", `no-store + ${CDN} + ${CLOUDFLARE}: max-age=soon`, 0, "", "200 hit; ttl=60"],
  ["Cloudflare", `Expires: ${LATER} + ${CLOUDFLARE}: public`, 0, "", passed("no-lifetime")],
  ["Halo", `private + ${CDN}`, 0, "", passed("private")],
  ["Halo", `private=true + ${CLOUDFLARE}: max-age=60`, 0, "", passed("private")],
  ["Halo", `CDN-Cache-Control: private + ${CLOUDFLARE}: max-age=60`, 0, "", passed("private")],
  ["Halo", "max-age=60 + CDN-Cache-Control: Private", 0, "", passed("private")],
  ["Halo", `no-cache; private + ${CDN}`, 0, "", passed("malformed")],
  ["Halo", `private="Set-Cookie" + ${CDN} + Set-Cookie: a=b`, 0, "", "200 hit; ttl=60"],
  ["Halo", `${TAGGED} + ${CDN}`, 60, "", `${VALIDATED}; detail=private`, "304 + private"],
  ["Halo", `${TAGGED} + ${CDN}`, 60, "", `${VALIDATED}; detail=no-store`, "304 + no-store"],
  ["Halo", `${TAGGED} + ${CDN} + ${CLOUDFLARE}: max-age=60`, 60, "", `${VALIDATED}; detail=no-store`, "304 + no-store"],
  ["Halo", `max-age=60 + ${SURROGATE}: no-store`, 0, "", passed("no-store")],
  ["Halo", `${CLOUDFLARE}: max-age=60 + ${SURROGATE}: max-age=60, No-Store;cdn`, 0, "", passed("no-store")],
  ["Halo", `max-age=60, must-understand + ${SURROGATE}: no-store, must-understand`, 0, "", passed("no-store")],
  ["Halo", `${TAGGED} + ${CDN}`, 60, "", `${VALIDATED}; detail=no-store`, `304 + ${SURROGATE}: no-store`],
  ["Halo", `max-age=60 + ${SURROGATE}: max-age=5, no-store-remote`, 10, "", "200 hit; ttl=50"],
  ["Halo", `${SURROGATE}: max-age=60`, 0, "", passed("no-lifetime")],
  ["9110 §7.6.1", "max-age=60", 0, "Connection: A + A: b", passed("connection")],
  ["9112 §6.3", "max-age=60 + Content-Length: 4, 5", 0, "", passed("malformed")],
  ["9112 §8", "max-age=60 + Content-Length: 99", 0, "", passed("broken-body")],
  ["Halo", "max-age=60 + Set-Cookie: a=b", 0, "", passed("set-cookie")],
  ["Halo", "max-age=60", 0, "Cookie: a=b", passed("cookie")],
  ["Halo", "max-age=60 + Cache-Tag: a\tb", 0, "", passed("tags")],
  ["Halo", "max-age=60 + Content-Type: text/event-stream", 0, "", passed("stream")],
];

const linesOf = (message: string) => message.split(" + ").filter((line) => line !== "");

function parse(message: string): { start: string | undefined; headers: [string, string][] } {
  const lines = linesOf(message);
  const start = /^[A-Z\d]+$/.test(lines[0] ?? "") ? lines.shift() : undefined;
  const named = lines.map((line) => (line.includes(": ") ? line : `Cache-Control: ${line}`));
  return { start, headers: named.map((line) => line.split(": ") as [string, string]) };
}

function responseOf(message: string): Response {
  if (message === "down") throw new TypeError("fetch failed");
  const { start = "200", headers } = parse(message);
  return new Response(/[23]04/.test(start) ? null : "body", { status: Number(start), headers });
}

test.for(RULES)("%s: %s, after %i s, %s: %s", async ([, response, seconds, request, outcome, then = response]) => {
  const site = new Site();
  site.origin = ({ method }) => {
    const answer = responseOf(site.asked.length === 1 ? response : then);
    return method === "HEAD" ? new Response(null, answer) : answer;
  };
  await site.visit();
  site.skip(seconds);
  const { start: method, headers } = parse(request);
  const got = await site.visit({ method, headers }).catch(() => undefined);
  expect(got === undefined ? "error" : `${got.status} ${got.note?.replace("Halo; ", "")}`).toBe(outcome);
  expect(site.asked).toHaveLength(/hit; ttl=\d|only-if-cached/.test(outcome) ? 1 : 2);
  if (got?.status === 200) expect(got.body).toBe(method === "HEAD" ? "" : "body");
  if (outcome.includes("hit")) expect(got?.headers.has("set-cookie")).toBe(false);
});

/** How the origin renews a stale response: its status, and the caller's stale window. */
const RENEWALS = {
  "a 200": ["200", 0],
  "a 304": ["304", 0],
  "a 304 in the background": ["304", 60_000],
} as const;
type Renewal = keyof typeof RENEWALS;

/** Stores a response that has only an ETag, and lets the origin renew it with the fields of `response`. */
async function renewedSite(renewal: Renewal, response: string): Promise<Site> {
  const [status, staleWhileRevalidateMs] = RENEWALS[renewal];
  const site = new Site();
  site.origin = () => responseOf('ETag: "a"');
  await site.visit({ ttlMs: 1_000, staleWhileRevalidateMs });
  site.skip(1);
  const fields = response.includes("ETag") ? response : `${response} + ETag: "a"`;
  site.origin = () => responseOf(`${status} + ${fields}`);
  await site.visit();
  expect(site.asked.map(({ headers }) => headers.get("if-none-match"))).toEqual([null, '"a"']);
  site.origin = () => responseOf(fields);
  return site;
}

/** The rules that depend only on a response's fields. A 304 does not change the stored status, length or type. */
const STORING_RULES = RULES.filter(
  ([, response, , request, , then]) =>
    !/^\d|Content-Length|Content-Type/.test(response) &&
    then === undefined &&
    /^(?:$|Accept|Authorization)/.test(request),
);

test.for(sweep(STORING_RULES))(
  "%s holds after a 304 as after a 200: %s, after %i s, %s",
  async ([, response, seconds, request]) => {
    const visitAfter = async (renewal: Renewal) => {
      vi.setSystemTime(NOW);
      const site = await renewedSite(renewal, response);
      site.skip(seconds);
      const got = await site.visit({ headers: parse(request).headers });
      return { ...got, headers: Object.fromEntries(got.headers), requests: site.asked.length };
    };
    expect(await visitAfter("a 304")).toEqual(await visitAfter("a 200"));
  },
);

describe.each(Object.keys(RENEWALS) as Renewal[])("after %s", (renewal) => {
  const fields = [
    ["x-session", 'max-age=60, private="X-Session"'],
    ["x-session", 'max-age=60, no-cache="X-Session"'],
    ["x-session", `private="X-Session" + ${CDN}`],
    ["x-session", `max-age=60 + ${CDN}, private="X-Session"`],
    ["x-session", "max-age=60 + Connection: X-Session"],
    ["set-cookie", 'max-age=60, private="Set-Cookie"'],
    ["proxy-authenticate", "max-age=60"],
  ] as const;

  test.for(sweep(fields))("the private field %s is not stored for other visitors: %s", async ([name, response]) => {
    const site = await renewedSite(renewal, `${response} + ${name}: ada + X-Shared: all`);
    const { note, headers } = await site.visit();
    expect([note, headers.get(name), headers.get("x-shared")]).toEqual(["Halo; hit; ttl=60", null, "all"]);
  });

  test.for(sweep(["Cache-Tag", "Surrogate-Key"]))("a new tag in %s purges the response", async (name) => {
    const site = await renewedSite(renewal, `max-age=60 + ${name}: tea`);
    expect((await site.visit()).note).toContain("hit");
    await site.halo.purge({ tags: ["tea"] });
    expect((await site.visit()).note).toContain("fwd=uri-miss");
  });
});

test.for(["max-age", "s-maxage", "stale-while-revalidate", "stale-if-error"])(
  "9213 §2.1: a CDN-Cache-Control with an invalid %s is ignored",
  async (name) => {
    const site = new Site({ "Cache-Control": "max-age=60", "CDN-Cache-Control": `${name}=soon` });
    await site.visit();
    expect((await site.visit()).note).toBe("Halo; hit; ttl=60");
  },
);

describe.each(["304", "200"])("a response with only a stale window, whose validation gets %s", (status) => {
  function siteWith(directive: string, ageSeconds: number): Site {
    const site = new Site();
    const fields = `max-age=0, ${directive}=30 + ETag: "a"`;
    site.origin = ({ headers }) => {
      if (site.asked.length === 1) return responseOf(`${fields} + Age: ${ageSeconds}`);
      return responseOf(headers.has("if-none-match") ? `${status} + ${fields}` : fields);
    };
    return site;
  }

  test.for(["stale-while-revalidate", "stale-if-error"])("is renewed if it arrived after its %s", async (name) => {
    const site = siteWith(name, 30);
    await site.visit();
    expect((await site.visit()).note).toContain("detail=not-loader");
    site.skip(1);
    expect((await site.visit()).note).not.toContain("detail=");
    site.origin = () => responseOf("503");
    expect((await site.visit()).status).toBe(200);
  });

  test("still replaces an error after a validation without the fill lease", async () => {
    const site = siteWith("stale-if-error=3600, stale-while-revalidate", 30);
    await site.visit();
    await site.visit();
    site.origin = () => responseOf("503");
    expect((await site.visit()).status).toBe(200);
  });

  test.for([29, 31, 60, 119])("replaces an error after a request in each of %i seconds", async (seconds) => {
    const site = siteWith("stale-if-error", 0);
    for (let second = 0; second < seconds; second++) {
      await site.visit();
      site.skip(1);
    }
    site.skip(14);
    site.origin = () => responseOf("503");
    expect((await site.visit()).status).toBe(200);
  });
});

test("a response that each request must validate is written only once in two minutes", async () => {
  const site = new Site({ "Cache-Control": "no-cache", ETag: '"a"' });
  const storedAt: number[] = [];
  for (let second = 0; second <= 120; second += 10) {
    if ((await site.visit()).note?.endsWith("stored")) storedAt.push(second);
    site.skip(10);
  }
  expect(storedAt).toEqual([0, 120]);
});

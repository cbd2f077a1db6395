// Signed URLs through the edge: each allows one method on one key of one namespace, until it expires.

import { createHmac } from "node:crypto";
import fc from "fast-check";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { signUrl, type UrlToSign } from "../../../../client/signing.ts";
import { RESPONSE_PREFIX } from "../../../../common/http/response-keys.ts";
import { SIGNED_URL_SECONDS_MAX } from "../../../../common/http/signed-url.ts";
import { answerBinding } from "../../../../worker/entrypoint.ts";
import { targetIn } from "../../../../worker/http/key-target.ts";
import { scaled } from "../../../support/effort.ts";
import { problemOf, setUp } from "../fake-edge.ts";
import { from, readOk, stored } from "../fake-world.ts";
import { bearer, OTHER_SIGNING_KEY, SIGNING_KEY, scoped, tokensVariable } from "./tokens.ts";

const NOW_S = 1_800_000_000;
const HTML = { contentType: "text/html", version: 1, createdMs: 0, modifiedMs: 0, size: 1 };

function edge(variables: Record<string, string> = {}) {
  const made = setUp({ HALO_SIGNING_KEY: SIGNING_KEY, ...variables });
  made.clock.nowMs = NOW_S * 1_000;
  made.port.onRead = () => readOk(from(0), { entry: { ...HTML, value: new Uint8Array([60]) } });
  made.port.onWrite = () => stored(from(0));
  const open = (url: string, init: RequestInit = {}) => made.app.request(url, init);
  return { ...made, open };
}

const sign = (rest: Partial<UrlToSign> = {}) =>
  signUrl({
    origin: "https://halo.test",
    method: "GET",
    key: "avatars/7",
    expiresAt: new Date((NOW_S + 60) * 1_000),
    signingKey: SIGNING_KEY,
    ...rest,
  });

// Sets the signer's clock. The edge has its own.
beforeEach(() => void vi.setSystemTime(NOW_S * 1_000));
afterEach(() => void vi.useRealTimers());

test("an upload with a signed URL keeps its bytes if a Worker passes it on through a binding", async () => {
  const { app, port } = edge();
  const body = new Uint8Array([1, 2, 3]);
  const { pathname, search } = new URL(await sign({ method: "PUT" }));
  const { status } = await answerBinding(app.fetch, { method: "PUT", path: pathname + search, headers: {}, body });
  expect(status).toBeLessThan(300);
  expect(port.calls[0]?.request).toMatchObject({ mutation: { value: body } });
});

describe("signUrl", () => {
  test.for<[string, object]>([
    ["a namespace that names a home", { namespace: "acme@weur" }],
    ["a namespace with a line break", { namespace: "acme\nreports" }],
    ["a namespace in upper case", { namespace: "Acme" }],
    ["a null namespace", { namespace: null }],
    ["a missing key", { key: undefined }],
    ["an empty key", { key: "" }],
    ["a key with half a surrogate pair", { key: "\ud800" }],
    ["a key of 1,025 bytes", { key: `${"é".repeat(512)}x` }],
    ["an upload of a cached response", { method: "PUT", key: `${RESPONSE_PREFIX}page` }],
    ["a missing method", { method: undefined }],
    ["the method HEAD", { method: "HEAD" }],
    ["a method in lower case", { method: "get" }],
    ["an expiry beyond the edge's tolerance", { expiresAt: (NOW_S + SIGNED_URL_SECONDS_MAX + 6) * 1_000 }],
  ])("refuses %s", async ([, options]) => {
    await expect(sign(options)).rejects.toMatchObject({ name: "HaloInvalidRequestError" });
  });

  test.for<[string, Partial<UrlToSign>, number]>([
    ["the default namespace by its empty name", { namespace: "" }, 200],
    ["a key of 1,024 bytes", { key: "é".repeat(512) }, 200],
    ["a download of a cached response", { key: `${RESPONSE_PREFIX}page` }, 200],
    ["an expiry that rounds down to the limit", { expiresAt: (NOW_S + SIGNED_URL_SECONDS_MAX + 5.5) * 1_000 }, 200],
    ["a past expiry", { expiresAt: (NOW_S - 60) * 1_000 }, 401],
  ])("signs %s", async ([, options, status]) => {
    expect((await edge().open(await sign(options))).status).toBe(status);
  });
});

describe.for(["https://app.test", "*"])("with HALO_CORS_ORIGINS=%s", (origins) => {
  const variedBy = ({ headers }: Response) => headers.get("Vary")?.split(", ") ?? [];

  test.for([{}, { Origin: "https://app.test" }, { Origin: "https://other.test" }])(
    "each reply to a signed URL varies by Origin, for a request with %o",
    async (headers) => {
      const { open } = edge({ HALO_CORS_ORIGINS: origins });
      const replies = [
        await open(await sign(), { headers }),
        await open(await sign(), { headers, method: "HEAD" }),
        await open(await sign(), { headers: { ...headers, "If-None-Match": "*" } }),
        await open(await sign({ method: "PUT" }), { headers, method: "PUT", body: "v" }),
        await open(await sign({ expiresAt: NOW_S * 1_000 }), { headers }),
      ];
      expect(replies.map(({ status }) => status)).toEqual([200, 200, 304, 201, 401]);
      for (const reply of replies) expect(variedBy(reply).filter((name) => name === "Origin")).toHaveLength(1);
    },
  );

  test("a reply to a signed URL differs only by that name, so browsers can still cache it", async () => {
    const [on, off] = [await edge({ HALO_CORS_ORIGINS: origins }).open(await sign()), await edge().open(await sign())];
    expect(variedBy(on)).toEqual([...variedBy(off), "Origin"]);
    expect(on.headers.get("Cache-Control")).toBe(off.headers.get("Cache-Control"));
  });

  test("the preflight of an upload is answered", async () => {
    const headers = { Origin: "https://app.test", "Access-Control-Request-Method": "PUT" };
    const { open } = edge({ HALO_CORS_ORIGINS: origins });
    const reply = await open(await sign({ method: "PUT" }), { method: "OPTIONS", headers });
    expect([reply.status, reply.headers.get("Access-Control-Allow-Origin")]).toEqual([204, origins]);
  });
});

describe("a signed URL", () => {
  test("reads its key without a token, by GET and by HEAD", async () => {
    const { open, port } = edge();
    const url = await sign();
    expect((await open(url)).status).toBe(200);
    expect((await open(url, { method: "HEAD" })).status).toBe(200);
    expect(port.calls.map(({ request }) => (request as { key: string }).key)).toEqual(["avatars/7", "avatars/7"]);
  });

  test("shows the value's tags and metadata to its holder", async () => {
    const { open, port } = edge();
    const extras = { tags: ["user:7"], metadata: '{"owner":"ada"}' };
    port.onRead = () => readOk(from(0), { entry: { ...HTML, value: new Uint8Array([60]), extras } });
    const { headers } = await open(await sign());
    expect(headers.get("Halo-Tags")).toBe("user:7");
    expect(headers.get("Halo-Metadata")).toContain("ada");
  });

  test("leads below the path at which Halo is mounted", async () => {
    const { open } = edge();
    const url = await sign({ origin: "https://halo.test/cache/" });
    expect(new URL(url).pathname).toBe("/cache/v1/kv/avatars/7");
    expect((await open(url.replace("/cache", ""))).status).toBe(200);
  });

  test("for PUT allows PUT only", async () => {
    const { open } = edge();
    const url = await sign({ method: "PUT" });
    expect((await open(url, { method: "PUT", body: "v" })).status).toBe(201);
    for (const method of ["GET", "HEAD", "DELETE", "POST"]) expect((await open(url, { method })).status).toBe(401);
    expect((await open(await sign(), { method: "PUT", body: "v" })).status).toBe(401);
  });

  test.for([
    ["Halo-Tags", "a"],
    ["Cache-Tag", "a"],
    ["Halo-Metadata", "{}"],
    ["Halo-Source-Version", "9007199254740991"],
    ["Halo-If-Value", ":dg==:"],
    ["Halo-Fill-Token", "1"],
    ["Halo-Evictable", "true"],
  ])("for PUT refuses the header %s", async ([name = "", value = ""]) => {
    const { open, port } = edge();
    const headers = { [name]: value };
    const reply = await open(await sign({ method: "PUT" }), { method: "PUT", body: "v", headers });
    expect(await problemOf(reply)).toMatchObject({ status: 403, detail: expect.stringContaining(name) });
    expect(port.calls).toEqual([]);
    expect((await open(await sign(), { headers })).status).toBe(200);
  });

  test("for PUT lets its holder choose the content type, the lifetime and a condition", async () => {
    const { open, port } = edge();
    const headers = { "Content-Type": "image/png", "Cache-Control": "max-age=60", "If-None-Match": "*" };
    expect((await open(await sign({ method: "PUT" }), { method: "PUT", body: "v", headers })).status).toBe(201);
    expect(JSON.stringify(port.calls)).toMatch(/"contentType":"image\/png".*"ttlMs":60000/);
  });

  test("for writing does not reveal the old value, and one for reading cannot start a fill", async () => {
    const { open, port } = edge();
    const put = await open(await sign({ method: "PUT" }), {
      method: "PUT",
      body: "v",
      headers: { "Halo-Return": "previous" },
    });
    expect((await problemOf(put)).detail).toBe("the token lacks the scope read");
    const fill = await open(await sign(), { headers: { "Halo-Fill": "lease" } });
    expect((await problemOf(fill)).detail).toBe("the token lacks the scope write");
    expect(port.calls).toEqual([]);
  });

  test("expires at its time, however often it was used", async () => {
    const { open, clock } = edge();
    const url = await sign();
    for (let round = 0; round < 3; round++) expect((await open(url)).status).toBe(200);
    clock.nowMs = (NOW_S + 60) * 1_000;
    expect(await problemOf(await open(url))).toMatchObject({ status: 401, detail: "the URL has expired" });
  });

  test("of more than seven days is refused", async () => {
    const { open } = edge();
    const until = (seconds: number) => sign({ expiresAt: new Date((NOW_S + seconds) * 1_000) });
    expect((await open(await until(SIGNED_URL_SECONDS_MAX))).status).toBe(200);
    // The signer's clock may be five seconds ahead, but not six.
    vi.setSystemTime((NOW_S + 6) * 1_000);
    expect((await open(await until(SIGNED_URL_SECONDS_MAX + 5))).status).toBe(200);
    expect((await open(await until(SIGNED_URL_SECONDS_MAX + 6))).status).toBe(401);
  });

  test("is valid only for the key, namespace and time that were signed", async () => {
    const { open, port } = edge();
    const url = await sign({ namespace: "users" });
    const altered = [
      url.replace("avatars/7", "avatars/8"),
      url.replace("avatars/7", "avatars/7%0A"),
      url.replace("halo-namespace=users", "halo-namespace=admins"),
      url.replace("&halo-namespace=users", ""),
      url.replace(`halo-expires=${NOW_S + 60}`, `halo-expires=${NOW_S + 600}`),
      url.replace(/halo-signature=./, "halo-signature=_"),
      await sign({ namespace: "users", signingKey: OTHER_SIGNING_KEY }),
    ];
    for (const one of altered) expect([one, (await open(one)).status]).toEqual([one, 401]);
    expect(port.calls).toEqual([]);
    expect((await open(url)).status).toBe(200);
  });

  test("cannot be extended by a header, a second parameter or another route", async () => {
    const { open, port } = edge();
    const url = await sign();
    expect((await open(url, { headers: { "Halo-Namespace": "admins" } })).status).toBe(400);
    expect((await open(`${url}&halo-expires=9`)).status).toBe(400);
    expect((await open(`${url}&x=1`)).status).toBe(400);
    const elsewhere = ["/v1/locks/", "/v1/touch/", "/v1/counters/", "/admin/v1/topology?x=", "/v1/scan?x="];
    for (const path of elsewhere) {
      expect((await open(url.replace("/v1/kv/", `${path}v1/kv/`))).status).toBe(401);
      expect((await open(url.replace("/v1/kv/", path))).status).toBe(401);
    }
    expect(port.calls).toEqual([]);
  });

  test("is ignored if the request has a token, whose permissions then apply", async () => {
    const { open } = edge(tokensVariable(scoped("other", { scopes: ["read"], prefixes: ["x/"] })));
    const url = await sign();
    expect((await open(url, { headers: bearer("wrong") })).status).toBe(401);
    const { token } = scoped("other", {});
    expect((await open(url, { headers: bearer(token) })).status).toBe(400);
  });

  test("opens a value as a page without scripts, in an opaque origin, and not kept by shared caches", async () => {
    const { open } = edge();
    const { headers } = await open(await sign());
    expect(headers.get("Content-Security-Policy")).toBe("sandbox; default-src 'none'");
    expect(headers.get("X-Content-Type-Options")).toBe("nosniff");
    expect(headers.get("Referrer-Policy")).toBe("no-referrer");
    expect(headers.get("Cache-Control")).toMatch(/^private, .*no-transform/);
  });

  /** Opens a URL of one minute for a value that is 100 seconds old. Its times count from its write. */
  async function download(freshSeconds: number | undefined, staleSeconds: number, init?: RequestInit) {
    const { open, port } = edge();
    const staleMs = freshSeconds === undefined ? undefined : freshSeconds * 1_000;
    const windowMs = staleSeconds * 1_000;
    const extras = staleSeconds > 0 ? { staleMs, staleWhileRevalidateMs: windowMs, staleIfErrorMs: windowMs } : {};
    const entry = { ...HTML, value: new Uint8Array([60]), expiresMs: staleMs && staleMs + windowMs, extras };
    port.onRead = () => readOk(from(0), { entry, clockMs: 100_000 });
    const { status, headers } = await open(await sign(), init);
    return [status, headers.get("Age"), headers.get("Cache-Control")];
  }

  test.for([
    [86_400, 0, "max-age=160"],
    [130, 0, "max-age=130"],
    [86_400, 600, "max-age=160, stale-while-revalidate=0, stale-if-error=0"],
    [130, 600, "max-age=130, stale-while-revalidate=30, stale-if-error=30"],
    [130, 10, "max-age=130, stale-while-revalidate=10, stale-if-error=10"],
    [40, 600, "max-age=40, stale-while-revalidate=120, stale-if-error=120"],
    [undefined, 0, "no-cache"],
  ] as const)(
    "ends the browser's copy of a value that is fresh for %s s and stale for %s s",
    async ([fresh, stale, sent]) => {
      expect(await download(fresh, stale)).toEqual([200, "100", `private, ${sent}, no-transform`]);
    },
  );

  test.for<[number, RequestInit]>([
    [200, { method: "HEAD" }],
    [304, { headers: { "If-None-Match": '"1"' } }],
    [206, { headers: { Range: "bytes=0-0" } }],
  ])("ends the browser's copy in a %i for %j", async ([status, init]) => {
    expect(await download(86_400, 0, init)).toEqual([status, "100", "private, max-age=160, no-transform"]);
  });

  test("of the previous signing key is valid until that key is removed", async () => {
    const url = await sign({ signingKey: OTHER_SIGNING_KEY });
    expect((await edge({ HALO_SIGNING_KEY_PREVIOUS: OTHER_SIGNING_KEY }).open(url)).status).toBe(200);
    expect((await edge().open(url)).status).toBe(401);
  });

  test("has the signature that the documentation describes", async () => {
    const url = new URL(await sign({ namespace: "users" }));
    const text = `halo-url-v1\nGET\n${NOW_S + 60}\nusers\navatars/7`;
    const expected = createHmac("sha256", SIGNING_KEY).update(text).digest("base64url");
    expect(url.searchParams.get("halo-signature")).toBe(expected);
  });

  test("works for any valid key", async () => {
    const { open, port } = edge();
    const char = fc.oneof(
      fc.constantFrom(".", "..", "/", "?", "#", "%", " ", "\n", "é", "\u{1f600}", "+", "&", "="),
      fc.string({ minLength: 1, maxLength: 1 }),
    );
    const keys = fc.array(char, { minLength: 1, maxLength: 8 }).map((chars) => chars.join(""));
    await fc.assert(
      fc.asyncProperty(keys, async (key) => {
        port.calls.length = 0;
        expect((await open(await sign({ key }))).status).toBe(200);
        const asked = port.calls.map(({ request }) => (request as { key: string }).key);
        expect(asked).toEqual([targetIn("", key).key]);
      }),
      { numRuns: scaled(200, 15) },
    );
  });
});

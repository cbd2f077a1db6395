// The caching proxy in workerd, between real sockets.

import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { type IncomingMessage, type RequestListener, request } from "node:http";
import { connect } from "node:net";
import { buffer, text } from "node:stream/consumers";
import { brotliCompressSync, gzipSync } from "node:zlib";
import { afterAll, beforeAll, beforeEach, describe, expect, test, vi } from "vitest";
import { checkProxy } from "../../cli/doctor/proxy.ts";
import { httpCache } from "../../client/adapters/http.ts";
import { op } from "../../client/index.ts";
import { type Origin, startOrigin } from "../../tools/local/origin.ts";
import { MISSES_MIN } from "../../worker/proxy/miss-report.ts";
import { TIMEOUT_MS } from "../support/real-time.ts";
import type { TemporaryCluster } from "../support/temporary-cluster.ts";
import { clientOf, startCluster } from "./support/cluster.ts";

const tokenOf = (id: string) => `halo_${id}_${"s".repeat(32)}`;
const entryOf = (id: string, ...more: string[]) => {
  return { id, sha256: createHash("sha256").update(tokenOf(id)).digest("hex"), scopes: ["read", "write", ...more] };
};

let origin: Origin;
let cluster: TemporaryCluster;
let asked: IncomingMessage[];
let answer: RequestListener;

beforeAll(async () => {
  origin = await startOrigin((got, response) => {
    asked.push(got);
    answer(got, response.setHeader("Cache-Control", "max-age=3600"));
  });
  const vars = {
    HALO_ORIGIN: origin.url,
    HALO_ORIGIN_RULES: JSON.stringify([{ path: "/assets/*", ignoreHeaders: ["Cookie"], tags: ["assets"] }]),
    HALO_TOKENS: JSON.stringify([entryOf("values"), entryOf("pages", "responses")]),
    // A slow cache must not make the proxy ask the origin.
    HALO_ORIGIN_FALLBACK_MS: "30000",
  };
  cluster = await startCluster({ replicas: 1, vars });
});

beforeEach(() => {
  asked = [];
  answer = (_, response) => response.end(`${asked.length}`);
});

afterAll(async () => {
  await cluster?.stop();
  origin?.stop();
});

const get = (target: string, init?: RequestInit) => fetch(`${cluster.url}${target}`, { redirect: "manual", ...init });
const body = async (target: string, init?: RequestInit) => await (await get(target, init)).text();
const clientWith = (token: string) => clientOf({ url: cluster.url, token }, { namespace: "proxy" });

/** Sends only these headers, and returns the body without decoding it. */
async function wire(target: string, headers: Record<string, string> = {}, method = "GET") {
  const sent = request(`${cluster.url}${target}`, { method, headers }).end();
  const [got] = (await once(sent, "response")) as [IncomingMessage];
  return { status: got.statusCode, headers: got.headers, bytes: await buffer(got) };
}

/** Sends what `fetch` would refuse or repair. Returns the beginning of the response. */
async function raw(start: string, lines: readonly string[] = [], content = "", host = "site.test"): Promise<string> {
  const { hostname, port } = new URL(cluster.url);
  const socket = connect(Number(port), hostname);
  socket.write([`${start} HTTP/1.1`, `Host: ${host}`, ...lines, "", content].join("\r\n"));
  let received = "";
  for await (const chunk of socket) {
    received += chunk;
    if (received.includes("\r\n\r\n")) break;
  }
  return received;
}

test("callers that miss together cause one request, and neither a purge nor a POST leaves a copy", async () => {
  const visit = (_: unknown, user: number) =>
    body("/assets/a", { headers: { Cookie: `u=${user}`, "User-Agent": `${user}` } });
  const together = async () => [...new Set(await Promise.all(Array.from({ length: 50 }, visit)))];
  for (let round = 0; round < 3; round++) expect(await together()).toEqual(["1"]);
  expect(asked[0]?.headers.cookie).toBeUndefined();
  await clientWith(cluster.token).purge({ tags: ["assets"] });
  for (let round = 0; round < 3; round++) expect(await together()).toEqual(["2"]);
  await body("/assets/a", { method: "POST", body: "change" });
  expect(await together()).toEqual(["4"]);
});

test.for(["//evil.test/a", "/@evil.test/a", "/a%2Fb;c//d?z=%2f+&a&z"])(
  "%s reaches the origin unchanged",
  async (target) => {
    await raw(`GET ${target}`);
    expect(asked.map(({ url, headers }) => `http://${headers.host}${url}`)).toEqual([`${origin.url}${target}`]);
  },
);

test("no host, forged header, hop-by-hop header or body of a GET reaches the origin", async () => {
  const forged = ["X-Forwarded-Host", "X_Forwarded_For", "X-Original-URL", "Forwarded", "Proxy-Authorization", "TE"];
  const lines = forged.map((name) => `${name}: evil`);
  await raw("GET /forged", [...lines, "Content-Length: 4"], "evil");
  await raw("GET /forged", [...lines, "Connection: X-Hop", "X-Hop: evil"]);
  expect(asked.map(({ headers }) => headers["content-length"])).toEqual([undefined, undefined]);
  await raw("GET http://site.test/absolute");
  expect(JSON.stringify(asked.map(({ url, headers }) => [url, headers]))).not.toContain("evil");
});

test("a request inside a body stays a body", async () => {
  const bodies: string[] = [];
  answer = async (got, response) => response.end(`${bodies.push(await text(got))}`);
  const inner = "GET /smuggled HTTP/1.1\r\nHost: a\r\n\r\n";
  await raw("POST /form", [`Content-Length: ${inner.length}`, "Connection: Content-Length"], inner);
  expect(asked[0]?.headers["content-length"]).toBe(`${inner.length}`);
  const chunked = `${inner.length.toString(16)}\r\n${inner}\r\n0\r\n\r\n`;
  await raw("POST /form", ["Content-Length: 4", "Transfer-Encoding: chunked"], chunked);
  expect(new Set(bodies)).toEqual(new Set([inner]));
});

test("Halo's tokens never reach the origin, but the origin's own do", async () => {
  for (const token of [cluster.token, tokenOf("values")]) {
    expect(await raw("GET /v2/kv/a", [`Authorization: Bearer ${token}`])).toContain(" 404 ");
    expect(await raw("GET /v2/kv/a", [`Authorization: bearer ${token}`, "Authorization: b"])).toContain(" 404 ");
  }
  expect((await get("/console")).status).toBe(404);
  await body("/me", { headers: { Authorization: "Bearer visitor" } });
  expect(asked.map(({ headers }) => headers.authorization)).toEqual(["Bearer visitor"]);
});

test("only a token with the scope responses can write a page", async () => {
  const url = `${origin.url}/planted`;
  const values = clientWith(tokenOf("values"));
  const write = op.set(`halo:response:${url}`, "evil");
  await expect(httpCache(values).put(url, new Response("evil"))).rejects.toThrow("scope responses");
  await expect(values.transaction({ onSuccess: [write] })).rejects.toThrow("scope responses");
  await expect(values.batch([write])).rejects.toMatchObject({ results: [{ ok: false }] });
  await httpCache(clientWith(tokenOf("pages"))).put(url, new Response("good"));
  expect(await body("/planted")).toBe("good");
});

test("the origin learns the public host, which is part of the key", async () => {
  answer = ({ headers }, response) => response.end(headers["x-forwarded-host"]);
  const { host } = new URL(cluster.url);
  await raw("GET /who", ["Accept: */*", "Accept-Language: *"]);
  expect(await body("/who")).toBe(host);
  expect(await body("/who", { method: "POST" })).toBe(host);
});

test("a stored redirect to the origin stays on the site, and a loop of them fails as in fetch", async () => {
  answer = (_, response) => response.writeHead(301, { Location: `${origin.url}/moved` }).end();
  for (let round = 0; round < 2; round++) expect((await get("/moved")).headers.get("location")).toBe("/moved");
  expect(asked).toHaveLength(1);
  await expect(httpCache(clientWith(cluster.token)).fetch(`${origin.url}/moved`)).rejects.toThrow(TypeError);
});

test("an origin that leads back to the proxy gets 508", async () => {
  answer = ({ url, headers }, response) =>
    request(`${cluster.url}${url}`, { headers }, (got) =>
      got.pipe(response.writeHead(got.statusCode ?? 0, got.headers)),
    ).end();
  const { status, headers } = await get("/loop");
  expect([status, headers.get("cache-status")]).toEqual([508, expect.stringContaining("detail=loop")]);
});

test.for([{}, { "Content-Length": "99" }])("a body that breaks off fails, and is not kept: %o", async (headers) => {
  const target = `/broken/${Object.keys(headers)}`;
  answer = ({ socket }, response) => response.writeHead(200, headers).write("half", () => socket.destroy());
  await expect(body(target)).rejects.toThrow();
  answer = ({ socket }) => socket.destroy();
  expect((await get(target)).status).toBe(502);
});

test("the load goes on if its caller disconnects", async () => {
  const rest = Promise.withResolvers<string>();
  answer = (_, response) => response.write("first ", async () => response.end(await rest.promise));
  await new Promise((resolve) => request(`${cluster.url}/left`, (got) => resolve(got.destroy())).end());
  await body("/healthz");
  rest.resolve("last");
  answer = (_, response) => response.end("another load");
  // A HEAD request stores nothing, so only the first load can make it a hit.
  const status = async () => (await wire("/left", {}, "HEAD")).headers["cache-status"];
  await vi.waitFor(async () => expect(await status()).toContain("hit"), TIMEOUT_MS);
  const loads = () => asked.filter(({ method }) => method === "GET").length;
  expect([`${(await wire("/left")).bytes}`, loads()]).toEqual(["first last", 1]);
});

test("a body that the origin compresses arrives intact, stored or not", async () => {
  answer = (_, response) => response.setHeader("Content-Encoding", "gzip").end(gzipSync("plain"));
  for (const init of [{}, {}, { headers: { Cookie: "a=b" } }]) expect(await body("/zipped", init)).toBe("plain");
  const fetched = async () =>
    await (await httpCache(clientWith(cluster.token)).fetch(`${origin.url}/zipped?node`)).text();
  expect([await fetched(), await fetched(), asked.length]).toEqual(["plain", "plain", 3]);
});

test.for([
  ["gzip", gzipSync("page ".repeat(500), { level: 1 })],
  ["br", brotliCompressSync("page ".repeat(500))],
  ["zstd", Buffer.from("bytes that no runtime decodes")],
] as const)("a body in %s keeps its bytes, and reaches only clients that accept it", async ([coding, encoded]) => {
  answer = ({ headers }, response) =>
    headers["accept-encoding"]?.includes(coding)
      ? response.writeHead(200, { "Content-Encoding": coding, ETag: '"a"' }).end(encoded)
      : response.end("plain");
  const accepts = (more = {}) => wire(`/${coding}`, { "Accept-Encoding": `${coding};q=0.9, other`, ...more });
  for (const more of [{}, {}, { Cookie: "a=b" }])
    expect(await accepts(more)).toMatchObject({ bytes: encoded, headers: { "content-encoding": coding, etag: '"a"' } });
  expect(asked).toHaveLength(2);
  expect(await accepts({ Range: "bytes=2-3" })).toMatchObject({ status: 206, bytes: Buffer.from("ai") });
  expect(`${(await wire(`/${coding}`, { "Accept-Encoding": `${coding};q=0` })).bytes}`).toBe("plain");
});

test("a body that the origin does not compress serves clients that accept fewer codings", async () => {
  const bodies = [];
  for (const codings of ["gzip, br", "gzip", "identity", "gzip, br, zstd"])
    bodies.push(`${(await wire("/image", { "Accept-Encoding": codings })).bytes}`);
  expect(bodies).toEqual(["1", "1", "1", "2"]);
});

test("the origin gets no `no-cache` that the client has not sent", async () => {
  await wire("/conditional", { Cookie: "a=b", "If-None-Match": '"a"' });
  await wire("/conditional");
  const seen = asked.map(({ headers }) => [headers["cache-control"], headers.pragma, headers["if-none-match"]]);
  expect(seen).toEqual([
    [undefined, undefined, '"a"'],
    ["max-age=0", undefined, undefined],
  ]);
});

test.for([
  ["GET", undefined, 200, 2],
  ["PUT", "small", 200, 2],
  ["POST", "small", 502, 1],
] as const)("race: the origin closes the connection of a %s", async ([method, sent, status, requests]) => {
  answer = async (got, response) => (asked.length === 1 ? got.socket.destroy() : response.end(await text(got)));
  const response = await get(`/closed/${method}`, { method, body: sent });
  expect([response.status, asked.length]).toEqual([status, requests]);
  if (response.ok) expect(await response.text()).toBe(sent ?? "");
});

test("Cache-Status and the doctor name a header that keeps preventing hits", async () => {
  const halo = clientWith(cluster.token);
  expect(await checkProxy(halo)).toEqual([]);
  await wire("/numbered", { "X-Serial": "first" });
  for (let serial = 0; serial < 2 * MISSES_MIN; serial++)
    expect((await wire("/numbered", { "X-Serial": `${serial}` })).headers["cache-status"]).toContain(
      'differs="x-serial"',
    );
  await vi.waitFor(async () => expect((await checkProxy(halo))[0]?.text).toMatch(/: x-serial$/), TIMEOUT_MS);
});

test("a large body is stored in parts, with its length and ranges", async () => {
  const large = randomBytes(1_200_000).toString("hex");
  answer = (_, response) => response.end(large);
  // The first request only leaves a marker, and the second stores the body.
  for (const method of ["GET", "GET", "GET", "HEAD"]) {
    const response = await get("/large", { method });
    expect(response.headers.get("content-length")).toBe(`${large.length}`);
    expect((await response.text()) === large).toBe(method === "GET");
  }
  expect(await body("/large", { headers: { Range: "bytes=1048570-1048579" } })).toBe(large.slice(1_048_570, 1_048_580));
  expect(asked).toHaveLength(2);
});

test("a compressed body that is large enough to count in the memory budget keeps its bytes", async () => {
  const encoded = gzipSync(randomBytes(300_000));
  answer = (_, response) => response.setHeader("Content-Encoding", "gzip").end(encoded);
  const accepts = (more = {}) => wire("/large-zipped", { "Accept-Encoding": "gzip", ...more });
  for (const _visit of ["miss", "hit"]) expect((await accepts()).bytes.equals(encoded)).toBe(true);
  expect(asked).toHaveLength(1);
  expect((await accepts({ Range: "bytes=1-" })).bytes.equals(encoded)).toBe(true);
});

test("a WebSocket passes, and its cookie belongs to the site", async () => {
  answer = ({ headers, socket }) => {
    // RFC 6455 section 4.2.2, and a text frame with two bytes.
    const hash = createHash("sha1").update(`${headers["sec-websocket-key"]}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`);
    const fields = `Upgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: ${hash.digest("base64")}`;
    const cookie = `Set-Cookie: a=b; Domain=${new URL(origin.url).hostname}; Path=/`;
    socket.write(`HTTP/1.1 101 Switching Protocols\r\n${fields}\r\n${cookie}\r\n\r\n\x81\x02hi`, "latin1");
  };
  const socket = new WebSocket(`${cluster.url}/socket`);
  const message = await new Promise((onmessage, onerror) => Object.assign(socket, { onmessage, onerror }));
  expect((message as MessageEvent).data).toBe("hi");
  socket.close();
  const key = randomBytes(16).toString("base64");
  const upgrade = { Connection: "Upgrade", Upgrade: "websocket", "Sec-WebSocket-Version": "13" };
  const headers = { ...upgrade, "Sec-WebSocket-Key": key, Host: "site.test" };
  const [got, connection] = await once(request(`${cluster.url}/socket`, { headers }).end(), "upgrade");
  connection.destroy();
  expect(got.headers["set-cookie"]).toEqual(["a=b; Path=/"]);
});

test("a target that is no URL is refused", async () => {
  expect(await raw("GET /", [], "", "[")).toMatch(/^HTTP\/1.1 400 .*detail=malformed/s);
  expect(asked).toEqual([]);
});

test("a redirect to the origin without a path points at the proxy, and one to a longer address stays", async () => {
  answer = ({ url }, response) => response.writeHead(302, { Location: `${origin.url}${url?.slice(4)}` }).end();
  expect((await get("/to/?a=1")).headers.get("location")).toBe("/?a=1");
  expect((await get("/to/0")).headers.get("location")).toBe(`${origin.url}0`);
});

// Node writes and reads each character of a header as one byte. So "é" is Latin-1, which workerd cannot decode.
describe("a header that is not UTF-8", () => {
  const CAFE = "café";
  const answerWith = (headers: Record<string, string>) => {
    answer = (_, response) => response.writeHead(200, { ETag: '"a"', ...headers }).end(Buffer.from("page"));
  };
  const noteOf = async (target: string) => (await wire(target)).headers["cache-status"];

  test.for(["location", "link", "x-file"])("prevents storing, and keeps its bytes: %s", async (name) => {
    answerWith({ [name]: CAFE });
    for (const tag of ['"a"', '"other"']) {
      const { headers } = await wire(`/latin1/${name}`, { "If-None-Match": tag });
      expect([headers[name], headers["cache-status"]]).toEqual([CAFE, expect.stringContaining("=damaged-header")]);
    }
  });

  test("prevents storing if it has tags, also in a 304", async () => {
    answerWith({ "Surrogate-Key": CAFE });
    expect(await noteOf("/latin1/tags")).toContain("detail=damaged-header");
    answerWith({ "Cache-Control": "no-cache" });
    expect(await noteOf("/latin1/renewed")).toContain("stored");
    answer = (_, response) => response.writeHead(304, { "Surrogate-Key": CAFE }).end();
    expect(await noteOf("/latin1/renewed")).toContain("fwd-status=304; detail=damaged-header");
  });

  test("does not prevent storing if the cache leaves it out, and neither does one in UTF-8", async () => {
    const utf8 = Buffer.from(CAFE).toString("latin1");
    answerWith({ "Cache-Control": 'max-age=3600, private="Set-Cookie"', "Set-Cookie": `a=${CAFE}`, "X-File": utf8 });
    expect((await wire("/latin1/cookie")).headers["set-cookie"]).toEqual([`a=${CAFE}`]);
    const hit = { "cache-status": expect.stringContaining("hit"), "x-file": utf8 };
    await expect.poll(async () => (await wire("/latin1/cookie")).headers).toMatchObject(hit);
  });

  test("reaches the origin unchanged only if the response is not shared, because no cache key has its bytes", async () => {
    await wire("/latin1/request", { "X-File": CAFE }, "POST");
    await wire("/latin1/request", { "X-File": CAFE });
    expect(asked.map(({ headers }) => headers["x-file"])).toEqual([CAFE, "caf\xef\xbf\xbd"]);
  });

  test("is refused as the tags of a value", async () => {
    const headers = { Authorization: `Bearer ${cluster.token}`, "Halo-Tags": CAFE };
    const { status, bytes } = await wire("/v1/kv/menu", headers, "PUT");
    expect([status, JSON.parse(`${bytes}`).type]).toEqual([400, "/problems/malformed-tags"]);
  });
});

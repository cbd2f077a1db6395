// The proxy on scripted replicas: which calls a request costs, and what a late replica or origin cannot cause.

import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { encodeRecord, keyOf, type StoredResponse, variantName } from "../../../client/responses/record.ts";
import { judge } from "../../../client/responses/rules/storing.ts";
import { PROXY_BOUND_MS, PROXY_PURGE_WAIT_MS } from "../../../common/http/response-keys.ts";
import { Homes } from "../../../worker/homes/homes.ts";
import { RequestMemory } from "../../../worker/memory/request-memory.ts";
import { askOrigin, UPLOAD_BYTES_PER_MS_MIN } from "../../../worker/proxy/origin.ts";
import { ProxyStores } from "../../../worker/proxy/stores.ts";
import { passUntil } from "../../support/fake-time.ts";
import { failedRefresh, watchRefreshLog } from "../../support/refresh-log.ts";
import { setUp, TOKEN } from "../worker/fake-edge.ts";
import { from, readOk, stored } from "../worker/fake-world.ts";

afterEach(() => void vi.unstubAllGlobals().useRealTimers());

const GRANTED = { ...readOk(from(0)), fill: { state: "granted", token: 1, untilMs: 35_000 } } as const;

const SITE_FIELDS =
  'forwarded:host="localhost";proto=http\nx-forwarded-host:localhost\nx-forwarded-port:80\nx-forwarded-proto:http\n';

const NEAR_CACHE = { nearCache: { background() {} } };

function proxyEdge(variables: Record<string, string> = {}, deps: Parameters<typeof setUp>[1] = {}) {
  vi.stubGlobal("fetch", async () => new Response("origin", { headers: { "Cache-Control": "max-age=3600" } }));
  const edge = setUp({ HALO_ORIGIN: "https://origin.test", HALO_ORIGIN_TIMEOUT_MS: "100", ...variables }, deps);
  const text = async (method = "GET") => await (await edge.app.request("/page", { method })).text();
  const fill = vi.spyOn(edge.port, "fill");
  const reads = () => ({ leader: fill.mock.calls.length, near: edge.port.asked("read").length });
  return { ...edge, text, reads };
}

/** A replica's answer with a fresh response, whose body is its version. */
async function page(version: number, more: Partial<StoredResponse> = {}) {
  const at = { policy: { ttlMs: 60_000 }, tags: [], hasCredentials: false, requestMs: 0, responseMs: 0 };
  const storable = judge({ status: 200, fields: new Map() }, at);
  if (typeof storable === "string") throw new Error(storable);
  const response = { ...storable, statusText: "", size: 1, body: new TextEncoder().encode(`${version}`), ...more };
  const value = encodeRecord({
    response,
    index: { generation: "g", vary: [], isStrict: true, first: await variantName(SITE_FIELDS) },
  });
  const entry = { version, value, size: value.length, contentType: "a/b", modifiedMs: 5_000, expiresMs: 2 ** 50 };
  return readOk(from(0), { entry });
}

test("a miss asks for the lease after one bounded read, and its body does not wait for the write", async () => {
  const { port, text, reads } = proxyEdge({}, NEAR_CACHE);
  port.onRead = () => readOk(from(0), { entry: undefined });
  port.onFill = () => GRANTED;
  expect([await text(), reads()]).toEqual(["origin", { leader: 1, near: 1 }]);
  expect(port.calls[0]?.request).toMatchObject({ level: "bounded", boundMs: PROXY_BOUND_MS });
});

test("a HEAD is one bounded read, and asks for no lease", async () => {
  const { port, text, reads } = proxyEdge({}, NEAR_CACHE);
  port.onRead = () => readOk(from(0), { entry: undefined });
  await text("HEAD");
  expect(reads()).toEqual({ leader: 0, near: 1 });
  expect(port.calls[0]?.request).toMatchObject({ level: "bounded", boundMs: PROXY_BOUND_MS });
});

test("race: after a change through this edge, a follower's old response is not served", async () => {
  const { port, text, reads } = proxyEdge({}, NEAR_CACHE);
  const [old, next] = [await page(1), await page(2)];
  port.onRead = (_, { boundMs }) => (boundMs === PROXY_BOUND_MS ? { ...old, level: "bounded", staleMs: 100 } : next);
  port.onWrite = () => stored({ ...from(0), index: from(0).index + 1 });
  expect([await text(), await text(), reads()]).toEqual(["1", "1", { leader: 0, near: 1 }]);
  await text("POST");
  expect([await text(), await text()]).toEqual(["2", "2"]);
});

test("an origin that fails behind a stale response is logged once for all visitors", async () => {
  const [{ port, text }, logged] = [proxyEdge(), watchRefreshLog()];
  const stale = await page(1, { ageSeconds: 100 });
  port.onRead = () => stale;
  port.onFill = () => ({ ...stale, fill: GRANTED.fill });
  vi.stubGlobal("fetch", () => Promise.reject(new Error("Network connection lost.")));
  expect([await text(), await text(), logged()]).toEqual(["1", "1", [failedRefresh("origin-error", "proxy")]]);
});

const SCOPES = [{ tags: ["a"] }, { prefixes: ["a"] }, { all: true }];
const PURGES = SCOPES.flatMap((scope) => [false, true].map((soft) => JSON.stringify({ ...scope, soft })));

test.for(PURGES)("race: the purge %s is acknowledged after the bound of the proxy's reads", async (body) => {
  const { port, call, clock, audited } = proxyEdge();
  port.onPurge = () => ({ status: "ok", outcomes: [{ kind: "purged", revision: 1 }], from: from(0) });
  const purge = (namespace: string) => call("POST", "/v1/purge", { "Halo-Namespace": namespace }, body);
  expect((await purge("values")).status).toBe(200);
  const acknowledged = vi.fn();
  const purged = purge("proxy").then(acknowledged);
  await passUntil(() => audited.length === 2);
  await clock.pass(PROXY_BOUND_MS);
  expect(acknowledged).not.toHaveBeenCalled();
  await clock.pass(PROXY_PURGE_WAIT_MS - PROXY_BOUND_MS);
  await purged;
});

test("a shard that refuses leaves the request to the origin, and a silent origin causes a 504", async () => {
  const { port, app, text } = proxyEdge();
  port.onFill = () => ({ status: "full", reason: "no more rights" });
  expect(await text()).toBe("origin");
  const pending: Request[] = [];
  vi.stubGlobal("fetch", (request: Request) => {
    // In Node, the signal of a request that is garbage never aborts.
    pending.push(request);
    return new Promise((_, reject) => request.signal.addEventListener("abort", reject));
  });
  expect((await app.request("/page")).status).toBe(504);
});

test.for([
  ["GET", "max-age=60"],
  ["GET", "no-store"],
  ["PUT", "no-store"],
])("the body of a response to %s with %s may outlast the origin timeout", async ([method, cacheControl = ""]) => {
  const { port, app } = proxyEdge();
  port.onFill = () => GRANTED;
  port.onWrite = () => stored(from(0));
  const sent: Request[] = [];
  vi.stubGlobal("fetch", async (request: Request) => {
    sent.push(request);
    const body = new ReadableStream<Uint8Array>({
      async start(controller) {
        controller.enqueue(new TextEncoder().encode("early"));
        // This timer fires after that of the timeout.
        await new Promise((resolve) => setTimeout(resolve, 150));
        request.signal.throwIfAborted();
        controller.enqueue(new TextEncoder().encode(" and late"));
        controller.close();
      },
    });
    return new Response(body, { headers: { "Cache-Control": cacheControl } });
  });
  const reply = await app.request("/page", { method });
  expect([reply.status, await reply.text(), sent.length]).toEqual([200, "early and late", 1]);
});

test("a visitor cannot name its own address to the origin", async () => {
  const { app } = proxyEdge();
  vi.stubGlobal("fetch", async ({ headers }: Request) => Response.json([...headers.values()]));
  const names = ["Client-IP", "X-Client-IP", "X-Cluster-Client-IP", "True-Client-IP", "X-Forwarded"];
  const headers = { Cookie: "a", ...Object.fromEntries(names.map((name) => [name, "192.0.2.7"])) };
  const seen = await (await app.request("/page", { headers })).json();
  expect(seen).toContain("a");
  expect(seen).not.toContain("192.0.2.7");
});

test.for([304, 503])("race: a refresh that gets %i after the reply has ended holds no memory", async (status) => {
  const { port, app, budget } = proxyEdge();
  const value = new Uint8Array(500_000);
  const body = `${await keyOf("https://origin.test/page")} body`;
  const staleTimes = { lifetimeSeconds: 0, whileRevalidateSeconds: 60, ifErrorSeconds: 60 };
  const stale = await page(1, { ...staleTimes, body, size: value.length, fields: new Map([["etag", '"a"']]) });
  port.onFill = () => ({ ...stale, fill: GRANTED.fill });
  const entry = { version: 1, value, size: value.length, contentType: "a/b", modifiedMs: 5_000 };
  port.onRead = () => readOk(from(0), { entry });
  port.onWrite = () => stored(from(0));
  const origin = Promise.withResolvers<Response>();
  vi.stubGlobal("fetch", () => origin.promise);
  const reply = await app.request("/page");
  expect((await reply.arrayBuffer()).byteLength).toBe(value.length);
  origin.resolve(new Response(null, { status, headers: { ETag: '"a"', "Cache-Control": "max-age=60" } }));
  await passUntil(() => port.asked("write").length > 0);
  expect([budget.bytes, port.asked("read").length]).toEqual([0, 1]);
});

test.for([
  ["POST", "once, because the origin may have acted on it", 1],
  ["PATCH", "once, because the origin may have acted on it", 1],
  ["GET", "again, because it is idempotent", 2],
  ["DELETE", "again, because it is idempotent", 2],
] as const)("a %s without a body whose connection is lost is sent %s", async ([method, , attempts]) => {
  const origin = vi.fn(() => Promise.reject(new Error("Network connection lost.")));
  vi.stubGlobal("fetch", origin);
  const request = new Request("http://site.test/orders/7", { method });
  const sent = askOrigin(request, { url: "https://origin.test/orders/7", fields: new Map() }, 60_000, false);
  await expect(sent).rejects.toThrow("the origin did not answer");
  expect(origin).toHaveBeenCalledTimes(attempts);
});

test("a large upload gets time for its length before the origin counts as silent", async () => {
  vi.useFakeTimers();
  const sent: Request[] = [];
  vi.stubGlobal("fetch", (request: Request) => new Promise(() => sent.push(request)));
  const hourMs = 3_600_000;
  const headers = { "Content-Length": `${hourMs * UPLOAD_BYTES_PER_MS_MIN}` };
  const upload = new Request("http://site.test/", { method: "POST", headers, body: "a" });
  // In Node, a request with a stream needs the option `duplex`, which workerd does not have.
  Object.defineProperty(upload, "body", { value: "a" });
  void askOrigin(upload, { url: "https://origin.test/", fields: new Map() }, 100, false);
  await vi.advanceTimersByTimeAsync(hourMs);
  expect(sent[0]?.signal.aborted).toBe(false);
  await vi.advanceTimersByTimeAsync(hourMs);
  expect(sent[0]?.signal.aborted).toBe(true);
});

test("while the shard hangs, one request waits briefly, and later ones go to the origin at once", async () => {
  const { clock, port, text, reads } = proxyEdge({ HALO_ORIGIN_FALLBACK_MS: "100" });
  port.onFill = () => new Promise<never>(() => undefined);
  expect(await text()).toBe("origin");
  await clock.pass(4_000);
  const before = reads();
  expect([await text(), reads()]).toEqual(["origin", before]);
});

test("a request with a token of Halo never reaches the origin, but one with another token does", async () => {
  const { app } = proxyEdge();
  const origin = vi.fn(async () => new Response("origin"));
  vi.stubGlobal("fetch", origin);
  const post = (token: string) =>
    app.request("/page", { method: "POST", headers: { Authorization: `Bearer ${token}` } });
  expect([(await post(TOKEN)).status, origin.mock.calls.length]).toEqual([404, 0]);
  expect([(await post("of-the-origin")).status, origin.mock.calls.length]).toEqual([200, 1]);
});

test("an unshared request gets the headers that the proxy has changed, and the others keep their bytes", async () => {
  vi.stubGlobal("fetch", async ({ headers }: Request) => Response.json(Object.fromEntries(headers)));
  const request = new Request("http://site.test/", { headers: { Cookie: "a", "X-Real-IP": "192.0.2.66" } });
  const fields = { cookie: "a", "x-real-ip": "198.51.100.1", via: "1.1 halo" };
  // In workerd, writing a header again replaces bytes that are not UTF-8. Node keeps them, so this watches the writes.
  const set = vi.spyOn(Headers.prototype, "set");
  onTestFinished(() => set.mockRestore());
  const sent = { url: "https://origin.test/", fields: new Map(Object.entries(fields)) };
  expect(await (await askOrigin(request, sent, 60_000, false)).json()).toMatchObject(fields);
  expect(set).not.toHaveBeenCalledWith("cookie", "a");
});

test("a WebSocket handshake is copied before it is rewritten, because its headers are immutable", async () => {
  const { app } = proxyEdge();
  const upgrade = { status: { value: 101 }, webSocket: { value: {} } };
  // Node has no responses with the status 101. A redirect has immutable headers there.
  const handshake = Object.defineProperties(Response.redirect("https://origin.test/socket"), upgrade);
  class UpgradableResponse extends Response {
    constructor(body: null, init?: ResponseInit) {
      super(body, init === handshake ? { headers: handshake.headers } : init);
      if (init === handshake) Object.defineProperties(this, upgrade);
    }
  }
  vi.stubGlobal("Response", UpgradableResponse).stubGlobal("fetch", async () => handshake);
  const reply = await app.request("https://site.test/socket", {
    headers: { Upgrade: "websocket", Connection: "Upgrade" },
  });
  expect([reply.status, reply.headers.get("Location")]).toEqual([101, "https://site.test/socket"]);
});

/** The store of a visitor in New York, with the main home in Europe and a second home in North America. */
function storeWithTwoHomes() {
  const variables = { HALO_HOME: "weur,enam", HALO_ORIGIN_NEAR: "on" };
  const [main, near] = [proxyEdge(variables), proxyEdge(variables)];
  for (const { port } of [main, near]) port.onWrite = () => stored(from(0));
  const open = (home: string) => (home === "weur" ? main : near).services;
  const homes = new Homes({ list: main.services.homes.list, open, timers: main.services.timers, now: main.now });
  const memory = new RequestMemory(main.services, "responses");
  const visitor = { continent: "NA", latitude: "40.7", longitude: "-74.0" };
  const store = new ProxyStores({ ...main.services, homes }).forVisitor(visitor, memory, () => undefined);
  return { store, writes: () => [main, near].map(({ port }) => port.asked("write").length) };
}

test("with HALO_ORIGIN_NEAR, a response is stored in the visitor's home", async () => {
  const { store, writes } = storeWithTwoHomes();
  await store.put("k", new Uint8Array(1), { ttlSeconds: 60 });
  expect(writes()).toEqual([0, 1]);
});

test("an invalidated response is deleted in every home", async () => {
  const { store, writes } = storeWithTwoHomes();
  await store.deleteInOtherHomes?.(["k"], Promise.resolve());
  expect(writes()).toEqual([1, 1]);
});

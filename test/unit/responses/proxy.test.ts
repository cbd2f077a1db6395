// The proxy on scripted replicas: which calls a request costs, and what a late replica or origin cannot cause.

import { afterEach, expect, test, vi } from "vitest";
import { encodeRecord, variantName } from "../../../responses/record.ts";
import { judge } from "../../../responses/rules/storing.ts";
import { PROXY_BOUND_MS, PROXY_PURGE_WAIT_MS } from "../../../worker/http/response-keys.ts";
import * as proxy from "../../../worker/proxy/proxy.ts";
import { setUp } from "../worker/fake-edge.ts";
import { from, readOk, stored } from "../worker/fake-world.ts";

afterEach(() => void vi.unstubAllGlobals());

const GRANTED = { ...readOk(from(0)), fill: { state: "granted", token: 1, untilMs: 35_000 } } as const;

const SITE_FIELDS =
  'forwarded:host="localhost";proto=http\nx-forwarded-host:localhost\nx-forwarded-port:80\nx-forwarded-proto:http\n';

function proxyEdge() {
  vi.stubGlobal("fetch", async () => new Response("origin", { headers: { "Cache-Control": "max-age=3600" } }));
  const edge = setUp(
    { HALO_ORIGIN: "https://origin.test", HALO_ORIGIN_TIMEOUT_MS: "100" },
    { loadProxy: async () => proxy },
  );
  const text = async (method = "GET") => await (await edge.app.request("/page", { method })).text();
  const fill = vi.spyOn(edge.port, "fill");
  const reads = () => ({ leader: fill.mock.calls.length, near: edge.port.asked("read").length });
  return { ...edge, text, reads };
}

/** A replica's answer with a fresh response, whose body is its version. */
async function page(version: number) {
  const at = { policy: { ttlSeconds: 60 }, tags: [], hasCredentials: false, requestMs: 0, responseMs: 0 };
  const storable = judge({ status: 200, fields: new Map() }, at);
  if (typeof storable === "string") throw new Error(storable);
  const response = { ...storable, statusText: "", size: 1, body: new TextEncoder().encode(`${version}`) };
  const value = encodeRecord({
    response,
    index: { generation: "g", vary: [], isStrict: true, first: await variantName(SITE_FIELDS) },
  });
  const entry = { version, value, size: value.length, contentType: "a/b", modifiedMs: 5_000, expiresMs: 2 ** 50 };
  return readOk(from(0), { entry });
}

test("a miss takes one call, and its body does not wait for the write", async () => {
  const { port, text, reads } = proxyEdge();
  port.onFill = () => GRANTED;
  expect([await text(), reads()]).toEqual(["origin", { leader: 1, near: 0 }]);
});

test("race: after a change through this edge, a follower's old response is not served", async () => {
  const { port, text, reads } = proxyEdge();
  const [old, next] = [await page(1), await page(2)];
  port.onFill = port.onRead = () => old;
  port.onWrite = () => stored(from(0));
  expect([await text(), await text(), reads()]).toEqual(["1", "1", { leader: 1, near: 1 }]);
  expect(port.calls[0]?.request).toMatchObject({ level: "bounded", boundMs: PROXY_BOUND_MS });
  await text("POST");
  port.onFill = () => next;
  expect([await text(), await text()]).toEqual(["2", "2"]);
});

test("race: a purge of the proxy's responses is acknowledged after the bound of its reads", async () => {
  const { port, call, clock, audited } = proxyEdge();
  port.onPurge = () => ({ status: "ok", outcomes: [{ kind: "purged", revision: 1 }], from: from(0) });
  const purge = (namespace: string) => call("POST", "/v1/purge", { "Halo-Namespace": namespace }, '{"tags": ["a"]}');
  expect((await purge("values")).status).toBe(200);
  const acknowledged = vi.fn();
  const purged = purge("proxy").then(acknowledged);
  await vi.waitUntil(() => audited.length === 2, { timeout: 30_000 });
  await clock.advance(PROXY_BOUND_MS);
  expect(acknowledged).not.toHaveBeenCalled();
  await clock.advance(PROXY_PURGE_WAIT_MS - PROXY_BOUND_MS);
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

test("a visitor cannot name its own address to the origin", async () => {
  const { app } = proxyEdge();
  vi.stubGlobal("fetch", async ({ headers }: Request) => Response.json([...headers.values()]));
  const names = ["Client-IP", "X-Client-IP", "X-Cluster-Client-IP", "True-Client-IP", "X-Forwarded"];
  const headers = { Cookie: "a", ...Object.fromEntries(names.map((name) => [name, "192.0.2.7"])) };
  const seen = await (await app.request("/page", { headers })).json();
  expect(seen).toContain("a");
  expect(seen).not.toContain("192.0.2.7");
});

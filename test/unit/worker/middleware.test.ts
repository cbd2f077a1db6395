// Each request passes the middleware once, and is counted as what it is.

import { expect, test } from "vitest";
import { setUp } from "./fake-edge.ts";
import { from, readOk, stored } from "./fake-world.ts";

function counted({ services, now }: ReturnType<typeof setUp>) {
  const family = services.telemetry.families(now()).find(({ name }) => name === "halo_edge_requests_total");
  return family?.points.map(({ labels, value }) => `${labels.operation} ${labels.status}: ${value}`) ?? [];
}

test.each(["*", "*/*", ":key"])("the key %s, which looks like a route pattern, is counted once", async (key) => {
  const edge = setUp();
  edge.port.onRead = () => readOk(from(0));
  await edge.call("GET", `/v1/kv/${key}`);
  expect(counted(edge)).toEqual(["getValue 404: 1"]);
});

test("the body of a request for the name * is read once", async () => {
  const { call, port, internalErrors } = setUp();
  port.onWrite = () => stored(from(0));
  const reply = await call("POST", "/v1/locks/*", {}, JSON.stringify({ ttlMs: 1_000 }));
  expect([reply.status, internalErrors]).toEqual([201, []]);
  expect(port.onlyWrite.mutation.key).toMatch(/\*$/);
});

test("a CORS preflight is not counted as denied", async () => {
  const edge = setUp({ HALO_CORS_ORIGINS: "*" });
  const headers = { Origin: "https://app.example.com", "Access-Control-Request-Method": "PUT" };
  expect((await edge.app.request("/v1/kv/k", { method: "OPTIONS", headers })).status).toBe(204);
  expect((await edge.app.request("/v1/kv/k", { headers })).status).toBe(401);
  expect(counted(edge)).toEqual(["denied 401: 1"]);
});

// What /v1/unstorage/ refuses. test/cluster/adapters.test.ts uses it with unstorage's own driver.

import { expect, test } from "vitest";
import { indexKeyOf } from "../../../../common/keys/listing.ts";
import { bearer, scoped, tokensVariable } from "../access/tokens.ts";
import { problemOf, setUp } from "../fake-edge.ts";
import { from } from "../fake-world.ts";

test.each([
  ["GET", "", {}, "malformed-key", /the key is empty/],
  ["GET", "a?b=1", {}, "unexpected-query", /query/],
  ["GET", "%FF/:", {}, "malformed-key", /UTF-8/],
  ["PUT", ":", {}, "malformed-key", /PUT needs a key/],
  ["PUT", "a", { "X-TTL": "-1" }, "malformed-ttl", /positive number of seconds/],
  ["PUT", "a", { "X-TTL": "soon" }, "malformed-ttl", /positive number of seconds/],
  ["DELETE", "", {}, "malformed-key", /the key is empty/],
  ["DELETE", ":", { "Halo-Namespace": "A" }, "malformed-namespace", /Halo-Namespace/],
] as const)("%s /v1/unstorage/%s %o is refused", async (method, path, headers, slug, detail) => {
  const { call, port } = setUp();
  const reply = await call(method, `/v1/unstorage/${path}`, { ...headers }, method === "PUT" ? "value" : undefined);
  const problem = { status: 400, type: `/problems/${slug}`, detail: expect.stringMatching(detail) };
  expect(await problemOf(reply)).toMatchObject(problem);
  expect(port.calls).toEqual([]);
});

test("a list of too many keys is refused, after a limited number of pages", async () => {
  const { call, port } = setUp();
  let pages = 0;
  port.onScan = (_, { limit = 0 }) => {
    const slot = pages++;
    const row = { slot, version: 1, size: 1, contentType: "text/plain", modifiedMs: 1 };
    const items = Array.from({ length: limit }, (_, at) => ({ ...row, key: `a:${slot + 10}:${at}` }));
    const next = indexKeyOf(`a:${slot + 11}`);
    return { status: "ok", items, count: limit, next, level: "strong", clockMs: 1, from: from(0) };
  };
  const reply = await call("GET", "/v1/unstorage/a/:");
  const detail = expect.stringMatching(/more than 10000 keys begin with "a:"/);
  expect(await problemOf(reply)).toMatchObject({ status: 422, type: "/problems/too-many-keys", detail });
  expect(pages).toBe(11);
});

test("clearing takes the scope purge, and deleting a key the scope write", async () => {
  const [writer, purger] = [scoped("writer", { scopes: ["write"] }), scoped("purger", { scopes: ["purge"] })];
  const { call, port } = setUp(tokensVariable(writer, purger));
  port.onPurge = () => ({ status: "ok", outcomes: [{ kind: "purged", revision: 1 }], from: from(0) });
  port.onWrite = () => ({
    ...{ status: "ok", clockMs: 1, from: from(0) },
    outcome: { kind: "deleted", existed: true, revision: 1 },
  });
  const statuses = async (path: string) => [
    (await call("DELETE", path, bearer(writer.token))).status,
    (await call("DELETE", path, bearer(purger.token))).status,
  ];
  expect(await statuses("/v1/unstorage/:")).toEqual([403, 204]);
  expect(await statuses("/v1/unstorage/a")).toEqual([204, 403]);
});

test("clearing a base removes only the keys below it, even if its name looks like the route", async () => {
  const { call, port } = setUp();
  const purged: unknown[] = [];
  port.onPurge = (_, { scopes }) => {
    purged.push(...scopes);
    return { status: "ok", outcomes: [{ kind: "purged", revision: 1 }], from: from(0) };
  };
  for (const path of ["a/b/:", "a/v1/unstorage/:", ":"]) {
    expect((await call("DELETE", `/v1/unstorage/${path}`, { "Halo-Namespace": "n" })).status).toBe(204);
  }
  const prefixes = ["a:b:", "a:v1:unstorage:", ""];
  expect(purged).toEqual(prefixes.map((prefix) => ({ kind: "prefix", namespace: "n", prefix })));
});

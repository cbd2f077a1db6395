// A token with limited rights learns no key and no namespace of others, on any route that it may use.

import { describe, expect, test } from "vitest";
import { partKey, storedKey, systemKey } from "../../../../common/keys/keyspace.ts";
import { statusOf } from "../api/statuses.ts";
import { setUp } from "../fake-edge.ts";
import { from, readOk } from "../fake-world.ts";
import { ROUTES } from "../routes.ts";
import { bearer, scoped, tokensVariable } from "./tokens.ts";

const RATES = { readsPerSecond: 400, writesPerSecond: 3 };
const SCOPES = { scopes: ["read", "write", "purge"] };
const limited = scoped("limited", { ...SCOPES, namespaces: [""], prefixes: ["alice/"] });
const reader = scoped("reader", { scopes: ["read"] });
const watcher = scoped("watcher", { scopes: ["observe"] });

/** Values, a lock, a limit, and one part of a large value. */
const FOREIGN = [
  "secret-4711",
  storedKey("payroll", "alice/7"),
  systemKey("lock", "payroll", "alice/7"),
  systemKey("limit", "", "secret"),
  partKey("secret", "upload", 0),
];

function edge() {
  const made = setUp(tokensVariable(limited, reader, watcher));
  made.port.onRead = () => readOk(from(0));
  made.port.onStatus = (address) =>
    statusOf(address, {
      hotKeys: [...FOREIGN, "alice/own"].map((key) => ({ key, ...RATES })),
      hits: [{ namespace: "payroll", reads: 4, hits: 3, isolateReads: 1, dataCentreReads: 0 }],
      moves: {
        pending: 1,
        longestPauseMs: 0,
        waiting: [{ slot: 1, to: 2, reason: 'the quota of the namespace "payroll" is used up' }],
        waitingSlots: 1,
      },
    });
  return made;
}

/** Routes that are not about a single key. The others refuse a foreign key, or only answer about their own. */
const readable = ROUTES.filter(({ path }) => !path.endsWith("/")).flatMap(({ path, methods }) =>
  methods.GET !== undefined && [methods.GET.scope].flat().includes("read") ? [path] : [],
);

describe("a token that is limited to a prefix", () => {
  test.each(readable)("sees no foreign name in GET %s", async (path) => {
    const reply = await edge().call("GET", path, bearer(limited.token));
    expect(await reply.text()).not.toMatch(/secret|payroll/);
  });
});

test.each([
  ["GET", "/v1/status"],
  ["HEAD", "/v1/status"],
  ["GET", "/metrics"],
  ["GET", "/metrics?replicas=none"],
])("%s %s is refused without the scope observe, and calls no replica", async (method, path) => {
  const { call, port } = edge();
  for (const { token } of [reader, limited]) expect((await call(method, path, bearer(token))).status).toBe(403);
  expect(port.calls).toEqual([]);
});

test("an observer sees all hot keys", async () => {
  expect(await (await edge().call("GET", "/v1/status", bearer(watcher.token))).text()).toMatch(/secret-4711.*payroll/s);
});

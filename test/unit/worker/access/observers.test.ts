// Tokens with the scope `observe` see the cluster. They change nothing, and read no value.

import { describe, expect, test } from "vitest";
import { SCOPES, type Scope } from "../../../../settings/principal.ts";
import { readSetting } from "../../../../settings/read.ts";
import { passUntil } from "../../../support/fake-time.ts";
import { problemOf, setUp, TOKEN } from "../fake-edge.ts";
import { connectionLost, from, readOk } from "../fake-world.ts";
import { ROUTES } from "../routes.ts";
import { bearer, exampleOf, scoped, tokensVariable } from "./tokens.ts";

const watcher = scoped("watcher", { scopes: ["observe"] });
const reader = scoped("reader", { scopes: ["observe", "read"] });

const operations = ROUTES.flatMap(({ path, methods }) =>
  Object.entries(methods).map(([method, { id, scope }]) => ({ id, method, path: exampleOf(path), scope })),
);

describe("an observer", () => {
  /** Operations that change nothing and return no values. */
  const SEEN = [
    "checkCluster",
    "headStatus",
    "hotKeys",
    "inspectKey",
    "metrics",
    "readCluster",
    "readStandbys",
    "readHome",
    "readHomes",
    "readNamespaces",
    "readRegions",
    "readSlots",
    "readSlowLog",
    "readTopology",
    "status",
    "verifyReplicas",
    "watchCluster",
    "whoAmI",
  ];

  test("may only use operations that show the cluster", async () => {
    const { call, port, admin, audited } = setUp(tokensVariable(watcher));
    const before = admin.current;
    port.onStatus = () => connectionLost();
    const letIn: string[] = [];
    for (const { id, method, path } of operations) {
      const body = method === "GET" || method === "HEAD" ? undefined : "{}";
      const reply = await call(method, path, bearer(watcher.token), body);
      if (reply.status !== 403) letIn.push(id);
      await reply.body?.cancel();
    }
    // `inspectKey` also needs the scope `read`. The next test covers it.
    expect(letIn.sort()).toEqual(SEEN.filter((id) => id !== "inspectKey").sort());
    const carriedOut = audited.filter(({ outcome }) => outcome !== "forbidden");
    expect([port.calls.filter(({ kind }) => kind === "write"), admin.current, carriedOut]).toEqual([[], before, []]);
  });

  test("inspects a key only if it may also read it", async () => {
    const { call, port } = setUp(tokensVariable(watcher, reader));
    port.onRead = () => readOk(from(0));
    const refused = await problemOf(await call("GET", "/admin/v1/keys/k", bearer(watcher.token)));
    expect(refused).toMatchObject({ status: 403, detail: "the token lacks the scope read" });
    expect(port.calls).toEqual([]);
    void call("GET", "/admin/v1/keys/k", bearer(reader.token));
    await passUntil(() => port.asked("read").length >= 3);
    expect(port.asked("read")).toEqual([0, 1, 2]);
  });

  test("sees the cluster as a whole, so its token has no namespaces and no prefixes", () => {
    for (const limits of [{ namespaces: ["shop"] }, { prefixes: ["a/"] }]) {
      const { entry } = scoped("limited", { scopes: ["observe", "read"], ...limits });
      const read = readSetting("HALO_TOKENS", JSON.stringify([entry]));
      expect(read).toMatchObject({ ok: false, problem: expect.stringContaining("the whole cluster") });
    }
  });
});

describe("GET /v1/whoami", () => {
  test("tells every token its name and its permissions", async () => {
    const tokens = SCOPES.map((scope) => [scope, scoped(scope, { scopes: [scope] })] as const);
    const { call } = setUp(tokensVariable(...tokens.map(([, token]) => token)));
    for (const [scope, { token }] of tokens) {
      const reply = await call("GET", "/v1/whoami", bearer(token));
      expect(await reply.json()).toEqual({ id: `token:${scope}`, kind: "token", scopes: [scope], cluster: "test" });
    }
    const root = await call("GET", "/v1/whoami", bearer(TOKEN));
    expect(await root.json()).toEqual({ id: "root", kind: "root", scopes: [...SCOPES], cluster: "test" });
    expect(root.headers.get("Cache-Control")).toBe("no-store");
  });

  test("accepts every scope, so that every token may use it", () => {
    const wanted = operations.find(({ id }) => id === "whoAmI")?.scope as readonly Scope[];
    expect(wanted).toEqual(SCOPES);
  });
});

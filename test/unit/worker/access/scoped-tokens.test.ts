// Scoped tokens through the edge: which routes accept them, and what refusals say.

import { describe, expect, test } from "vitest";
import type { TransactionOperation } from "../../../../durable/wire/commands.ts";
import { SCOPES, type Scope } from "../../../../settings/principal.ts";
import { readSetting } from "../../../../settings/read.ts";
import { problemOf, setUp, TOKEN } from "../fake-edge.ts";
import { from, readOk, stored } from "../fake-world.ts";
import { ROUTES } from "../routes.ts";
import { bearer, exampleOf, inBothOrders, scoped, tokensVariable } from "./tokens.ts";

const reader = scoped("reader", { scopes: ["read"] });

function edgeWith(...tokens: { readonly entry: object }[]) {
  const edge = setUp(tokensVariable(...tokens));
  edge.port.onRead = () => readOk(from(0));
  edge.port.onWrite = () => stored(from(0));
  // If a forbidden list reached a silent shard, its test would hang instead of failing.
  edge.port.onBatch = edge.port.onPurge = () => ({ status: "full", reason: "no space" });
  return edge;
}

describe("a scoped token", () => {
  test("is recognised by its hash, which is all that the deployment stores", async () => {
    const { call } = edgeWith(reader);
    expect(JSON.stringify(reader.entry)).not.toContain("s".repeat(32));
    expect((await call("GET", "/v1/kv/k", bearer(reader.token))).status).toBe(404);
    expect((await call("GET", "/v1/kv/k", bearer(reader.entry.sha256))).status).toBe(401);
  });

  test("with another secret, id or form is refused", async () => {
    const { call } = edgeWith(reader);
    for (const token of [
      scoped("reader", {}, "t".repeat(32)).token,
      scoped("writer", {}).token,
      `${reader.token}x`,
      reader.token.slice(0, -1),
      "halo_reader_",
      `halo_reader_${"é".repeat(32)}`,
    ]) {
      const problem = await problemOf(await call("GET", "/v1/kv/k", bearer(token)));
      expect(problem).toMatchObject({ status: 401, type: "/problems/unauthorized" });
    }
  });

  test("ends at its expiry, to the millisecond", async () => {
    const short = scoped("short", { scopes: ["read"], expiresAt: new Date(1_000_500).toISOString() });
    const { call, clock } = edgeWith(short);
    expect((await call("GET", "/v1/kv/k", bearer(short.token))).status).toBe(404);
    clock.nowMs = 1_000_500;
    const problem = await problemOf(await call("GET", "/v1/kv/k", bearer(short.token)));
    expect(problem).toMatchObject({ status: 401, detail: "the token has expired" });
  });

  test("can be replaced without a gap: two entries of one id are both valid", async () => {
    const old = scoped("app", { scopes: ["read"] }, "o".repeat(32));
    const young = scoped("app", { scopes: ["read"] }, "y".repeat(32));
    const during = edgeWith(old, young);
    for (const { token } of [old, young])
      expect((await during.call("GET", "/v1/kv/k", bearer(token))).status).toBe(404);
    const after = edgeWith(young);
    expect((await after.call("GET", "/v1/kv/k", bearer(old.token))).status).toBe(401);
    expect((await after.call("GET", "/v1/kv/k", bearer(young.token))).status).toBe(404);
  });

  test("works in a deployment without a root token", async () => {
    const edge = setUp({ HALO_TOKEN: "", ...tokensVariable(reader) });
    edge.port.onRead = () => readOk(from(0));
    expect((await edge.call("GET", "/v1/kv/k", bearer(reader.token))).status).toBe(404);
    expect((await edge.call("PUT", "/v1/kv/k", bearer(reader.token), "v")).status).toBe(403);
    expect((await edge.call("GET", "/v1/kv/k", bearer(TOKEN))).status).toBe(401);
  });

  test("learns which scope it lacks, and nothing about other tokens", async () => {
    const { call } = edgeWith(reader, scoped("secret-writer", { scopes: ["write"], prefixes: ["secret/"] }));
    const refusal = await call("PUT", "/v1/kv/secret/1", bearer(reader.token), "v");
    expect(refusal.headers.get("WWW-Authenticate")).toBe('Bearer realm="halo", error="insufficient_scope"');
    const problem = await problemOf(refusal);
    expect(problem).toMatchObject({ status: 403, detail: "the token lacks the scope write" });
    const limited = scoped("limited", { scopes: ["read", "write"], prefixes: ["mine/"] });
    const other = edgeWith(limited, reader);
    const outside = await problemOf(await other.call("PUT", "/v1/kv/secret/1", bearer(limited.token), "v"));
    expect(outside).toMatchObject({ status: 403, type: "/problems/forbidden" });
    expect(JSON.stringify(outside)).not.toMatch(/mine|reader|secret/);
    expect(other.port.calls).toEqual([]);
  });

  test("with a prefix is refused for a key that only looks as if it were within it", async () => {
    const limited = scoped("limited", { scopes: ["read", "write"], prefixes: ["mine/"] });
    const { call, port } = edgeWith(limited);
    for (const path of ["/v1/kv/mine", "/v1/kv/%2Fmine/1", "/v1/kv/MINE/1", "/v1/kv/x/../yours", "/v1/kv/mine/../x"]) {
      const { status } = await call("GET", path, bearer(limited.token));
      // The last path is the key `x`, because the client's URL parser resolves its dots.
      expect([path, status]).toEqual([path, 403]);
    }
    expect(port.calls).toEqual([]);
    expect((await call("GET", "/v1/kv/mine%2F1", bearer(limited.token))).status).toBe(404);
  });
});

describe("every route", () => {
  const operations = ROUTES.flatMap(({ path, methods }) =>
    Object.entries(methods).map(([method, { scope }]) => [method, exampleOf(path), scope] as const),
  );

  // Operations for every token require no particular scope.
  const scopedOperations = operations.filter(([, , scope]) => [scope].flat().length < SCOPES.length);
  test.each(scopedOperations)(
    "%s %s is refused to a token without its scope, before anything is asked",
    async (method, path, scope) => {
      const wanted: readonly Scope[] = [scope].flat();
      const others = SCOPES.filter((one) => !wanted.includes(one));
      const token = scoped("other", { scopes: others });
      const { call, port, admin, audited } = setUp(tokensVariable(token));
      const before = admin.current;
      const reply = await call(
        method,
        path,
        bearer(token.token),
        method === "GET" || method === "HEAD" ? undefined : "{}",
      );
      expect(reply.status).toBe(403);
      const carriedOut = audited.filter(({ outcome }) => outcome !== "forbidden");
      expect([port.calls, admin.current, carriedOut]).toEqual([[], before, []]);
    },
  );

  const BODIES: Record<string, object> = {
    "POST /v1/batch": { operations: [{ op: "set", key: "yours", value: { text: "v" } }] },
    "POST /v1/transactions": { else: [{ op: "set", key: "yours", value: { text: "v" } }] },
    "POST /v1/purge": { keys: ["mine/1", "yours"] },
    "POST /v1/locks/yours": { ttlMs: 1_000 },
    "PUT /v1/locks/yours": { token: 1, ttlMs: 1_000 },
    "POST /v1/limits/yours": { limit: 1, windowMs: 1_000 },
  };
  const OF_NO_KEY = ["/v1/home", "/v1/status", "/v1/whoami"];
  const onKeys = ROUTES.filter(({ path }) => path.startsWith("/v1/") && !OF_NO_KEY.includes(path)).flatMap(
    ({ path, methods }) => Object.keys(methods).map((method) => [method, exampleOf(path, "yours")] as const),
  );

  test.each(onKeys)("%s %s does nothing to a key outside of the token's prefix", async (method, path) => {
    const token = scoped("limited", { scopes: ["read", "write", "purge"], prefixes: ["mine/"] });
    const { call, port } = setUp(tokensVariable(token));
    const asked: string[] = [];
    port.onBatch =
      port.onScan =
      port.onPurge =
      port.onFill =
      port.onPart =
        () => {
          asked.push("asked");
          return "silence";
        };
    const body = BODIES[`${method} ${path}`];
    const headers = { ...bearer(token.token), "Halo-Lock-Token": "1", "Halo-Fill-Token": "1" };
    const takesBody = method !== "GET" && method !== "HEAD";
    const reply = await call(method, path, headers, takesBody ? JSON.stringify(body ?? {}) : undefined);
    const text = await reply.text();
    if (path === "/v1/batch") expect(text).toContain('"status":403');
    else expect(reply.status).toBe(403);
    expect([port.calls, asked]).toEqual([[], []]);
  });

  test("GET /v1/kv/ with a fill, and a value in parts, are refused as well", async () => {
    const token = scoped("limited", { scopes: ["read", "write"], prefixes: ["mine/"] });
    const { call, port } = setUp(tokensVariable(token));
    const fill = await call("GET", "/v1/kv/yours", { ...bearer(token.token), "Halo-Fill": "lease" });
    expect(fill.status).toBe(403);
    const large = new Uint8Array(3 * 1024 * 1024);
    expect((await call("PUT", "/v1/kv/yours", bearer(token.token), large)).status).toBe(403);
    expect(port.calls).toEqual([]);
  });
});

describe.each(inBothOrders("mine/1", "yours/1"))("a list whose %s is outside the token's prefix", (_place, names) => {
  const token = scoped("limited", { scopes: ["read", "write", "purge"], prefixes: ["mine/"] });
  const OPERATIONS: Record<Exclude<TransactionOperation["kind"], "put"> | "set", object> = {
    get: {},
    set: { value: { text: "v" } },
    delete: {},
    touch: {},
    increment: { by: "1" },
    append: { value: { text: "v" } },
  };
  const operations = Object.entries(OPERATIONS).map(
    ([op, fields]) => [op, names.map((key) => ({ op, key, ...fields }))] as const,
  );
  const comparisons = names.map((key) => ({ key, ifVersion: 1 }));
  const own = [{ op: "delete", key: "mine/2" }];

  test.each<readonly [string, string, object]>([
    ["a purge of keys", "purge", { keys: names }],
    ["a soft purge of keys", "purge", { keys: names, soft: true }],
    ["a purge of prefixes", "purge", { prefixes: names }],
    ["a soft purge of prefixes", "purge", { prefixes: names, soft: true }],
    ["a purge of a key and a prefix", "purge", { keys: names.slice(0, 1), prefixes: names.slice(1) }],
    ["the comparisons of a transaction", "transactions", { compare: comparisons, else: own }],
    ...["then", "else"].flatMap((branch) =>
      operations.map(
        ([op, list]) => [`${op} in \`${branch}\` of a transaction`, "transactions", { [branch]: list }] as const,
      ),
    ),
  ])("is refused whole as %s, before any shard is asked", async (_what, route, body) => {
    const { call, port } = edgeWith(token);
    const reply = await call("POST", `/v1/${route}`, bearer(token.token), JSON.stringify(body));
    expect([reply.status, port.calls]).toEqual([403, []]);
  });

  // The client's `getMany` and `setMany` are such batches.
  test.each(operations)("sends only its allowed member to a shard as a batch of %s", async (_op, list) => {
    const { call, port } = edgeWith(token);
    const sent: string[] = [];
    port.onBatch = (_replica, { operations }) => {
      sent.push(...operations.map(({ key }) => key));
      return { status: "full", reason: "no space" };
    };
    const reply = await call("POST", "/v1/batch", bearer(token.token), JSON.stringify({ operations: list }));
    const results = names.map((key) => ({ status: key === "mine/1" ? 507 : 403 }));
    expect([await reply.json(), sent]).toMatchObject([{ results }, ["mine/1"]]);
  });
});

test.each([{ tags: ["t"] }, { all: true }, { locksAndLimits: true }])(
  "an allowed key or prefix does not let a token with a prefix purge %j",
  async (forbidden) => {
    const token = scoped("limited", { scopes: ["purge"], prefixes: ["mine/"] });
    const { call, port } = edgeWith(token);
    for (const allowed of [{ keys: ["mine/1"] }, { prefixes: ["mine/"] }]) {
      const reply = await call("POST", "/v1/purge", bearer(token.token), JSON.stringify({ ...allowed, ...forbidden }));
      expect([reply.status, port.calls]).toEqual([403, []]);
    }
  },
);

test("a token with several prefixes and namespaces reaches each of them, and no other", async () => {
  const token = scoped("several", { scopes: ["read"], prefixes: ["a/", "b/"], namespaces: ["a", "b"] });
  const { call } = edgeWith(token);
  const statusOf = async ([namespace = "", prefix]: string) =>
    (await call("GET", `/v1/kv/${prefix}/1`, { ...bearer(token.token), "Halo-Namespace": namespace })).status;
  expect(await Promise.all(["aa", "ab", "ba", "bb", "ac", "ca"].map(statusOf))).toEqual([404, 404, 404, 404, 403, 403]);
});

describe("HALO_TOKENS", () => {
  const entry = scoped("a", { scopes: ["read"] }).entry;
  const bad: [string, unknown, RegExp][] = [
    ["no JSON", "[", /^HALO_TOKENS: it is not JSON; expected a JSON array from/],
    ["no list", "{}", /HALO_TOKENS/],
    ["a token in place of its hash", [{ ...entry, sha256: "halo_a_secret" }], /0\.sha256: expected 64/],
    [
      "an unknown scope",
      [{ ...entry, scopes: ["root"] }],
      /0\.scopes\.0: expected read, write, purge, responses, observe, admin/,
    ],
    ["no scope", [{ ...entry, scopes: [] }], /0\.scopes/],
    ["no namespace at all", [{ ...entry, namespaces: [] }], /0\.namespaces/],
    ["a namespace that cannot be", [{ ...entry, namespaces: ["A"] }], /0\.namespaces\.0/],
    ["an empty prefix", [{ ...entry, prefixes: [""] }], /0\.prefixes\.0/],
    ["a date that is none", [{ ...entry, expiresAt: "tomorrow" }], /0\.expires/],
    ["an unknown field", [{ ...entry, scope: "read" }], /scope/],
    ["administration of a prefix", [{ ...entry, scopes: ["admin"], prefixes: ["a/"] }], /the whole cluster/],
    ...inBothOrders("read", "admin").map(([place, scopes]): (typeof bad)[number] => [
      `a prefix, and admin as the ${place} of its scopes,`,
      [{ ...entry, scopes, prefixes: ["a/"] }],
      /the whole cluster/,
    ]),
    ["three of one id", [entry, entry, entry], /expected at most two/],
    ["a rate of nothing", [{ ...entry, ratePerSecond: 0 }], /0\.ratePerSecond/],
  ];
  test.each(bad)("with %s is refused in one line that repeats none of its content", (_name, variable, expected) => {
    const text = typeof variable === "string" ? variable : JSON.stringify(variable);
    const result = readSetting("HALO_TOKENS", text);
    if (result.ok) throw new Error("expected a problem");
    expect(result.problem).toMatch(expected);
    expect(result.problem).not.toMatch(/halo_a_secret|[0-9a-f]{64}/);
  });

  test("that is invalid makes the whole configuration invalid", () => {
    expect(() => setUp({ HALO_TOKENS: "[{}]" })).toThrow("HALO_TOKENS: 0.id");
  });
});

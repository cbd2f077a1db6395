// Which requests log an `audit` event, and what it contains.

import { describe, expect, test } from "vitest";
import { ROOT } from "../../../../settings/principal.ts";
import {
  AUDIT_DETAIL_CHARS_MAX,
  AUDIT_TEXT_CHARS_MAX,
  type AuditEvent,
  createAudit,
} from "../../../../worker/auth/audit.ts";
import { setUp } from "../fake-edge.ts";
import { connectionLost, from } from "../fake-world.ts";
import { ROUTES } from "../routes.ts";
import { bearer, scoped, tokensVariable } from "./tokens.ts";

test("an event has a bounded size, and leaves out a detail that is too long", () => {
  const events: AuditEvent[] = [];
  const audit = createAudit(
    () => 7,
    (event) => events.push(event),
  );
  audit(ROOT, "import", "x".repeat(10_000), { text: "y".repeat(AUDIT_DETAIL_CHARS_MAX) }, "ok");
  const [target, detail] = ["x".repeat(AUDIT_TEXT_CHARS_MAX), { omitted: AUDIT_DETAIL_CHARS_MAX + 11 }];
  expect(events).toEqual([{ atMs: 7, principal: "root", action: "import", target, detail, outcome: "ok" }]);
});

describe("every administrative act that changes something", () => {
  const acts: [string, string, string | undefined, string][] = [
    ["POST", "/admin/v1/topology", JSON.stringify({ kind: "resize", shards: 2, epoch: 0 }), "topology.change"],
    ["POST", "/admin/v1/shards/0/transfer", JSON.stringify({ to: 0 }), "shard.transfer"],
    ["POST", "/admin/v1/shards/0/replicas/1/replace", JSON.stringify({ epoch: 0 }), "topology.change"],
    ["POST", "/admin/v1/shards/0/repair", JSON.stringify({ accept: "nothing" }), "shard.repair"],
    ["POST", "/admin/v1/background", JSON.stringify({ paused: false }), "background"],
    ["POST", "/admin/v1/import", "not an export", "import"],
    ["POST", "/v1/purge", JSON.stringify({ all: true }), "purge"],
  ];

  test.each(acts)("%s %s is recorded, whether carried out or refused", async (method, path, body, action) => {
    const { call, audited, port } = setUp();
    port.onScan = () => ({
      status: "ok",
      items: [],
      revision: 0,
      count: 0,
      level: "strong",
      clockMs: 1,
      from: from(0),
    });
    port.onPurge = () => ({ status: "ok", outcomes: [{ kind: "purged", revision: 1 }], from: from(0) });
    port.onStatus = connectionLost;
    await call(method, path, {}, body);
    expect(audited.map((record) => record.action)).toEqual([action]);
    expect(audited[0]?.principal).toBe("root");
  });

  const alsoRefused: typeof acts = [
    ["GET", "/admin/v1/export", undefined, "export"],
    ["GET", "/admin/v1/cluster", undefined, "readCluster"],
  ];

  test.each([...acts, ...alsoRefused])(
    "%s %s is recorded if the token lacks the scope",
    async (method, path, body, action) => {
      const reader = scoped("reader", { scopes: ["read"] });
      const { call, audited } = setUp(tokensVariable(reader));
      expect((await call(method, path, bearer(reader.token), body)).status).toBe(403);
      expect(audited).toMatchObject([{ principal: "token:reader", action, outcome: "forbidden" }]);
    },
  );

  test.each([{ all: true }, { tags: ["t"] }, { keys: ["theirs"] }, { prefixes: ["m"] }])(
    "a purge of %o beyond the token's prefixes is recorded",
    async (scope) => {
      const purger = scoped("purger", { scopes: ["purge"], prefixes: ["mine/"] });
      const { call, audited } = setUp(tokensVariable(purger));
      expect((await call("POST", "/v1/purge", bearer(purger.token), JSON.stringify(scope))).status).toBe(403);
      expect(audited).toMatchObject([{ principal: "token:purger", action: "purge", outcome: "forbidden" }]);
    },
  );

  test("a purge of locks and limits without the scope admin is recorded, and purges nothing", async () => {
    const purger = scoped("purger", { scopes: ["purge"] });
    const { call, audited, port } = setUp(tokensVariable(purger));
    let purges = 0;
    port.onPurge = () => {
      purges += 1;
      return { status: "ok", outcomes: [{ kind: "purged", revision: 1 }], from: from(0) };
    };
    const body = JSON.stringify({ all: true, locksAndLimits: true });
    expect((await call("POST", "/v1/purge", bearer(purger.token), body)).status).toBe(403);
    expect(purges).toBe(0);
    expect(audited).toMatchObject([{ principal: "token:purger", action: "purge.locks", outcome: "forbidden" }]);
  });

  test("the record of a purge with many scopes shows that it freed locks", async () => {
    const purger = scoped("purger", { scopes: ["purge"] });
    const { call, audited } = setUp(tokensVariable(purger));
    const body = JSON.stringify({ tags: [..."abcdefghijkl"].map((tag) => tag.repeat(128)), locksAndLimits: true });
    await call("POST", "/v1/purge", bearer(purger.token), body);
    expect(audited).toMatchObject([{ action: "purge.locks", outcome: "forbidden" }]);
  });

  test("a refused write of a value is not recorded", async () => {
    const reader = scoped("reader", { scopes: ["read"] });
    const { call, audited } = setUp(tokensVariable(reader));
    expect((await call("DELETE", "/v1/kv/a", bearer(reader.token))).status).toBe(403);
    expect(audited).toEqual([]);
  });

  test("a dry run changes nothing and is not recorded", async () => {
    const { call, audited } = setUp();
    await call("POST", "/admin/v1/topology?dry_run=true", {}, JSON.stringify({ kind: "resize", shards: 2, epoch: 0 }));
    expect(audited).toEqual([]);
  });

  /** These change nothing. They are POSTs only because they are too expensive for a GET. */
  const QUESTIONS = ["POST /admin/v1/verify", "POST /admin/v1/probe"];

  test("is on the list above", () => {
    const changing = ROUTES.flatMap(({ path, methods }) =>
      Object.entries(methods).flatMap(([method, { scope }]) =>
        method !== "GET" && method !== "HEAD" && (scope === "admin" || scope === "purge") ? [`${method} ${path}`] : [],
      ),
    ).filter((route) => !QUESTIONS.includes(route));
    const listed = acts.map(([method, path]) => `${method} ${path.split("?")[0]}`);
    const patterns = changing.map((route) => new RegExp(`^${route.replaceAll(/:[a-z]+/g, "[^/]+")}$`));
    expect(changing.filter((_, at) => !listed.some((act) => patterns[at]?.test(act)))).toEqual([]);
    expect(listed.filter((act) => !patterns.some((pattern) => pattern.test(act)))).toEqual([]);
  });
});

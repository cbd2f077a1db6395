// Each request of an export or an import writes exactly one `audit` event, however it ends.

import { describe, expect, test } from "vitest";
import { FORMAT_VERSION, sealedSegment } from "../../../../worker/admin/backup/segment-lines.ts";
import { encodeCursor } from "../../../../worker/v1/schemas/cursor.ts";
import { problemOf, setUp, TOKEN } from "../fake-edge.ts";
import { from } from "../fake-world.ts";
import { bearer, scoped, tokensVariable } from "./tokens.ts";

const PAGE = { status: "ok", items: [], revision: 0, count: 0, level: "strong", clockMs: 1, from: from(0) } as const;
const ROUTES = [
  ["export", "GET", "/admin/v1/export"],
  ["import", "POST", "/admin/v1/import"],
] as const;

function edge(variables: Record<string, string> = {}) {
  const made = setUp(variables);
  made.port.onScan = () => PAGE;
  return made;
}

/** A segment that is neither the first nor the last of its file. Its entry has expired, so no shard is called. */
async function middleSegment(): Promise<Uint8Array> {
  const header = { halo: "export", version: FORMAT_VERSION, cluster: "a", namespace: null, startedMs: 1, cursor: "b" };
  const times = { modifiedMs: 1, expiresMs: 2 };
  const entry = {
    type: "entry",
    namespace: "",
    key: "k",
    size: 0,
    contentType: "a/b",
    version: 1,
    value: "",
    ...times,
  };
  const end = { type: "end", entries: 1, endedMs: 1, complete: false, cursor: "c" } as const;
  return sealedSegment([JSON.stringify(header), JSON.stringify(entry)], end);
}

describe("an export writes one event", () => {
  test("for each segment, also from a cursor that the caller has made", async () => {
    const { call, audited, services } = edge();
    const cursor = encodeCursor({ cluster: services.clusterTag, namespace: "shop", prefix: "" }, "\u0001");
    expect((await call("GET", "/admin/v1/export")).status).toBe(200);
    expect((await call("GET", `/admin/v1/export?namespace=shop&cursor=${cursor}`)).status).toBe(200);
    expect(audited).toEqual([
      { principal: "root", action: "export", target: "*", detail: {}, outcome: "ok" },
      { principal: "root", action: "export", target: "shop", detail: { hasCursor: true }, outcome: "ok" },
    ]);
  });

  test("that names its prefix", async () => {
    const { call, audited } = edge();
    expect((await call("GET", "/admin/v1/export?namespace=shop&prefix=acme:")).status).toBe(200);
    expect(audited).toMatchObject([{ action: "export", target: "shop", detail: { prefix: "acme:" } }]);
  });

  test("if its handler throws", async () => {
    const { call, audited, services } = edge();
    services.unguarded.scan = () => Promise.reject(new TypeError("a bug"));
    expect((await call("GET", "/admin/v1/export")).status).toBe(500);
    expect(audited).toMatchObject([{ action: "export", target: "*", outcome: "internal" }]);
  });

  test("if a shard refuses, before the platform may end a request whose client has gone", async () => {
    const { app, audited, services } = edge();
    const [asked, answer] = [Promise.withResolvers<void>(), Promise.withResolvers<never>()];
    services.unguarded.scan = () => {
      asked.resolve();
      return answer.promise;
    };
    const kept: Promise<unknown>[] = [];
    const context = { waitUntil: (work: Promise<unknown>) => kept.push(work), passThroughOnException() {}, props: {} };
    const reply = app.request("/admin/v1/export", { headers: bearer(TOKEN) }, undefined, context);
    await asked.promise;
    const eventsAtEnd = Promise.all(kept).then(() => [...audited]);
    answer.resolve({ status: "overloaded", retryAfterMs: 1 } as never);
    expect(await eventsAtEnd).toMatchObject([{ action: "export", outcome: "overloaded" }]);
    expect((await problemOf(await reply)).type).toBe("/problems/overloaded");
  });
});

describe("an import writes one event", () => {
  test("for a lone middle segment", async () => {
    const { call, audited } = edge();
    expect((await call("POST", "/admin/v1/import?mode=overwrite", {}, await middleSegment())).status).toBe(200);
    const detail = { start: "b", complete: false, entries: 1 };
    expect(audited).toMatchObject([{ action: "import", target: "overwrite", detail, outcome: "ok" }]);
  });

  test("with what it has done, if its client disconnects midway", async () => {
    const { call, audited } = edge();
    const chunks = [await middleSegment()];
    const body = new ReadableStream<Uint8Array>(
      {
        pull(controller) {
          const chunk = chunks.pop();
          if (chunk === undefined) controller.error(new Error("Network connection lost."));
          else controller.enqueue(chunk);
        },
      },
      { highWaterMark: 0 },
    );
    await call("POST", "/admin/v1/import", {}, body);
    expect(audited).toMatchObject([{ action: "import", detail: { entries: 1 }, outcome: "malformed-import" }]);
  });
});

describe("a request that is refused before it begins writes one event", () => {
  test.each([
    ["GET", "export?cursor=x", {}, "malformed-cursor"],
    ["GET", "export?namespace=!", {}, "malformed-namespace"],
    ["GET", "export?other=1", {}, "malformed-query"],
    ["GET", "export", { "Halo-Home": "oc" }, "unknown-home"],
    ["POST", "import", {}, "malformed-import"],
    ["POST", "import?mode=other", {}, "malformed-query"],
    ["POST", "import", { "Halo-Other": "1" }, "unknown-header"],
  ])("%s %s with %j", async (method, path, headers, outcome) => {
    const { call, audited } = edge();
    expect((await problemOf(await call(method, `/admin/v1/${path}`, headers))).type).toBe(`/problems/${outcome}`);
    expect(audited).toMatchObject([{ action: path.split("?")[0], outcome }]);
  });

  test.each(ROUTES)("an %s beyond the token's rate limit", async (action, method, path) => {
    const admin = scoped("admin", { scopes: ["admin"], ratePerSecond: 1 });
    const { call, audited } = edge(tokensVariable(admin));
    for (let round = 0; round < 2; round++) await call(method, path, bearer(admin.token));
    expect(audited).toMatchObject([{ action }, { principal: "token:admin", action, outcome: "rate-limited" }]);
  });
});

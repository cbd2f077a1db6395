import { describe, expect, it } from "vitest";
import { CACHE_VALUE_BYTES_MAX, PART_BYTES_MAX, VALUE_BYTES_MAX } from "../../../common/keys/limits.ts";
import type { HealthView } from "../../../durable/wire/health-protocol.ts";
import type { ReadEntry, ReadReply, ReplicaStatus, WriteReply } from "../../../durable/wire/protocol.ts";
import { SHED_RETRIES_MAX } from "../../../worker/shards/retrying-write.ts";
import { LARGE_BYTES_MIN } from "../../../worker/v1/kv/kv-write.ts";
import { resultOfSuccess } from "../../../worker/v1/schemas/operations.ts";
import { STATUS_DEADLINE_MS } from "../../../worker/v1/status.ts";
import { settle } from "../../support/manual-clock.ts";
import { type Body, endlessBody, problemOf, setUp, TOKEN } from "./fake-edge.ts";
import { from, readOk, stored } from "./fake-world.ts";

const text = new TextEncoder();

function entry(rest: Partial<ReadEntry> = {}): ReadEntry {
  return { version: 5, contentType: "text/plain", value: text.encode("hello"), size: 5, modifiedMs: 3_000, ...rest };
}

describe("authentication", () => {
  it("refuses every data request while no token is set, and asks no replica", async () => {
    const { call, port } = setUp({ HALO_TOKEN: "" });
    for (const [method, path] of [
      ["GET", "/v1/kv/a"],
      ["PUT", "/v1/kv/a"],
      ["DELETE", "/v1/kv/a"],
      ["GET", "/v1/status"],
    ] as const) {
      const response = await call(method, path);
      expect(response.status).toBe(503);
      expect((await problemOf(response)).type).toMatch(/no-token-configured$/);
    }
    expect(port.calls).toEqual([]);
  });

  it("refuses another token, names the scheme, and does not repeat the token", async () => {
    const { call, port } = setUp();
    const response = await call("GET", "/v1/kv/a", { Authorization: "Bearer guess" });
    expect(response.status).toBe(401);
    expect(response.headers.get("WWW-Authenticate")).toBe('Bearer realm="halo", error="invalid_token"');
    expect(JSON.stringify(await problemOf(response))).not.toContain("guess");
    expect(port.calls).toEqual([]);
  });

  it("refuses a request without a token, and only says that one is needed", async () => {
    const { app, port } = setUp();
    const response = await app.request("/v1/kv/a");
    expect(response.status).toBe(401);
    expect(response.headers.get("WWW-Authenticate")).toBe('Bearer realm="halo"');
    expect(port.calls).toEqual([]);
  });

  it("is not needed for /healthz, which only says that the edge runs", async () => {
    const { app } = setUp({ HALO_TOKEN: "" });
    const response = await app.request("/healthz");
    expect([response.status, await response.text()]).toEqual([200, "ok\n"]);
  });
});

describe("GET", () => {
  it("returns the value with everything that is known about it", async () => {
    const { call, port } = setUp();
    port.onRead = () => readOk(from(0, "leader", 3, 42), { entry: entry({ expiresMs: 63_000 }), clockMs: 5_500 });
    const response = await call("GET", "/v1/kv/a/b%20c");
    expect(response.status).toBe(200);
    expect(await response.text()).toBe("hello");
    expect(Object.fromEntries(response.headers)).toEqual({
      "accept-ranges": "bytes",
      age: "2",
      "server-timing": "e;dur=0",
      "content-length": "5",
      "cache-control": "max-age=60, no-transform",
      "content-type": "text/plain",
      etag: '"5"',
      "halo-consistency": "strong",
      "halo-served-by": "shard=0, replica=0, role=leader, term=3, index=42",
      "last-modified": "Thu, 01 Jan 1970 00:00:03 GMT",
      vary: "Authorization, Halo-Namespace, Halo-Home",
      "x-content-type-options": "nosniff",
    });
    expect(port.calls[0]?.request).toMatchObject({ key: "a/b c", level: "strong" });
  });

  it("returns a replaced or removed value with a header against guessing its type", async () => {
    const { call, port } = setUp();
    const previous = { version: 4, value: text.encode("<b>"), contentType: "text/plain" };
    for (const [method, outcome] of [
      ["PUT", { kind: "stored", version: 5, created: false, previous }],
      ["DELETE", { kind: "deleted", existed: true, previous }],
    ] as const) {
      port.onWrite = () => ({ status: "ok", outcome, from: from(0), clockMs: 5_000 });
      const response = await call(
        method,
        "/v1/kv/a",
        { "Halo-Return": "previous" },
        method === "PUT" ? "x" : undefined,
      );
      const { headers } = response;
      expect([response.status, headers.get("X-Content-Type-Options"), headers.get("Halo-Previous-Version")]).toEqual([
        200,
        "nosniff",
        '"4"',
      ]);
    }
  });

  it("answers 404 with Halo-Served-By if the key does not exist", async () => {
    const { call, port } = setUp();
    port.onRead = () => readOk(from(0, "leader", 3, 42));
    const response = await call("GET", "/v1/kv/a");
    expect((await problemOf(response)).type).toMatch(/not-found$/);
    expect(response.headers.get("Halo-Served-By")).toContain("index=42");
  });

  it("as HEAD returns the headers, including the length, without fetching the value", async () => {
    const { call, port } = setUp();
    port.onRead = () => readOk(from(0), { entry: entry({ value: undefined, size: 1_234 }) });
    const response = await call("HEAD", "/v1/kv/a");
    expect([response.status, await response.text()]).toEqual([200, ""]);
    expect(response.headers.get("Content-Length")).toBe("1234");
    expect(response.headers.get("ETag")).toBe('"5"');
    expect(port.calls[0]?.request).toMatchObject({ omitValue: true });
  });

  it("answers 304 without a body if the client has the version, and the replica does not send the value", async () => {
    const { call, port } = setUp();
    port.onRead = () => readOk(from(0), { entry: entry({ value: undefined }) });
    const response = await call("GET", "/v1/kv/a", { "If-None-Match": 'W/"5", "9"' });
    expect([response.status, await response.text()]).toEqual([304, ""]);
    expect(response.headers.get("ETag")).toBe('"5"');
    expect(response.headers.get("Cache-Control")).toBe("no-cache, no-transform");
    expect(port.calls[0]?.request).toMatchObject({ omitValueOfVersions: [5, 9] });
  });

  it("answers 412 with the current version when If-Match asks for another", async () => {
    const { call, port } = setUp();
    port.onRead = () => readOk(from(0), { entry: entry() });
    const response = await call("GET", "/v1/kv/a", { "If-Match": '"4"' });
    expect((await problemOf(response)).type).toMatch(/precondition-failed$/);
    expect([response.status, response.headers.get("ETag")]).toEqual([412, '"5"']);
  });

  it("sends a range of the version that If-Range names, but another version as a whole, so that clients never mix two", async () => {
    const { call, port } = setUp();
    port.onRead = () => readOk(from(0), { entry: entry() });
    const part = { Range: "Bytes=1-99999999999999999999" };
    for (const [ifRange, status, body] of [
      ['"5"', 206, "ello"],
      ['"4"', 200, "hello"],
      ['W/"5"', 200, "hello"],
      ["Sun, 06 Nov 1994 08:49:37 GMT", 200, "hello"],
    ] as const) {
      const response = await call("GET", "/v1/kv/a", { ...part, "If-Range": ifRange });
      expect([response.status, await response.text()]).toEqual([status, body]);
    }
    const other = await call("GET", "/v1/kv/a", { Range: "bytes=9-", "If-Range": '"4"' });
    expect([other.status, other.headers.get("Content-Range")]).toEqual([200, null]);
  });

  it("with Halo-Fill evaluates conditions too, and can grant a fill with any answer", async () => {
    const { call, port } = setUp();
    const fill = { state: "granted", token: 7, untilMs: 9_000 } as const;
    port.onFill = () => ({ status: "ok", entry: entry(), level: "strong", clockMs: 5_000, from: from(0), fill });
    for (const [name, value, status] of [
      ["If-None-Match", '"5"', 304],
      ["If-None-Match", '"4"', 200],
      ["If-Match", '"4"', 412],
    ] as const) {
      const response = await call("GET", "/v1/kv/a", { "Halo-Fill": "lease", [name]: value });
      expect([response.status, response.headers.get("ETag"), response.headers.get("Halo-Fill-Token")]).toEqual([
        status,
        '"5"',
        "7",
      ]);
      expect(await response.text()).toMatch(status === 200 ? /^hello$/ : status === 304 ? /^$/ : /precondition/);
    }
    expect((await call("GET", "/v1/kv/a", { "Halo-Fill": "lease", "If-Match": "5" })).status).toBe(400);
  });

  it("sends no lifetime or type of the value with a problem, and every header once", async () => {
    const { call, port } = setUp();
    port.onRead = () => readOk(from(0), { entry: entry({ expiresMs: 63_000 }) });
    for (const [name, value] of [
      ["Range", "bytes=9-"],
      ["If-Match", '"4"'],
    ] as const) {
      const response = await call("GET", "/v1/kv/a", { [name]: value });
      await problemOf(response);
      expect([response.headers.get("Age"), response.headers.get("X-Content-Type-Options")]).toEqual([null, "nosniff"]);
    }
  });

  it("uses the deployment's level if the request names none, and returns the level that was met", async () => {
    const { call, port } = setUp({ HALO_DEFAULT_CONSISTENCY: "bounded=300" });
    port.onRead = () => readOk(from(1, "follower"), { entry: entry(), level: "bounded" });
    const response = await call("GET", "/v1/kv/a");
    expect(port.calls[0]?.request).toMatchObject({ level: "bounded", boundMs: 300 });
    expect(response.headers.get("Halo-Consistency")).toBe("bounded");
    expect(response.headers.get("Halo-Served-By")).toContain("role=follower");
  });
});

describe("PUT", () => {
  it("answers 201 for a new key and 204 for a replaced one, with the version", async () => {
    const { call, port } = setUp();
    port.onWrite = () => stored(from(0), 8, true);
    const created = await call(
      "PUT",
      "/v1/kv/a",
      { "Content-Type": "text/plain", "Cache-Control": "max-age=60" },
      "hello",
    );
    expect([created.status, created.headers.get("ETag")]).toEqual([201, '"8"']);
    expect(created.headers.get("Halo-Consistency")).toBe("strong");
    const { mutation } = port.onlyWrite;
    expect(mutation).toMatchObject({ kind: "put", key: "a", contentType: "text/plain", ttlMs: 60_000 });
    expect(mutation.kind === "put" && new TextDecoder().decode(mutation.value)).toBe("hello");
    port.onWrite = () => stored(from(0), 9, false);
    expect((await call("PUT", "/v1/kv/a", {}, "hello")).status).toBe(204);
  });

  it("stores any bytes, even none, as octets if the request has no type", async () => {
    const { call, port } = setUp();
    port.onWrite = () => stored(from(0));
    const bytes = Uint8Array.from({ length: 256 }, (_, byte) => byte);
    await call("PUT", "/v1/kv/a", {}, bytes);
    expect(port.onlyWrite.mutation).toMatchObject({ value: bytes, contentType: "application/octet-stream" });
    port.calls.length = 0;
    await call("PUT", "/v1/kv/a");
    expect(port.onlyWrite.mutation).toMatchObject({ value: new Uint8Array(0) });
  });

  it("accepts a value of exactly the limit, with or without Content-Length", async () => {
    const { call, port } = setUp();
    port.onWrite = () => stored(from(0));
    const largest = new Uint8Array(VALUE_BYTES_MAX);
    expect((await call("PUT", "/v1/kv/a", { "Content-Length": String(VALUE_BYTES_MAX) }, largest)).status).toBe(201);
    expect((await call("PUT", "/v1/kv/a", {}, new Blob([largest]).stream())).status).toBe(201);
  });

  it("passes the preconditions to the replica, which evaluates them together with the write", async () => {
    const { call, port } = setUp();
    port.onWrite = (): WriteReply => ({
      status: "ok",
      outcome: { kind: "precondition_failed", version: 7 },
      from: from(0),
      clockMs: 0,
    });
    const response = await call("PUT", "/v1/kv/a", { "If-Match": 'W/"5", "6"', "If-None-Match": "*" }, "x");
    expect(port.onlyWrite.mutation).toMatchObject({ ifMatch: [6], ifNoneMatch: "any" });
    expect([response.status, response.headers.get("ETag")]).toEqual([412, '"7"']);
    expect((await problemOf(response)).type).toMatch(/precondition-failed$/);
  });

  it("gives the same fingerprint to the same request and another to any other", async () => {
    const { call, port } = setUp();
    port.onWrite = () => stored(from(0));
    const key = { "Idempotency-Key": "once" };
    const variants: [string, Record<string, string>, string?][] = [
      ["PUT", key, "x"],
      ["PUT", key, "x"],
      ["PUT", key, "y"],
      ["PUT", { ...key, "Cache-Control": "max-age=1" }, "x"],
      ["PUT", { ...key, "Content-Type": "text/html" }, "x"],
      ["PUT", { ...key, "If-Match": "*" }, "x"],
      ["DELETE", key],
    ];
    for (const [method, headers, body] of variants) await call(method, "/v1/kv/a", headers, body);
    const fingerprints = port.calls.map(({ request }) =>
      "mutation" in request ? request.mutation.idempotency?.fingerprint : "",
    );
    expect(fingerprints[0]).toMatch(/^[0-9a-f]{64}$/);
    expect(fingerprints[1]).toBe(fingerprints[0]);
    expect(new Set(fingerprints).size).toBe(variants.length - 1);
  });

  it("answers 422 when the idempotency key was used for another request", async () => {
    const { call, port } = setUp();
    port.onWrite = (): WriteReply => ({
      status: "ok",
      outcome: { kind: "idempotency_conflict" },
      from: from(0),
      clockMs: 0,
    });
    const response = await call("PUT", "/v1/kv/a", { "Idempotency-Key": "once" }, "x");
    expect([response.status, (await problemOf(response)).type]).toEqual([422, "/problems/idempotency-conflict"]);
  });

  it("is finished even if the client disconnects", async () => {
    const { app, port } = setUp();
    port.onWrite = () => stored(from(0));
    const kept: Promise<unknown>[] = [];
    const context = {
      waitUntil: (promise: Promise<unknown>) => kept.push(promise),
      passThroughOnException() {},
      props: {},
    };
    const init = { method: "PUT", body: "x", headers: { Authorization: `Bearer ${TOKEN}` } };
    await app.request("/v1/kv/a", init, {}, context);
    expect(kept.length).toBe(1);
    expect(await kept[0]).toMatchObject({ status: "ok" });
  });
});

describe("DELETE", () => {
  it("answers 204 whether or not the key existed, and says which", async () => {
    const { call, port } = setUp();
    for (const existed of [true, false]) {
      port.onWrite = (): WriteReply => ({
        status: "ok",
        outcome: { kind: "deleted", existed },
        from: from(0),
        clockMs: 0,
      });
      const response = await call("DELETE", "/v1/kv/a", { "If-Match": '"3"' });
      expect([response.status, response.headers.get("Halo-Existed")]).toEqual([204, String(existed)]);
    }
    expect(port.calls[0]?.request).toMatchObject({ mutation: { kind: "delete", key: "a", ifMatch: [3] } });
  });
});

describe("what goes wrong at the shard", () => {
  it("an unknown outcome is 503 unknown-outcome, and says how to repeat safely", async () => {
    const { call, port } = setUp();
    port.onWrite = () => ({ status: "unknown", reason: "deposed", term: 1 });
    const response = await call("PUT", "/v1/kv/a", {}, "x");
    expect(response.status).toBe(503);
    const { type, detail } = await problemOf(response);
    expect(type).toMatch(/unknown-outcome$/);
    expect(detail).toContain("Idempotency-Key");
  });

  it("an overloaded shard is 503 with Retry-After in whole seconds", async () => {
    const { call, port } = setUp();
    port.onWrite = () => ({ status: "overloaded", retryAfterMs: 1_200 });
    const response = await call("PUT", "/v1/kv/a", {}, "x");
    expect([response.status, response.headers.get("Retry-After")]).toEqual([503, "2"]);
    expect((await problemOf(response)).type).toMatch(/overloaded$/);
  });

  it("a shard without quorum is 503 unavailable with the reason, once the deadline has passed", async () => {
    const { call, port, clock } = setUp();
    port.onRead = (): ReadReply => ({ status: "unavailable", reason: "no quorum", term: 1 });
    const pending = call("GET", "/v1/kv/a");
    await clock.pass(5_000);
    const response = await pending;
    expect([response.status, response.headers.get("Retry-After")]).toEqual([503, "1"]);
    expect((await problemOf(response)).detail).toContain("no quorum");
  });

  it("an unexpected error is 500, and the reply does not contain its message", async () => {
    const { call, port, clock, internalErrors } = setUp();
    port.onRead = () => readOk(from(0), { entry: entry({ extras: { tags: 7 as never } }) });
    const response = await call("GET", "/v1/kv/a");
    expect(response.status).toBe(500);
    const body = JSON.stringify(await problemOf(response));
    expect(body).not.toMatch(/TypeError|undefined|\.ts/);
    expect(internalErrors).toEqual(["TypeError"]);
    expect(clock.pending).toBe(0);
  });
});

describe("bad input is refused with what was expected, and changes nothing", () => {
  const table: [string, string, string, Record<string, string>, number, string, Body?][] = [
    ["an empty key", "PUT", "/v1/kv/", {}, 400, "malformed-key"],
    ["no key at all", "GET", "/v1/kv", {}, 400, "malformed-key"],
    ["an oversized key", "PUT", `/v1/kv/${"k".repeat(1_025)}`, {}, 414, "key-too-long"],
    ["a key that is not UTF-8", "PUT", "/v1/kv/%FF", {}, 400, "malformed-key"],
    ["a query", "GET", "/v1/kv/a?b", {}, 400, "unexpected-query"],
    ["a malformed TTL", "PUT", "/v1/kv/a", { "Cache-Control": "max-age=soon" }, 400, "malformed-ttl"],
    ["a negative TTL", "PUT", "/v1/kv/a", { "Cache-Control": "max-age=-5" }, 400, "malformed-ttl"],
    ["a malformed level", "GET", "/v1/kv/a", { "Halo-Consistency": "fast" }, 400, "malformed-consistency"],
    ["an unknown policy", "GET", "/v1/kv/a", { "Halo-Balance": "random" }, 400, "malformed-balance"],
    ["an unknown policy on a write", "PUT", "/v1/kv/a", { "Halo-Balance": "" }, 400, "malformed-balance"],
    ["an unknown policy of a scan", "GET", "/v1/scan", { "Halo-Balance": "P2C" }, 400, "malformed-balance"],
    ["a malformed level on a write", "PUT", "/v1/kv/a", { "Halo-Consistency": "" }, 400, "malformed-consistency"],
    ["an unknown level of a scan", "GET", "/v1/scan", { "Halo-Consistency": "session" }, 400, "malformed-consistency"],
    ["a malformed If-Match", "PUT", "/v1/kv/a", { "If-Match": "5" }, 400, "malformed-condition"],
    ["a malformed If-None-Match", "GET", "/v1/kv/a", { "If-None-Match": '"5' }, 400, "malformed-condition"],
    [
      "a malformed idempotency key",
      "DELETE",
      "/v1/kv/a",
      { "Idempotency-Key": "a b" },
      400,
      "malformed-idempotency-key",
    ],
    [
      "an oversized idempotency key",
      "PUT",
      "/v1/kv/a",
      { "Idempotency-Key": "k".repeat(256) },
      400,
      "malformed-idempotency-key",
    ],
    ["a malformed content type", "PUT", "/v1/kv/a", { "Content-Type": "text" }, 400, "malformed-content-type"],
    ["a content coding", "PUT", "/v1/kv/a", { "Content-Encoding": "gzip" }, 415, "unsupported-encoding"],
    ["a partial value", "PUT", "/v1/kv/a", { "Content-Range": "bytes 0-1/2" }, 400, "partial-put"],
    ["a value announced too large", "PUT", "/v1/kv/a", { "Content-Length": "16777217" }, 413, "value-too-large", "x"],
    ["a length that is no number", "PUT", "/v1/kv/a", { "Content-Length": "-1" }, 400, "incomplete-body", "x"],
    ["a body shorter than announced", "PUT", "/v1/kv/a", { "Content-Length": "10" }, 400, "incomplete-body", "x"],
    ["an unknown path", "GET", "/v2/kv/a", {}, 404, "unknown-path"],
    ["a wrong method", "POST", "/v1/kv/a", {}, 405, "method-not-allowed", "x"],
    ["a wrong method on the status", "PUT", "/v1/status", {}, 405, "method-not-allowed", "x"],
  ];
  for (const [name, method, path, headers, status, slug, body] of table) {
    it(`${name}: ${status} ${slug}`, async () => {
      const { call, port } = setUp();
      const response = await call(method, path, headers, body ?? (method === "PUT" ? "x" : undefined));
      expect(response.status).toBe(status);
      expect((await problemOf(response)).type).toBe(`/problems/${slug}`);
      expect(port.calls).toEqual([]);
    });
  }

  it("a value without Content-Length is cut off as soon as it exceeds the limit", async () => {
    const { call, port } = setUp();
    port.onWrite = () => ({ status: "ok", outcome: { kind: "staged" }, from: from(0), clockMs: 0 });
    const response = await call("PUT", "/v1/kv/a", {}, endlessBody().stream);
    expect([response.status, (await problemOf(response)).type]).toEqual([413, "/problems/value-too-large"]);
    expect(port.calls.length).toBeLessThanOrEqual(CACHE_VALUE_BYTES_MAX / PART_BYTES_MAX);
    // The parts that had arrived are in the shard, but no entry refers to them.
    expect(new Set(port.calls.map(({ request }) => "mutation" in request && request.mutation.kind))).toEqual(
      new Set(["stage"]),
    );
  });

  it("a part of a large value is sent again if its shard sheds it, after a pause and a limited number of times", async () => {
    const { call, port, clock } = setUp();
    const large = new Uint8Array(VALUE_BYTES_MAX + 1);
    let shed = 2;
    port.onWrite = (_address, { mutation }) => {
      if (mutation.kind !== "stage")
        return { status: "ok", outcome: { kind: "stored", version: 1, created: true }, from: from(0), clockMs: 0 };
      if (shed-- > 0) return { status: "overloaded", retryAfterMs: 1_000 };
      return { status: "ok", outcome: { kind: "staged" }, from: from(0), clockMs: 0 };
    };
    const stored = call("PUT", "/v1/kv/a", {}, large);
    await clock.pass(2_000);
    expect((await stored).status).toBe(201);

    shed = Number.POSITIVE_INFINITY;
    const sent = port.calls.length;
    const given = call("PUT", "/v1/kv/a", {}, large);
    await clock.pass((SHED_RETRIES_MAX + 1) * 1_000);
    expect((await problemOf(await given)).type).toBe("/problems/overloaded");
    const again = port.calls.slice(sent).map(({ request }) => "mutation" in request && request.mutation.kind);
    expect(again).toEqual(Array(2 * (SHED_RETRIES_MAX + 1)).fill("stage"));
    expect(clock.pending).toBe(0);
  });

  it("a part with an unknown outcome leaves the value unchanged, and the reply says so", async () => {
    const { call, port, clock } = setUp();
    port.onWrite = () => ({ status: "unknown", reason: "the leader has changed", term: 2 });
    const pending = call("PUT", "/v1/kv/a", {}, new Uint8Array(VALUE_BYTES_MAX + 1));
    await clock.pass(10_000);
    expect(await problemOf(await pending)).toMatchObject({
      type: "/problems/unavailable",
      detail: expect.stringContaining("nothing was changed"),
    });
  });

  it("a large value in one piece waits for capacity in its shard, and a small one gets Retry-After", async () => {
    const { call, port, clock } = setUp();
    let isFull = true;
    port.onWrite = () => (isFull ? { status: "overloaded", retryAfterMs: 1_000 } : stored(from(0)));
    expect((await call("PUT", "/v1/kv/a", {}, new Uint8Array(LARGE_BYTES_MIN - 1))).status).toBe(503);
    const waiting = call("PUT", "/v1/kv/a", {}, new Uint8Array(LARGE_BYTES_MIN));
    await clock.pass(100);
    isFull = false;
    await clock.pass(1_000);
    expect((await waiting).status).toBe(201);
  });

  it("a truncated body stores nothing", async () => {
    const { call, port } = setUp();
    const broken = new ReadableStream<Uint8Array>({
      start(controller) {
        controller.enqueue(text.encode("half of"));
      },
      pull(controller) {
        controller.error(new Error("reset"));
      },
    });
    const response = await call("PUT", "/v1/kv/a", {}, broken);
    expect([response.status, (await problemOf(response)).type]).toEqual([400, "/problems/incomplete-body"]);
    expect(port.calls).toEqual([]);
  });

  it("says which methods a key has", async () => {
    const { call } = setUp();
    expect((await call("PATCH", "/v1/kv/a", {}, "x")).headers.get("Allow")).toBe("GET, HEAD, PUT, DELETE");
  });
});

describe("Priority", () => {
  it("is passed on with a read and with a write", async () => {
    const priority = { Priority: "u=6, i" };
    const plain = setUp();
    plain.port.onRead = () => readOk(from(0), { entry: entry() });
    plain.port.onWrite = () => stored(from(0));
    await plain.call("GET", "/v1/kv/a", priority);
    await plain.call("PUT", "/v1/kv/a", priority, "x");
    expect(plain.port.calls.map(({ request }) => request)).toMatchObject([{ urgency: 6 }, { urgency: 6 }]);
    const limited = setUp({ HALO_REPLICA_REQUESTS_PER_SECOND: "900" });
    limited.port.onRead = () => readOk(from(0), { entry: entry() });
    await limited.call("GET", "/v1/kv/a", priority);
    await limited.call("GET", "/v1/kv/a", { Priority: "u=3" });
    expect(limited.port.calls.map(({ request }) => request)).toMatchObject([
      { urgency: 6 },
      expect.not.objectContaining({ urgency: expect.anything() }),
    ]);
  });

  it("is answered 503 with Retry-After when the shard sheds", async () => {
    const { call, port } = setUp();
    port.onWrite = () => ({ status: "overloaded", retryAfterMs: 500, shedFrom: 5 });
    const response = await call("PUT", "/v1/kv/a", { Priority: "u=7" }, "x");
    expect([response.status, response.headers.get("Retry-After")]).toEqual([503, "1"]);
    expect((await problemOf(response)).type).toMatch(/overloaded$/);
  });
});

describe("GET /v1/status", () => {
  it("asks every replica, and gives a reason for each one that does not answer", async () => {
    const { call, port, clock } = setUp();
    const leader = { name: "halo:test:s0:r0:g1", replica: 0, role: "leader" } as ReplicaStatus;
    port.onStatus = ({ replica }) =>
      replica === 0 ? leader : replica === 1 ? Object.assign(new Error("secret path"), { remote: true }) : "silence";
    const pending = call("GET", "/v1/status");
    await settle();
    await clock.pass(1_000);
    const response = await pending;
    expect(response.status).toBe(200);
    expect(await response.json()).toEqual({
      cluster: "test",
      epoch: 0,
      health: null,
      shards: [
        {
          shard: 0,
          replicas: [
            leader,
            { name: "halo:test:s0:r1:g1", replica: 1, region: "enam", error: "failed" },
            { name: "halo:test:s0:r2:g1", replica: 2, region: "apac", error: "no answer within 1000 ms" },
          ],
        },
      ],
    });
    expect(clock.pending).toBe(0);
  });

  it("shows the health of the replicas as the Directory knows it, and does not wait for a frozen Directory", async () => {
    const health: HealthView = {
      healthCheck: {
        atMs: 5,
        epoch: 0,
        nextShard: 0,
        unreachable: [],
        underReplicated: [],
        diverged: [],
        faulty: [],
        cannotCommit: [],
        activity: [],
      },
    };
    const known = setUp({}, { readHealth: () => Promise.resolve(health) });
    known.port.onStatus = () => new Error("gone");
    expect(await (await known.call("GET", "/v1/status")).json()).toMatchObject({ health });
    const frozen = setUp({}, { readHealth: () => new Promise(() => {}) });
    frozen.port.onStatus = () => new Error("gone");
    const pending = frozen.call("GET", "/v1/status");
    await settle();
    await frozen.clock.pass(STATUS_DEADLINE_MS);
    expect(await (await pending).json()).toMatchObject({ health: null });
  });
});

describe("the previous value", () => {
  it.each(["", "next", "Previous"])("is not requested by Halo-Return: %j, which is refused", async (value) => {
    const { call, port } = setUp();
    port.onWrite = () => stored(from(0));
    const response = await call("PUT", "/v1/kv/a", { "Halo-Return": value }, "x");
    expect(response.status).toBe(400);
    expect((await problemOf(response)).detail).toBe('Halo-Return: expected "previous"');
    expect(port.calls).toEqual([]);
  });

  it("is requested from the shard only with Halo-Return", async () => {
    const { call, port } = setUp();
    const requested: boolean[] = [];
    port.onWrite = (_, { mutation }) => {
      requested.push("returnPrevious" in mutation && mutation.returnPrevious === true);
      return stored(from(0));
    };
    await call("PUT", "/v1/kv/a", {}, "x");
    await call("PUT", "/v1/kv/a", { "Halo-Return": "previous" }, "x");
    expect(requested).toEqual([false, true]);
  });

  it("is part of an operation's result if the shard has returned it", () => {
    const previous = { version: 4, value: text.encode("old"), contentType: "text/plain" };
    const returned = { status: 200, previous: { ...previous, value: { text: "old" } } };
    const [deleted, replaced] = [
      { kind: "deleted", existed: true },
      { kind: "stored", version: 5, created: false },
    ] as const;
    expect(resultOfSuccess({ ...deleted, previous })).toEqual({ ...returned, existed: true });
    expect(resultOfSuccess({ ...replaced, previous })).toEqual({ ...returned, version: 5, created: false });
    expect(resultOfSuccess(deleted)).toEqual({ status: 204, existed: true });
    expect(resultOfSuccess(replaced)).toEqual({ status: 204, version: 5, created: false });
  });
});

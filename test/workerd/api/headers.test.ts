// What the headers of a value mean from end to end: through the Worker, on real objects.

import { afterEach, describe, expect, test } from "vitest";
import { ignore, jsonOf } from "../../support/http-api.ts";
import { resetCluster } from "../replica/cluster.ts";
import { batch, call, read } from "./edge.ts";

afterEach(resetCluster);

async function put(key: string, headers: Record<string, string>, body = "v"): Promise<number> {
  const reply = await call("PUT", `/v1/kv/${key}`, { body, headers });
  await ignore(reply);
  return reply.status;
}

async function head(key: string, headers: Record<string, string> = {}): Promise<Headers> {
  return (await call("HEAD", `/v1/kv/${key}`, { headers })).headers;
}

describe("a cache tag", () => {
  test("matches in any case if it came in Cache-Tag, and exactly if a batch or a transaction has set it", async () => {
    const set = (key: string) => ({ op: "set", key, value: { text: "v" }, tags: ["", "sHOP"] });
    const write = async () => {
      expect(await put("header", { "Cache-Tag": "Shop,,b" })).toBeLessThan(300);
      expect(await batch([{ ...set("batched"), idempotencyKey: crypto.randomUUID() }])).toMatchObject([
        { version: expect.any(Number) },
      ]);
      await jsonOf(
        await call("POST", "/v1/transactions", { body: `{"then": [${JSON.stringify(set("transacted"))}]}` }),
      );
    };
    for (const [tag, kept] of [
      ["shop", "v"],
      ["SHOP", "v"],
      ["sHOP", 404],
    ] as const) {
      await write();
      expect((await head("header")).get("Halo-Tags")).toBe("shop, b");
      await jsonOf(await call("POST", "/v1/purge", { json: { tags: ["", tag] } }));
      expect([await read("header"), await read("batched"), await read("transacted")]).toEqual([404, kept, kept]);
    }
  });

  test("that is empty names nothing to purge", async () => {
    const reply = await call("POST", "/v1/purge", { json: { tags: [""] } });
    expect(await jsonOf(reply, 400)).toMatchObject({ type: "/problems/malformed-body" });
  });
});

describe("metadata", () => {
  const field = '%"Zo%c3%ab%0a%f0%9f%99%82"';
  const metadata = "Zoë\n🙂";

  test("is any text: encoded where a header carries it, itself where JSON does", async () => {
    expect(await put("a", { "Halo-Metadata": field })).toBe(201);
    expect(
      await batch([{ op: "set", key: "b", idempotencyKey: "once", value: { text: "v" }, metadata }]),
    ).toMatchObject([{ status: 201 }]);
    for (const key of ["a", "b"]) {
      expect((await head(key)).get("Halo-Metadata")).toBe(field);
      const filled = await call("GET", `/v1/kv/${key}`, { headers: { "Halo-Fill": "lease" } });
      expect([await filled.text(), filled.headers.get("Halo-Metadata")]).toEqual(["v", field]);
      expect(await batch([{ op: "get", key }])).toMatchObject([{ metadata }]);
      expect(await jsonOf(await call("GET", `/admin/v1/keys/${key}`))).toMatchObject({ entry: { metadata } });
    }
    const { items } = await jsonOf<{ items: unknown[] }>(await call("GET", "/v1/scan"));
    expect(items).toMatchObject([{ metadata }, { metadata }]);
  });

  test("in raw bytes is refused with the form that is expected", async () => {
    const reply = await call("PUT", "/v1/kv/a", { body: "v", headers: { "Halo-Metadata": "Zoë" } });
    expect(await jsonOf(reply, 400)).toMatchObject({
      type: "/problems/malformed-metadata",
      detail: expect.stringContaining("RFC 9651"),
    });
  });
});

describe("conditions by date", () => {
  const PAST = "Sunday, 06-Nov-94 08:49:37 GMT";
  const FUTURE = "Sun Nov  6 08:49:37 2044";

  test("guard every change of a key, and let it be made where there is no value", async () => {
    const guarded = { "If-Unmodified-Since": PAST };
    expect(await put("k", guarded, "1")).toBe(201);
    const changes = [
      ["PUT", "/v1/kv/k"],
      ["POST", "/v1/touch/k"],
      ["POST", "/v1/counters/k"],
      ["POST", "/v1/append/k"],
      ["DELETE", "/v1/kv/k"],
    ] as const;
    for (const [method, path] of changes) {
      const refused = await call(method, path, { headers: guarded });
      expect([path, (await jsonOf(refused, 412)).type]).toEqual([path, "/problems/precondition-failed"]);
      expect(await read("k")).toBe("1");
    }
    for (const headers of [{ "If-Unmodified-Since": FUTURE }, { "If-Match": "*", ...guarded }]) {
      expect(await put("k", headers, "2")).toBe(204);
    }
    const lastModified = (await head("k")).get("Last-Modified") ?? "";
    expect(await put("k", { "If-Unmodified-Since": lastModified }, "3")).toBe(204);
    expect(await put("k", { "If-Unmodified-Since": "yesterday" }, "4")).toBe(400);
    expect(await read("k")).toBe("3");
  });

  test("decide what a read answers, behind conditions on versions", async () => {
    expect(await put("k", {}, "value")).toBe(201);
    const found = await head("k");
    const [tag, date] = [found.get("ETag") ?? "", found.get("Last-Modified") ?? ""];
    const status = async (headers: Record<string, string>, method = "GET") => {
      const reply = await call(method, "/v1/kv/k", { headers });
      await ignore(reply);
      return reply.status;
    };
    expect(await status({ "If-Modified-Since": date })).toBe(304);
    expect(await status({ "If-Modified-Since": date }, "HEAD")).toBe(304);
    expect(await status({ "If-Modified-Since": date, "Halo-Fill": "lease" })).toBe(304);
    expect(await status({ "If-Modified-Since": PAST })).toBe(200);
    expect(await status({ "If-Modified-Since": date, "If-None-Match": '"0"' })).toBe(200);
    expect(await status({ "If-Modified-Since": "yesterday" })).toBe(200);
    expect(await status({ "If-Unmodified-Since": PAST })).toBe(412);
    expect(await status({ "If-Unmodified-Since": PAST, "If-Match": tag })).toBe(200);
    expect(await status({ "If-Unmodified-Since": "yesterday" })).toBe(200);
    for (const [ifRange, expected] of [
      [tag, 206],
      [date, 206],
      [PAST, 200],
      [FUTURE, 200],
    ] as const) {
      expect([ifRange, await status({ Range: "bytes=0-1", "If-Range": ifRange })]).toEqual([ifRange, expected]);
    }
  });
});

describe("a lifetime", () => {
  test.each(["Sun, 06 Nov 2044 08:49:37 GMT", "Sunday, 06-Nov-44 08:49:37 GMT", "Sun Nov  6 08:49:37 2044"])(
    "ends at %s in any of the three forms of a date, although fetch has added max-age=0",
    async (date) => {
      expect(await put("k", { Expires: date, "Cache-Control": "max-age=0" })).toBe(201);
      expect(await jsonOf(await call("GET", "/admin/v1/keys/k"))).toMatchObject({
        entry: { expiresAt: Date.UTC(2044, 10, 6, 8, 49, 37) },
      });
    },
  );
});

// Replicas in real Durable Objects: the limits of a row, eviction and abort.

import { abortAllDurableObjects, evictAllDurableObjects, runInDurableObject, SELF } from "cloudflare:test";
import { afterEach, describe, expect, test } from "vitest";
import { call, read } from "../api/edge.ts";
import { leaderOf, put, resetCluster, shardOf, stubOf } from "./cluster.ts";

afterEach(resetCluster);

describe("a write", () => {
  test("keeps bytes, content type and size as they were sent", async () => {
    const bytes = Uint8Array.from({ length: 256 }, (_, byte) => byte);
    await put("binary", bytes, { "Content-Type": "image/png" });
    const response = await call("GET", "/v1/kv/binary");
    expect(new Uint8Array(await response.arrayBuffer())).toEqual(bytes);
    expect(response.headers.get("Content-Type")).toBe("image/png");
    const head = await call("HEAD", "/v1/kv/binary");
    expect(head.headers.get("Content-Length")).toBe("256");
    expect(await head.text()).toBe("");
  });

  test("of the largest value that goes whole fits a log row, and one byte more goes in parts", async () => {
    const largest = new Uint8Array(1024 * 1024).fill(7);
    expect((await put("large", largest)).status).toBe(201);
    expect((await (await call("GET", "/v1/kv/large")).arrayBuffer()).byteLength).toBe(largest.byteLength);
    expect((await put("larger", new Uint8Array(1024 * 1024 + 1))).status).toBe(201);
    expect((await (await call("GET", "/v1/kv/larger")).arrayBuffer()).byteLength).toBe(largest.byteLength + 1);
  });
});

describe("a restarted group", () => {
  test("still has every acknowledged write when all objects lose their memory", async () => {
    for (let i = 0; i < 20; i++) await put(`{evicted}/${i}`, `value ${i}`);
    await evictAllDurableObjects();
    for (let i = 0; i < 20; i++) expect(await read(`{evicted}/${i}`)).toBe(`value ${i}`);
  });

  test("starts empty after a reset that finds the Directory asleep", async () => {
    await put("erased", "before");
    await abortAllDurableObjects();
    for (const { name } of shardOf("erased").replicas) await stubOf(name).storedTopology(name);
    await resetCluster();
    expect((await put("erased", "after")).status).toBe(201);
  });

  test("starts a new term and accepts writes when all objects are reset at once", async () => {
    await put("reset", "before");
    const before = await leaderOf(shardOf("reset"));
    await abortAllDurableObjects();
    expect(await read("reset")).toBe("before");
    expect((await put("reset", "after")).status).toBe(204);
    expect(await read("reset")).toBe("after");
    expect((await leaderOf(shardOf("reset"))).term).toBeGreaterThan(before.term);
  });

  test("names the logged error when a bug restarts its leader", async () => {
    await put("buggy", "before");
    const { name } = await leaderOf(shardOf("buggy"));
    await runInDurableObject(stubOf(name), (_, { storage: { sql } }) => {
      const exec = sql.exec.bind(sql);
      sql.exec = (query, ...bindings) => {
        if (query.startsWith("INSERT")) throw new TypeError("s3cret");
        return exec(query, ...bindings);
      };
    });
    // Without an idempotency key, nothing retries the write.
    const headers = { Authorization: "Bearer token-of-the-tests" };
    const failed = await SELF.fetch("https://halo.test/v1/kv/buggy", { method: "PUT", headers, body: "after" });
    expect([failed.status, await failed.text()]).toEqual([503, expect.stringMatching(/\(error id \w{8}\)/)]);
  });
});

// Access on real objects, in the real runtime: hashes and signatures.

import { reset, SELF } from "cloudflare:test";
import { SignJWT } from "jose";
import { afterAll, describe, expect, test } from "vitest";
import { signUrl } from "../../../client/signing.ts";
import { ignore, jsonOf, type Result } from "../../support/http-api.ts";
import { call, retryingFetch } from "./edge.ts";

afterAll(async () => {
  await reset();
});

const SIGNING_KEY = "signing-key-of-the-tests-0123456789";
const of = (id: string) => ({ Authorization: `Bearer halo_${id}_${"s".repeat(32)}` });
const json = { "Content-Type": "application/json" };

async function statusOf(reply: Promise<Response>): Promise<number> {
  const response = await reply;
  await ignore(response);
  return response.status;
}

describe("a scoped token", () => {
  test("works on its keys, through every kind of operation, and on no others", async () => {
    const headers = of("limited");
    for (const [key, isAllowed] of [
      ["mine/1", true],
      ["yours/1", false],
    ] as const) {
      const expected = (status: number) => (isAllowed ? status : 403);
      expect(await statusOf(call("PUT", `/v1/kv/${key}`, { headers, body: "value" }))).toBe(expected(201));
      expect(await statusOf(call("GET", `/v1/kv/${key}`, { headers }))).toBe(expected(200));
      expect(await statusOf(call("POST", `/v1/touch/${key}`, { headers }))).toBe(expected(204));
      expect(
        await statusOf(call("POST", `/v1/counters/${key}-n`, { headers: { ...headers, ...json }, json: {} })),
      ).toBe(expected(200));
      expect(await statusOf(call("POST", `/v1/locks/${key}`, { headers, json: { ttlMs: 1_000 } }))).toBe(expected(201));
      expect(await statusOf(call("GET", `/v1/scan?prefix=${key}`, { headers }))).toBe(expected(200));
      expect(await statusOf(call("POST", "/v1/purge", { headers, json: { keys: [key] } }))).toBe(expected(200));
    }
    const operations = ["mine/2", "yours/2"].map((key) => ({
      op: "set",
      key,
      idempotencyKey: "once",
      value: { text: "v" },
    }));
    const batch = await jsonOf<{ results: Result[] }>(
      await call("POST", "/v1/batch", { headers, json: { operations } }),
    );
    expect(batch.results.map(({ status }) => status)).toEqual([201, 403]);
    expect(await statusOf(call("GET", "/v1/kv/yours/2"))).toBe(404);
  });
});

test("an administrator's token reaches the admin API and no value, and a token for values the reverse", async () => {
  expect(await statusOf(call("GET", "/admin/v1/topology", { headers: of("admin") }))).toBe(200);
  expect(await statusOf(call("GET", "/admin/v1/topology", { headers: of("limited") }))).toBe(403);
  expect(await statusOf(call("GET", "/v1/kv/k", { headers: of("admin") }))).toBe(403);
});

test("a signed token is checked in workerd, and one of another key is not let in", async () => {
  const signedWith = (key: string) =>
    new SignJWT({ scope: "read write", prefix: ["jwt/"] })
      .setProtectedHeader({ alg: "HS256" })
      .setExpirationTime("5m")
      .sign(new TextEncoder().encode(key));
  const headers = { Authorization: `Bearer ${await signedWith(SIGNING_KEY)}` };
  expect(await statusOf(call("PUT", "/v1/kv/jwt/1", { headers, body: "v" }))).toBe(201);
  expect(await statusOf(call("GET", "/v1/kv/jwt/1", { headers }))).toBe(200);
  expect(await statusOf(call("GET", "/v1/kv/other", { headers }))).toBe(403);
  const foreign = { Authorization: `Bearer ${await signedWith(`${SIGNING_KEY}x`)}` };
  expect(await statusOf(call("GET", "/v1/kv/jwt/1", { headers: foreign }))).toBe(401);
});

test("a signed URL writes and reads a key of a namespace, large values too, without a token", async () => {
  const sign = (method: "GET" | "PUT") =>
    signUrl({
      origin: "https://halo.test",
      method,
      key: "files/ä ?.bin",
      namespace: "uploads",
      expiresAt: new Date(Date.now() + 600_000),
      signingKey: SIGNING_KEY,
    });
  const body = new Uint8Array(2_500_000).fill(7);
  expect(await statusOf(retryingFetch(await sign("PUT"), { method: "PUT", body }))).toBe(201);
  const reply = await retryingFetch(await sign("GET"), {});
  expect([reply.status, (await reply.arrayBuffer()).byteLength]).toEqual([200, body.length]);
  expect(reply.headers.get("Content-Security-Policy")).toContain("sandbox");
  expect(await statusOf(SELF.fetch(await sign("PUT")))).toBe(401);
});

test("a page of a named origin sees values, whose headers come from a replica", async () => {
  expect(await statusOf(call("PUT", "/v1/kv/cors", { body: "v" }))).toBe(201);
  const reply = await call("GET", "/v1/kv/cors", { headers: { Origin: "https://app.example.com" } });
  expect([reply.status, await reply.text()]).toEqual([200, "v"]);
  expect(reply.headers.get("Access-Control-Allow-Origin")).toBe("https://app.example.com");
  expect(reply.headers.get("ETag")).not.toBeNull();
});

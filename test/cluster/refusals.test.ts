// Refusals of large bodies, over real connections to the deployed Worker in workerd: the client hears the reason, whatever it has
// sent by then.

import http from "node:http";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { TemporaryCluster } from "../support/temporary-cluster.ts";
import { startCluster } from "./support/cluster.ts";

/** Longer than the largest value, and than what connections hold on the way. */
const BODY = Buffer.alloc(20_000_000, "x");
const TIMES = 4;

/** Request, headers, status. */
const REFUSED = [
  ["PUT", "/v1/kv/k", {}, 413],
  ["PUT", "/v1/kv/k", { Authorization: "Bearer wrong" }, 401],
  ["PUT", "/v1/kv/k", { "Content-Encoding": "gzip" }, 415],
  ["PUT", "/v1/kv/k", { "Halo-Consistency": "fast" }, 400],
  ["POST", "/v1/batch", {}, 413],
  ["POST", "/admin/v1/import", {}, 422],
  ["POST", "/v1/nothing", {}, 404],
] as const;

let cluster: TemporaryCluster;

beforeAll(async () => {
  cluster = await startCluster({ replicas: 1 });
});

afterAll(async () => {
  await cluster.stop();
});

function sentByNode(method: string, url: string, headers: Record<string, string>): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    const request = http.request(
      url,
      { method, headers: { ...headers, "Content-Length": BODY.byteLength } },
      (reply) => {
        reply.resume().on("end", () => resolve(reply.statusCode));
      },
    );
    request.on("error", reject).end(BODY);
  });
}

async function sentByFetch(
  method: string,
  url: string,
  headers: Record<string, string>,
  body: Buffer | ReadableStream,
) {
  const reply = await fetch(url, { method, headers, body, duplex: "half" } as RequestInit);
  await reply.arrayBuffer();
  return reply.status;
}

test.each(REFUSED)("%s %s with %o is heard as %i by fetch and by node:http", async (method, at, more, status) => {
  const headers = { Authorization: `Bearer ${cluster.token}`, ...more };
  const url = `${cluster.url}${at}`;
  for (let time = 0; time < TIMES; time++) {
    expect(await sentByFetch(method, url, headers, BODY)).toBe(status);
    expect(await sentByNode(method, url, headers)).toBe(status);
  }
  // Its length is not announced.
  expect(await sentByFetch(method, url, headers, new Blob([BODY]).stream())).toBe(status);
});

test("a client that waits for leave to send its body, as curl does, is refused without it", async () => {
  const { promise, resolve, reject } = Promise.withResolvers<number | undefined>();
  const headers = {
    Authorization: `Bearer ${cluster.token}`,
    Expect: "100-continue",
    "Content-Length": BODY.byteLength,
  };
  const request = http.request(`${cluster.url}/v1/kv/k`, { method: "PUT", headers });
  request.on("continue", () => reject(new Error("it was told to go on")));
  request.on("response", (reply) => resolve(reply.resume().statusCode)).on("error", reject);
  request.flushHeaders();
  expect(await promise).toBe(413);
  request.destroy();
});

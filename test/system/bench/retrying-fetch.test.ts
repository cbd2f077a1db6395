import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, test } from "vitest";
import { retryingFetch } from "../../../bench/harness/retrying-fetch.ts";

const SHED = { status: 503, type: "/problems/overloaded" };

/** Calls a server that gives these replies in turn. Returns the final status and the number of requests. */
async function askedOf(replies: readonly { status: number; type?: string }[]) {
  let requests = 0;
  const server = createServer((_, response) => {
    const { status, type } = replies[requests++] ?? { status: 500 };
    response.writeHead(status, { "Retry-After": "0" }).end(JSON.stringify({ type }));
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  try {
    const { port } = server.address() as AddressInfo;
    const { status } = await retryingFetch(`http://127.0.0.1:${port}/`, { method: "PUT", body: "v" });
    return { status, requests };
  } finally {
    server.closeAllConnections();
    server.close();
  }
}

test("retryingFetch repeats a request that was shed", async () => {
  expect(await askedOf([SHED, SHED, { status: 201 }])).toEqual({ status: 201, requests: 3 });
});

test("retryingFetch returns every other reply", async () => {
  expect(await askedOf([{ status: 503, type: "/problems/unknown-outcome" }])).toEqual({ status: 503, requests: 1 });
});

test("retryingFetch stops after ten attempts", async () => {
  expect(await askedOf(Array(20).fill(SHED))).toEqual({ status: 503, requests: 10 });
});

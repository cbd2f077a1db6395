// How local clusters choose their ports.

import { once } from "node:events";
import { createServer } from "node:net";
import { expect, test } from "vitest";
import { freePort, freePortFrom, isFree, LOOPBACK } from "../../../tools/local/ports.ts";

/** Linux uses ports from here on for outgoing connections. Other systems start higher. */
const OUTGOING_FIRST = 32_768;

test("freePort avoids the range for outgoing connections, and rarely repeats a port", async () => {
  const ports = await Promise.all(Array.from({ length: 20 }, freePort));
  expect(Math.max(...ports)).toBeLessThan(OUTGOING_FIRST);
  expect(Math.min(...ports)).toBeGreaterThan(1_024);
  expect(new Set(ports).size).toBeGreaterThan(10);
});

test("a port that is in use is not free, and freePortFrom skips it", async () => {
  const port = await freePort();
  const server = createServer().listen(port, LOOPBACK);
  await once(server, "listening");
  try {
    expect(await isFree(port)).toBe(false);
    expect(await freePortFrom(port)).toBeGreaterThan(port);
  } finally {
    server.close();
  }
});

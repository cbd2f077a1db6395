// The event `contention`: which waits of locks and transactions are logged, and how often.

import { afterAll, beforeAll, beforeEach, expect, test, vi } from "vitest";
import type { Halo, LockOptions, TransactionOptions } from "../../../client/index.ts";
import { later } from "../../support/fake-time.ts";
import { clientOf } from "./connect.ts";
import { TestEdge } from "./test-edge.ts";

let lines: unknown[];
let halo: Halo;

// The tests share one clock, because the time of the last line belongs to the isolate.
beforeAll(() => {
  vi.useFakeTimers();
});
afterAll(() => {
  vi.useRealTimers();
});
beforeEach(() => {
  vi.advanceTimersByTime(86_400_000);
  halo = clientOf(new TestEdge());
  lines = [];
  const warn = vi.spyOn(console, "warn").mockImplementation((line) => void lines.push(JSON.parse(line)));
  return () => warn.mockRestore();
});

function line(operation: string, succeeded: boolean, namespace = "") {
  return { event: "contention", namespace, operation, ms: expect.toSatisfy((ms) => ms > 1_000), succeeded };
}

async function finish(call: Promise<unknown>): Promise<void> {
  const ended = call.catch(() => undefined);
  await vi.advanceTimersByTimeAsync(10_000);
  await ended;
}

async function waitForLock(client: Halo, heldMs: number, options: LockOptions): Promise<void> {
  await client.lock("secret").acquire({ ttlMs: heldMs });
  await finish(client.lock("secret").acquire(options));
}

/** Runs a transaction whose runs take these times. All but the last one conflict. */
function transact(runsMs: readonly number[], options: TransactionOptions = {}): Promise<void> {
  const left = [...runsMs];
  const call = halo.transaction(
    async (tx) => {
      await tx.get("secret");
      await later(left.shift() ?? 0, undefined);
      if (left.length > 0) await halo.increment("secret");
      tx.set("secret", 0);
    },
    { deadlineMs: 60_000, ...options },
  );
  return finish(call);
}

test.for([
  ["gets it after 2 s", 2_000, 5_000, [line("lock", true)]],
  ["gives up after 2 s", 9_000, 2_000, [line("lock", false)]],
  ["gets it after 0.5 s", 500, 5_000, []],
  ["gives up after 1 s", 9_000, 1_000, []],
] as const)(
  "a caller that waits for a lock and %s is logged only above a second",
  async ([, heldMs, waitMs, logged]) => {
    await waitForLock(halo, heldMs, { waitMs });
    expect(lines).toEqual(logged);
  },
);

test("a wait for a lock that its caller aborts is logged", async () => {
  const controller = new AbortController();
  setTimeout(() => controller.abort(), 1_001);
  await waitForLock(halo, 9_000, { waitMs: 5_000, signal: controller.signal });
  expect(lines).toEqual([line("lock", false)]);
});

test("slow requests and slow work under a lock are no wait for others", async () => {
  const edge = new TestEdge();
  const slow = clientOf(edge, { fetch: async (url, init) => await later(1_500, await edge.fetch(url, init)) });
  await clientOf(edge).lock("held").acquire({ ttlMs: 60_000 });
  await finish(slow.lock("held").acquire({ waitMs: 0 }));
  await finish(slow.lock("free").run(() => later(2_000, undefined), { waitMs: 5_000 }));
  expect(lines).toEqual([]);
});

test.for([
  ["is logged if it commits after long conflicts", [600, 600, 0], 3, [line("transaction", true)]],
  ["is logged if it gives up after long conflicts", [600, 600, 0, 0], 3, [line("transaction", false)]],
  ["is not logged for its own slow work", [2_000], 3, []],
  ["is not logged for slow work after a short conflict", [10, 2_000], 3, []],
  ["is not logged if its only run conflicts", [2_000, 0], 1, []],
] as const)("a transaction %s", async ([, runsMs, runsMax, logged]) => {
  await transact(runsMs, { runsMax });
  expect(lines).toEqual(logged);
});

test("an isolate logs one line a minute for all clients, namespaces and operations", async () => {
  const waitIn = (namespace: string) => waitForLock(clientOf(new TestEdge(), { namespace }), 2_000, { waitMs: 5_000 });
  await waitIn("a");
  await waitIn("b");
  await transact([600, 600, 0]);
  await vi.advanceTimersByTimeAsync(35_000);
  await waitIn("c");
  expect(lines).toEqual([line("lock", true, "a"), line("lock", true, "c")]);
});

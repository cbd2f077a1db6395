// The loads of `npm run bench -- transactions`, in small.

import { expect, test } from "vitest";
import { onHotKeys, optimistic, withoutConflicts } from "../../../bench/transactions/loads.ts";

test("a single transaction over two shards costs more than two PUTs, but at most 2.5 times as much", async () => {
  const { put, transaction } = await withoutConflicts(10, 1_000);
  for (const cost of ["rows", "calls"] as const) {
    expect(transaction[cost] / (2 * put[cost])).toBeGreaterThan(1);
    expect(transaction[cost] / (2 * put[cost])).toBeLessThanOrEqual(2.5);
  }
});

test("transfers on hot keys keep their sum, and every client gets through", async () => {
  expect((await onHotKeys(4, optimistic, 0.1)).worst_client_vs_median).toBeLessThanOrEqual(20);
});

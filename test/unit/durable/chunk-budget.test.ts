// The rows in flight limit a source's moves, but only their bytes count as memory.

import { expect, test, vi } from "vitest";
import { CHUNK_ITEMS_MAX, DEFAULT_MOVE_LIMITS } from "../../../durable/shard/host/move-limits.ts";
import { CHUNKS_AT_ONCE, ChunkBudget } from "../../../durable/shard/moves/chunk-budget.ts";

test("full chunks of small rows use up the budget, and hold only their bytes", async () => {
  const budget = new ChunkBudget(DEFAULT_MOVE_LIMITS);
  const reservations = await Promise.all(Array.from({ length: CHUNKS_AT_ONCE }, () => budget.reserve()));
  const onAdmitted = vi.fn();
  const next = budget.reserve();
  void next.then(onAdmitted);
  for (const reservation of reservations) reservation.lowerTo(50_000, CHUNK_ITEMS_MAX);
  await Promise.resolve();
  expect(onAdmitted).not.toHaveBeenCalled();
  expect(budget.heldBytes).toBe(CHUNKS_AT_ONCE * 50_000);
  for (const reservation of reservations) reservation.release();
  (await next).release();
  expect(budget.heldBytes).toBe(0);
});

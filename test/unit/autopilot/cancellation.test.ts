import { expect, test } from "vitest";
import { cancellationAfter, mustWait, shouldRebalance, WAIT_MS_MAX } from "../../../routing/autopilot/cancellation.ts";
import { buildTopology } from "../../../routing/topology/topology.ts";

const EVEN = buildTopology({ cluster: "test", replicas: 1, regions: ["weur"], shards: 2 });
const UNEVEN = { ...EVEN, slots: EVEN.slots.map((_, slot) => Number(slot === 0)) };
const moveIn = (epoch: number) => ({ slot: 0, from: 1, to: 0, epoch });
const SHRINK = cancellationAfter(undefined, EVEN, moveIn(1), "no_progress", 0);

test("race: the wait grows with each cancelled resize, but not with each report", () => {
  const after = (epoch: number, now: number) => cancellationAfter(SHRINK, EVEN, moveIn(epoch), "no_progress", now);
  expect(after(1, 1)).toBe(SHRINK);
  expect(after(2, 1).waitMs).toBe(4 * SHRINK.waitMs);
  expect(after(2, 24 * WAIT_MS_MAX).waitMs).toBe(SHRINK.waitMs);
});

test("a cancelled shrink delays the next one, but neither growth nor edited settings", () => {
  const memory = { cancellation: SHRINK, editedAt: 0 };
  expect(mustWait(memory, false, 2)).toBe(true);
  expect(mustWait(memory, false, SHRINK.waitMs)).toBe(false);
  expect(mustWait(memory, true, 2)).toBe(false);
  expect(mustWait({ ...memory, editedAt: 1 }, false, 2)).toBe(false);
});

test("uneven slots are rebalanced after the wait, unless a target had no room", () => {
  const memory = { cancellation: SHRINK, editedAt: 0 };
  expect([0, WAIT_MS_MAX].map((now) => shouldRebalance(memory, UNEVEN, now))).toEqual([false, true]);
  expect(shouldRebalance(memory, EVEN, WAIT_MS_MAX)).toBe(false);
  expect(shouldRebalance({ ...memory, cancellation: { ...SHRINK, cause: "no_room" } }, UNEVEN, WAIT_MS_MAX)).toBe(
    false,
  );
});

// The isolate's memory budget: its sum, the shares of callers, and reservations that their requests abandon.

import fc from "fast-check";
import { expect, test, vi } from "vitest";
import {
  MemoryBudget,
  type MemoryReservation,
  SHARE_BYTES_MAX,
  WAITING_OF_CALLER_MAX,
} from "../../../../common/memory-budget.ts";
import { REQUESTS_BYTES_MAX } from "../../../../common/memory-limits.ts";
import { CHUNK_BYTES, HEARTBEAT_MS, RESERVATION_MS, RequestMemory } from "../../../../worker/memory/request-memory.ts";
import { receiveBody } from "../../../../worker/memory/streams.ts";
import { ManualClock } from "../../../support/manual-clock.ts";

const MIB = 1024 * 1024;
const reservationOf = (caller: string): MemoryReservation => ({ caller, durationMs: RESERVATION_MS });

function world() {
  const timers = new ManualClock();
  return { timers, budget: new MemoryBudget(() => timers.nowMs) };
}

test("whatever callers reserve and release, the sum is exact and stays below the budget", () => {
  const step = fc.tuple(fc.nat(11), fc.oneof(fc.constant(0), fc.nat(REQUESTS_BYTES_MAX), fc.nat(MIB)), fc.boolean());
  fc.assert(
    fc.property(fc.array(step, { maxLength: 100 }), (steps) => {
      const { budget } = world();
      const reservations = Array.from({ length: 12 }, (_, at) => ({
        reservation: reservationOf(`${at % 4}`),
        bytes: 0,
      }));
      for (const [at, bytes, hasPriority] of steps) {
        const held = reservations[at];
        if (held !== undefined && budget.tryResize(held.reservation, bytes, hasPriority)) held.bytes = bytes;
        expect(budget.bytes).toBe(reservations.reduce((sum, each) => sum + each.bytes, 0));
        expect(budget.bytes).toBeLessThan(REQUESTS_BYTES_MAX);
      }
    }),
  );
});

test("callers that take all they can leave memory for the next one", () => {
  const { budget } = world();
  const taken = ["a", "b", "c"].map((caller) => {
    let mib = 0;
    while (budget.tryResize(reservationOf(caller), MIB)) mib++;
    return mib;
  });
  expect(taken).toEqual([SHARE_BYTES_MAX / MIB, 8, 2]);
  expect(budget.tryResize(reservationOf("d"), MIB)).toBe(true);
});

test("only callers that hold at least as much as a refused one are asked to give way", () => {
  const { budget } = world();
  const [large, small] = [reservationOf("large"), reservationOf("small")];
  budget.tryResize(small, MIB);
  budget.tryResize(large, 20 * MIB);
  expect(budget.isContended(large)).toBe(false);
  expect(budget.tryResize(reservationOf("large"), 20 * MIB)).toBe(false);
  expect([budget.isContended(large), budget.isContended(small)]).toEqual([true, false]);
});

test("the queue of one caller is limited, and does not close that of others", () => {
  const { budget } = world();
  for (let at = 0; at < WAITING_OF_CALLER_MAX; at++) budget.tryWait(reservationOf("a"));
  expect([budget.tryWait(reservationOf("a")), budget.tryWait(reservationOf("b"))]).toEqual([false, true]);
});

test("race: the bytes of a request that the runtime has dropped go to a request that waits for them", async () => {
  const { budget, timers } = world();
  // No timer of a dropped request fires, and it releases nothing.
  const dropped = new RequestMemory({ budget, timers: { after: () => () => undefined } }, "a");
  expect(dropped.tryReserve("reply", SHARE_BYTES_MAX)).toBe(true);
  const granted = vi.fn();
  void new RequestMemory({ budget, timers }, "a").reserve("body", MIB).then(granted);
  await timers.pass(RESERVATION_MS - 1);
  expect(granted).not.toHaveBeenCalled();
  await timers.pass(HEARTBEAT_MS);
  expect([granted.mock.calls, budget.bytes]).toEqual([[[true]], MIB]);
});

test("a request that lives keeps its bytes beyond its reservation, and leaves no timer when it releases them", async () => {
  const { budget, timers } = world();
  const memory = new RequestMemory({ budget, timers }, "a");
  memory.tryReserve("reply", SHARE_BYTES_MAX);
  await timers.pass(10 * RESERVATION_MS);
  expect(budget.tryResize(reservationOf("a"), MIB)).toBe(false);
  memory.settle("reply", 0);
  expect([budget.bytes, timers.pending]).toEqual([0, 0]);
});

test("race: a reservation that has expired during a pause of the isolate counts again at its next heartbeat", async () => {
  const { budget, timers } = world();
  new RequestMemory({ budget, timers }, "a").tryReserve("reply", 20 * MIB);
  timers.nowMs += RESERVATION_MS;
  expect(budget.tryResize(reservationOf("a"), 10 * MIB)).toBe(true);
  await timers.pass(0);
  expect(budget.bytes).toBe(30 * MIB);
});

test.each([
  [[1, 1], CHUNK_BYTES],
  [[CHUNK_BYTES - 1, 1], CHUNK_BYTES],
  [[CHUNK_BYTES - 1, 2], MIB],
  [[CHUNK_BYTES, 1], MIB],
])("a body of unknown length with chunks of %j bytes reserves %i bytes", async (lengths, reserved) => {
  const memory = new RequestMemory(world(), "a");
  const body = new ReadableStream<Uint8Array>({
    start(controller) {
      for (const length of lengths) controller.enqueue(new Uint8Array(length));
      controller.close();
    },
  });
  const held: number[] = [];
  const failure = await receiveBody(
    memory,
    new Request("http://halo/", { method: "PUT", body, duplex: "half" } as RequestInit),
    {
      bytesMax: MIB,
      tooLarge: vi.fn(),
      memoryOf: (length) => length,
      take: () => void held.push(memory.held("body")),
    },
  );
  expect([failure, held]).toEqual([undefined, [CHUNK_BYTES, reserved]]);
});

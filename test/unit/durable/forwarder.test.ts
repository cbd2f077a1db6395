import { expect, test } from "vitest";
import { MemoryBudget } from "../../../common/memory-budget.ts";
import { FORWARD_TIMEOUT_MS, Forwarder } from "../../../durable/object/forwarder.ts";
import { pack, unpack } from "../../../durable/wire/codec.ts";
import { ManualClock } from "../../support/manual-clock.ts";

test("a follower refuses to forward beyond its memory, until the calls in flight have timed out", async () => {
  const clock = new ManualClock(0);
  const budget = new MemoryBudget(() => clock.nowMs, 100_000);
  const forwarder = new Forwarder(clock, budget);
  const small = async () => unpack(await forwarder.forward(pack({}), async () => pack({ status: "ok" })));
  const large = pack({ value: new Uint8Array(100_000) });
  const hung = forwarder.forward(large, () => new Promise(() => undefined)).catch((error) => error);
  expect(await small()).toMatchObject({ status: "overloaded" });
  await clock.pass(FORWARD_TIMEOUT_MS);
  expect([await hung, await small()]).toEqual([expect.any(Error), { status: "ok" }]);
  expect(budget.bytes).toBe(0);
});

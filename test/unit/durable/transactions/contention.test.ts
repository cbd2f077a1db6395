// Transactions whose keys have a standing queue are refused before they lock anything.

import { expect, test } from "vitest";
import { STANDING_QUEUE_MIN } from "../../../../durable/shard/transactions/contention.ts";
import { add, Shards } from "./shards.ts";

/** More than DELAYED_AFTER_COMMITS commits, and less than the timeout of an intent. */
const DELAY_MS = 500;

/** `count` transactions on the keys `a` and `b` have been waiting for DELAY_MS. The first has an idempotency key. */
async function queued(count: number) {
  const shards = new Shards(2);
  const [a, b] = [shards.keyIn(0), shards.keyIn(1)];
  const both = { onSuccess: [add(a), add(b)] };
  const original = { ...both, idempotency: { id: "first", fingerprint: "f" } };
  const { resume } = await shards.undecided(a, b, original);
  const waiting = Array.from({ length: count - 1 }, () => shards.start(both));
  await shards.clock.pass(DELAY_MS);
  const drain = async () => {
    await resume();
    await shards.clock.until(Promise.all(waiting));
  };
  return { shards, a, b, both, original, drain };
}

test("a standing queue refuses at once, with a time to retry, and admits again when it has drained", async () => {
  const { shards, a, b, both, drain } = await queued(STANDING_QUEUE_MIN);
  const steps = shards.sent.length;
  const refused = await shards.start({ onSuccess: [add(shards.keyIn(0, "free")), add(b)] });
  expect(refused).toEqual({ status: "overloaded", retryAfterMs: expect.toSatisfy((ms: number) => ms >= DELAY_MS) });
  expect(shards.sent).toHaveLength(steps);
  await drain();
  expect(await shards.run(both)).toMatchObject({ status: "ok" });
  expect(await shards.values(a, b)).toEqual(["3", "3"]);
});

test("it admits transactions on other keys, and the retry of one that waits", async () => {
  const { shards, original, drain } = await queued(STANDING_QUEUE_MIN);
  const other = shards.start({ onSuccess: [add(shards.keyIn(0, "free")), add(shards.keyIn(1, "free"))] });
  const retry = shards.start(original);
  await drain();
  expect(await shards.clock.until(Promise.all([other, retry]))).toMatchObject([{ status: "ok" }, { status: "ok" }]);
});

test("one delayed transaction is no standing queue, nor is a burst", async () => {
  const { shards, a, both, drain } = await queued(1);
  const burst = Array.from({ length: 20 }, () => shards.start(both));
  await drain();
  await shards.clock.until(Promise.all(burst));
  expect(await shards.values(a)).toEqual(["21"]);
});

// A request that does not get its keys is refused by its deadline. An edge reports a later reply as an unknown outcome.

import { expect, test } from "vitest";
import { TRANSACTION_MS_MAX } from "../../../../common/keys/limits.ts";
import type { KeyMutation } from "../../../../durable/store/command.ts";
import { transactionOf } from "../../../simulation/transactions/requests.ts";
import { add, headerFor, Shards } from "./shards.ts";

/** Returns the status of a write, and how long it took. */
async function timed(shards: Shards, mutation: KeyMutation, deadlineMs: number) {
  const [host, startMs] = [shards.at(mutation.key), shards.clock.nowMs];
  const reply = host.replica.write({ ...headerFor(host), deadlineMs, slot: mutation.slot, mutation });
  return shards.clock.until(reply.then(({ status }) => [status, shards.clock.nowMs - startMs]));
}

test("a write that waits for an intent is refused at its deadline, also between two heartbeats", async () => {
  const shards = new Shards(2);
  const [a, b] = [shards.keyIn(0), shards.keyIn(1)];
  await shards.undecided(a, b);
  for (const deadlineMs of [100, 110]) {
    expect(await timed(shards, add(b), deadlineMs)).toEqual(["unavailable", deadlineMs]);
  }
});

test("writes that wait together are each refused at their own deadline", async () => {
  const shards = new Shards(2);
  const [a, b] = [shards.keyIn(0), shards.keyIn(1)];
  await shards.undecided(a, b);
  const [host, startMs, mutation] = [shards.at(b), shards.clock.nowMs, add(b)];
  const waits = [170, 100, 130].map(async (deadlineMs) => {
    const { status } = await host.replica.write({ ...headerFor(host), deadlineMs, slot: mutation.slot, mutation });
    return `${status} after ${shards.clock.nowMs - startMs}`;
  });
  expect(await shards.clock.until(Promise.all(waits))).toEqual([170, 100, 130].map((ms) => `unavailable after ${ms}`));
});

test.each([
  [560, 560],
  [60_000, TRANSACTION_MS_MAX],
])("a transaction with a dead shard and a deadline of %i ms is refused after %i ms", async (deadlineMs, tookMs) => {
  const shards = new Shards(2);
  const [a, b] = [shards.keyIn(0), shards.keyIn(1)];
  await shards.values(a);
  for (const host of shards.groupOf(b).hosts) host.crash();
  const mutation = transactionOf({ onSuccess: [add(a), add(b)] });
  expect(await timed(shards, mutation, deadlineMs)).toEqual(["unavailable", tookMs]);
});

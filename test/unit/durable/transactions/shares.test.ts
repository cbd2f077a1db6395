// What one caller can take of the memory that transactions over several shards use.

import { serialize } from "node:v8";
import { expect, test, vi } from "vitest";
import { INTENT_TIMEOUT_MS, VALUE_BYTES_MAX } from "../../../../common/keys/limits.ts";
import { pause } from "../../../../common/time/in-time.ts";
import { BATCH_BYTES_MAX } from "../../../../durable/shard/host/queue-limits.ts";
import { LOCK_WAITERS_MAX } from "../../../../durable/shard/mechanisms/lock-queue.ts";
import { bytesReturned } from "../../../../durable/store/model/sizes.ts";
import { getOf, transactionOf } from "../../../simulation/transactions/requests.ts";
import { IS_FULL_EFFORT } from "../../../support/effort.ts";
import { add, headerFor, put, Shards } from "./shards.ts";

/** Shard 0 has the key `a`, without a value. Each further shard has a value of one of these sizes. */
async function scene(...sizes: readonly number[]) {
  const shards = new Shards(sizes.length + 1);
  const puts = sizes.map((bytes, at) => put(shards.keyIn(at + 1), bytes));
  for (const one of puts) await shards.run({ onSuccess: [one] });
  const a = shards.keyIn(0);
  await shards.values(a);
  return { shards, a, gets: puts.map(({ key }) => getOf(key)) };
}

test("votes that no decision has capacity for do not reach the coordinator", async () => {
  const { shards, a, gets } = await scene(VALUE_BYTES_MAX, VALUE_BYTES_MAX);
  const delivered = vi.spyOn(shards, "deliver");
  expect(await shards.run({ onSuccess: [add(a), ...gets], onFailure: gets })).toMatchObject({
    code: "value_too_large",
  });
  await shards.settled();
  expect(serialize(delivered.mock.settledResults).byteLength).toBeLessThan(BATCH_BYTES_MAX);
  expect(await shards.values(a)).toEqual([undefined]);
});

test.each([
  [8_000, 8_000, 1],
  [15_000, 1, 2],
  [VALUE_BYTES_MAX / 2, VALUE_BYTES_MAX / 2, 2],
])("values of %i and %i bytes are returned by attempt %i", async (one, other, attempts) => {
  const { shards, a, gets } = await scene(one, other);
  const reply = await shards.run({ onSuccess: [add(a), ...gets], owner: "token" });
  expect(reply.status === "ok" && bytesReturned(reply.outcome)).toBe(one + other);
  const ids = shards.sent.flatMap(({ step }) => (step.kind === "prepare" ? [step.attempt.id] : []));
  expect([new Set(ids).size, await shards.values(a)]).toEqual([attempts, ["1"]]);
});

test("large votes use the share of their token until their attempt ends", async () => {
  const { shards, gets } = await scene(VALUE_BYTES_MAX, VALUE_BYTES_MAX, 100_000);
  for (let round = 0; round < 2; round++) {
    const started = gets.map((get, at) =>
      shards.start({ onSuccess: [add(shards.keyIn(0, `own${at}`)), get], owner: at < 2 ? "greedy" : "modest" }),
    );
    const statuses = (await shards.clock.until(Promise.all(started))).map(({ status }) => status);
    expect([statuses.pop(), statuses.sort()]).toEqual(["ok", ["ok", "overloaded"]]);
    await shards.settled();
  }
});

test.runIf(IS_FULL_EFFORT)("readers that wait for a lock leave capacity for writers", async () => {
  const { shards, a } = await scene(1);
  const b = shards.keyIn(1, "counter");
  const { resume } = await shards.undecided(a, b);
  const leader = shards.at(b);
  const reads = Array.from({ length: LOCK_WAITERS_MAX }, () => leader.read(b));
  await shards.clock.pass(50);
  const write = shards.start({ onSuccess: [add(b)], owner: "token" });
  await resume();
  expect((await shards.clock.until(write)).status).toBe("ok");
  await shards.clock.until(Promise.all(reads));
});

test("a prepare beyond its token's share of intents is not logged, and has capacity after recovery", async () => {
  const { shards, a } = await scene(1);
  const prepare = async (id: string, owner: string) => {
    const transaction = { ...transactionOf({ onSuccess: [put(shards.keyIn(1, id), VALUE_BYTES_MAX)] }), owner };
    const step = {
      kind: "prepare",
      attempt: { id, slot: add(a).slot, since: 0 },
      transaction,
      hasElse: false,
    } as const;
    const reply = await shards.clock.until(shards.deliver({ ...headerFor(shards.at(transaction.key)), step }));
    return reply.status === "ok" ? { kind: reply.outcome.kind, index: reply.from.index } : {};
  };
  const { index } = await prepare("first", "greedy");
  expect(await prepare("second", "greedy")).toEqual({ kind: "conflict", index });
  expect((await prepare("third", "other")).kind).toBe("vote");
  shards.lost = ["abort"];
  await shards.clock.pass(120_000);
  shards.lost = [];
  expect((await prepare("fourth", "greedy")).kind).toBe("conflict");
  await shards.clock.pass(INTENT_TIMEOUT_MS);
  expect((await prepare("fifth", "greedy")).kind).toBe("vote");
});

test.runIf(IS_FULL_EFFORT)(
  "a transaction over many shards repeats its attempt before its first intents count as abandoned",
  async () => {
    const { shards, a, gets } = await scene(100_000, ...Array(31).fill(1));
    const deliver = shards.deliver.bind(shards);
    shards.deliver = (request) => pause(40, shards.clock).then(() => deliver(request));
    for (const first of [add(a), getOf(a)]) {
      const reply = await shards.run({ onSuccess: [first, ...gets] });
      expect(reply).toMatchObject({ outcome: { succeeded: true } });
    }
    expect(shards.sent.filter(({ step }) => step.kind === "abort")).toEqual([]);
  },
);

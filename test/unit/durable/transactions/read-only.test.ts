// Read-only transactions see one moment of all shards, and keep no writer waiting.

import { describe, expect, test } from "vitest";
import type { KeyMutation } from "../../../../durable/store/command.ts";
import type { WriteReply } from "../../../../durable/wire/protocol.ts";
import { getOf, target } from "../../../simulation/transactions/requests.ts";
import { batches } from "../shard-group.ts";
import { add, headerFor, put, Shards } from "./shards.ts";

async function started(count: number) {
  const shards = new Shards(count);
  const keys = shards.groups.map(({ shard }) => shards.keyIn(shard));
  for (const key of keys) await shards.groupOf(key).lead(0, key);
  const write = (mutation: KeyMutation) => {
    const host = shards.at(mutation.key);
    return host.replica.write({ ...headerFor(host), slot: mutation.slot, mutation });
  };
  const [first = "", second = "", third = ""] = keys;
  return { shards, keys, first, second, third, write };
}

function textsIn(reply: WriteReply): unknown {
  if (reply.status !== "ok" || reply.outcome.kind !== "transaction") return reply;
  return reply.outcome.results.map(
    (one) => one.kind === "value" && one.found && new TextDecoder().decode(one.found.value),
  );
}

/** Runs `before` and `after` around the first `read` step, while the coordinator waits for it. */
function aroundFirstRead(shards: Shards, before: () => Promise<unknown>, after: () => Promise<unknown>): void {
  const deliver = shards.deliver.bind(shards);
  let isFirst = true;
  shards.deliver = async (request) => {
    if (request.step.kind !== "read" || !isFirst) return deliver(request);
    isFirst = false;
    await before();
    const reply = await deliver(request);
    await after();
    return reply;
  };
}

describe("a read-only transaction", () => {
  test.each([
    [1, 0],
    [2, 1],
    [3, 4],
  ])("over %i shards costs %i calls and no log entry", async (count, calls) => {
    const { shards, keys, write } = await started(count);
    for (const key of keys) await shards.clock.until(write(add(key)));
    const entries = () => keys.map((key) => batches(shards.at(key)));
    const before = entries();
    expect(textsIn(await shards.run({ onSuccess: keys.map(getOf) }))).toEqual(keys.map(() => "1"));
    expect([shards.sent.length, entries()]).toEqual([calls, before]);
  });

  test("takes the branch that the comparisons of all shards choose", async () => {
    const { shards, first, second, write } = await started(2);
    await shards.clock.until(write(add(second)));
    const compare = [first, second].map((key) => ({ ...target(key), ifNoneMatch: "any" as const }));
    const reply = await shards.run({ compare, onSuccess: [getOf(first)], onFailure: [getOf(second), getOf(first)] });
    expect(reply).toMatchObject({ outcome: { succeeded: false } });
    expect(textsIn(reply)).toEqual(["1", undefined]);
  });

  test("sees all of a transaction that commits between its reads", async () => {
    const { shards, first, second, third, keys } = await started(3);
    const commit = () => shards.start({ onSuccess: [add(first), add(second), add(third)] });
    aroundFirstRead(shards, async () => undefined, commit);
    expect(textsIn(await shards.run({ onSuccess: keys.map(getOf) }))).toEqual(["1", "1", "1"]);
  });

  test("notices a key that is written and deleted between its reads", async () => {
    const { shards, first, second, keys } = await started(2);
    const remove = (key: string) => ({ kind: "delete", ...target(key) }) as const;
    aroundFirstRead(
      shards,
      () => shards.start({ onSuccess: [add(first), add(second)] }),
      () => shards.start({ onSuccess: [remove(first), remove(second)] }),
    );
    expect(textsIn(await shards.run({ onSuccess: keys.map(getOf) }))).toEqual([undefined, undefined]);
  });

  test("returns large values of one shard among several", async () => {
    const { shards, second, keys, write } = await started(3);
    await shards.clock.until(write(put(second, 10_000)));
    expect(textsIn(await shards.run({ onSuccess: keys.map(getOf) }))).toEqual([
      undefined,
      "\0".repeat(10_000),
      undefined,
    ]);
  });

  test("ends although its keys are written all the time", async () => {
    const { shards, keys, write } = await started(2);
    let isOver = false;
    const writers = keys.map(async (key) => {
      while (!isOver) await write(add(key));
    });
    await shards.clock.pass(50);
    const deliver = shards.deliver.bind(shards);
    shards.deliver = (request) =>
      new Promise<void>((resolve) => shards.clock.after(20, resolve)).then(() => deliver(request));
    expect(await shards.run({ onSuccess: keys.map(getOf) })).toMatchObject({ status: "ok" });
    expect(shards.sent.map(({ step }) => step.kind)).toContain("prepare");
    isOver = true;
    await shards.clock.until(Promise.all(writers));
  });
});

test("300 readers in flight leave every write, transaction and strong read of their keys fast", async () => {
  const { shards, first, second, keys, write } = await started(2);
  const deliver = shards.deliver.bind(shards);
  shards.deliver = (request) =>
    new Promise<void>((resolve) => shards.clock.after(30, resolve)).then(() => deliver(request));
  let isOver = false;
  const readers = Array.from({ length: 300 }, async (_, at) => {
    const onSuccess = (at % 2 === 0 ? keys : keys.toReversed()).map(getOf);
    while (!isOver) await shards.start({ onSuccess, owner: "reader" });
  });
  const requests = [
    () => write(add(first)),
    () => write(add(second)),
    () => shards.start({ onSuccess: keys.map((key) => add(key)) }),
    () => shards.at(second).read(second),
  ];
  for (const request of [...requests, ...requests, ...requests]) {
    const startMs = shards.clock.nowMs;
    expect(await shards.clock.until<{ status: string }>(request())).toMatchObject({ status: "ok" });
    expect(shards.clock.nowMs - startMs).toBeLessThan(400);
  }
  isOver = true;
  await shards.clock.until(Promise.all(readers));
});

// Which parts of a batch go to relays, and what that leaves of the batch's reply.

import { expect, test } from "vitest";
import { systemKey } from "../../../../common/keys/keyspace.ts";
import { batchByShard } from "../../../../worker/shards/client/batch-by-shard.ts";
import type { BatchOperation, ShardCallOptions } from "../../../../worker/shards/operations.ts";
import { TIMED_OUT } from "../../../../worker/shards/shard-answers.ts";
import { from } from "../fake-world.ts";
import { found, itemOf, KEY, MISSING, MOVED, NEWER, TOPOLOGY } from "./relay-world.ts";
import { createEdge } from "./relayed-edge.ts";

const get = (key: string, slot = KEY.slot): BatchOperation => ({ kind: "get", slot, key });
const gets = (count: number) => Array.from({ length: count }, (_, at) => get(`${at}`));
const OF_OTHER_SHARD = get("cold", TOPOLOGY.slots.indexOf(1));
const FROM_OTHER_SHARD = { ...MISSING, from: { ...from(0), shard: 1 } };

function send(operations: readonly BatchOperation[], options: Partial<ShardCallOptions> = {}) {
  const edge = createEdge();
  return { ...edge, answer: batchByShard(edge, operations, { level: "strong", ...options }) };
}

test.for([
  ["one get", gets(1), [1], []],
  ["many gets", gets(500), [500], []],
  ["a get of each shard", [...gets(1), OF_OTHER_SHARD], [1], ["edge"]],
  ["a get and a write", [...gets(1), { kind: "delete", ...KEY }], [], [undefined]],
  ["the read of a lock", [get(systemKey("lock", "", "k"))], [], [undefined]],
] as const)(
  "of a batch with %s, only plain gets are relayed or count towards a crowd",
  async ([, operations, relayed, named]) => {
    const { asked, direct, relaysAsked } = send(operations);
    await relaysAsked();
    expect(asked.map(({ request }) => request.read?.keys.length)).toEqual(relayed);
    expect(direct.map(({ request }) => request.isolate)).toEqual(named);
  },
);

test("a relayed part keeps the batch's level, its share of the bytes and its own source", async () => {
  const options = { level: "bounded", boundMs: 7, urgency: 5 } as const;
  const more = { replyBytesMax: 4_000, nearCacheOf: () => ({ since: 3 }) };
  const { asked, direct, reply, answer } = send([OF_OTHER_SHARD, get(KEY.key)], { ...options, ...more });
  await reply({ result: { ...found(2), level: "bounded", clockMs: 9 } });
  expect(asked[0]?.request.read).toMatchObject({ ...options, replyBytesMax: 2_000, nearCache: { since: 3 } });
  direct[0]?.end(FROM_OTHER_SHARD);
  const relayedFrom = { ...MISSING.from, isRelayed: true };
  expect(await answer).toEqual({
    items: [{ kind: "entry" }, itemOf(found(2))],
    sources: [FROM_OTHER_SHARD, { ...MISSING, level: "bounded", clockMs: 9, from: relayedFrom }],
    from: [FROM_OTHER_SHARD.from, relayedFrom],
    level: "bounded",
    clockMs: 9,
  });
});

test("a refusal through a relay fails only the keys of its shard", async () => {
  const { direct, reply, answer } = send([...gets(1), OF_OTHER_SHARD]);
  await reply({ result: TIMED_OUT });
  direct[0]?.end(FROM_OTHER_SHARD);
  expect((await answer).items).toEqual([TIMED_OUT, { kind: "entry" }]);
});

test("race: a part that a relay declines because its keys have moved goes to their new owner", async () => {
  const { direct, reply, answer } = send(gets(1));
  await reply({ topology: NEWER, moved: [MOVED] });
  direct[0]?.end({ ...found(1), from: FROM_OTHER_SHARD.from });
  expect(await answer).toMatchObject({ items: [itemOf(found(1))] });
  expect(direct).toMatchObject([{ request: { shard: MOVED.shard } }]);
});

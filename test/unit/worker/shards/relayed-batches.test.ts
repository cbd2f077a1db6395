// Which gets of a batch are read singly, so that they go to relays, and what that leaves of the batch's reply.

import { expect, test } from "vitest";
import { systemKey } from "../../../../common/keys/keyspace.ts";
import { batchByShard, RELAYED_GETS_MAX } from "../../../../worker/shards/client/batch-by-shard.ts";
import type { BatchOperation, ShardCallOptions } from "../../../../worker/shards/operations.ts";
import { TIMED_OUT } from "../../../../worker/shards/shard-answers.ts";
import { found, KEY, MISSING } from "./relay-world.ts";
import { createEdge } from "./relayed-edge.ts";

const get = (key: string): BatchOperation => ({ kind: "get", slot: KEY.slot, key });
const gets = (count: number) => Array.from({ length: count }, (_, at) => get(at === 0 ? KEY.key : `${at}`));
const sized = (bytes: number) => found(1, { value: new Uint8Array(bytes) });

function send(operations: readonly BatchOperation[], options: Partial<ShardCallOptions> = {}, crowded: string[] = []) {
  const edge = createEdge();
  const { requests, topology } = edge;
  edge.crowded.note(crowded, edge.now());
  const answer = batchByShard({ requests, topology, relayed: requests }, operations, { level: "strong", ...options });
  return { ...edge, answer };
}

test.for([
  ["one get", gets(1), 1, []],
  ["the most gets", gets(RELAYED_GETS_MAX), 1, ["edge"]],
  ["one get more", gets(RELAYED_GETS_MAX + 1), 0, [undefined]],
  ["a get and a write", [...gets(1), { kind: "delete", ...KEY }], 0, [undefined]],
] as const)("of a batch with %s, a crowded key is relayed only within the limit", ([, operations, relayed, named]) => {
  const { asked, direct } = send(operations);
  expect([asked.length, direct.map(({ request }) => request.isolate)]).toEqual([relayed, named]);
});

test("a relayed get keeps the batch's level and its own source, and the reply names each shard once", async () => {
  const options = { level: "bounded", boundMs: 7, urgency: 5, nearCacheOf: () => ({ since: 3 }) } as const;
  const { asked, direct, reply, answer } = send([get("cold"), get(KEY.key)], options);
  expect(asked[0]?.request.read).toMatchObject({ level: "bounded", boundMs: 7, urgency: 5, nearCache: { since: 3 } });
  await reply({ result: { ...found(2), level: "bounded", clockMs: 9 } });
  direct[0]?.end({ ...MISSING, items: [{ kind: "entry" }] });
  const from = { ...MISSING.from, isRelayed: true };
  expect(await answer).toEqual({
    items: [{ kind: "entry" }, { kind: "entry", entry: found(2).entry }],
    sources: [MISSING, { ...MISSING, level: "bounded", clockMs: 9, from }],
    from: [from],
    level: "bounded",
    clockMs: 9,
  });
});

test("a refusal through a relay fails only its own key", async () => {
  const { direct, reply, answer } = send(gets(2));
  await reply({ result: TIMED_OUT });
  direct[0]?.end({ ...MISSING, items: [{ kind: "entry" }] });
  expect((await answer).items).toEqual([TIMED_OUT, { kind: "entry" }]);
});

test("relayed values share their shard's bytes in the order of the batch, whichever arrives first", async () => {
  const { direct, reply, answer } = send(gets(4), { replyBytesMax: 4_000 }, ["1", "3"]);
  direct[0]?.end({ ...MISSING, items: [{ kind: "entry", entry: sized(1_500).entry }] });
  await reply({ result: sized(100) }, 2);
  await reply({ result: sized(1_200) }, 1);
  await reply({ result: sized(3_000) }, 0);
  const outcomes = (await answer).items.map((item) => ("size" in item ? `without ${item.size}` : "entry"));
  expect(outcomes).toEqual(["entry", "without 1200", "without 1500", "entry"]);
});

test("race: a value that fits is read again if it was dropped for one that does not", async () => {
  const { direct, reply, answer } = send(gets(3), { replyBytesMax: 10_500 }, ["1", "2"]);
  for (const at of [1, 2, 0]) await reply({ result: sized(at === 1 ? 6_000 : 5_000) }, at);
  const fits = { kind: "entry", entry: sized(5_000).entry };
  const items = [fits, { kind: "left_out", size: 6_000 }, fits];
  direct[0]?.end({ ...MISSING, items });
  expect((await answer).items).toEqual(items);
});

test("the read of a lock is neither relayed nor counted towards a crowd", () => {
  const key = systemKey("lock", "", "k");
  const { asked, direct } = send([get(key)], {}, [key]);
  expect([asked, direct.map(({ request }) => request.isolate)]).toEqual([[], [undefined]]);
});

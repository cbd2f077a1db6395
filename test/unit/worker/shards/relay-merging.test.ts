// What a merged call asks for, and what each read gets of its reply. A real replica answers both the merged batch and each read
// alone.

import fc from "fast-check";
import { expect, test } from "vitest";
import type { BatchItem, BatchRequest } from "../../../../durable/wire/protocol.ts";
import { itemsOf, laneOf, mergedBatch, SHARED_HITS_MAX } from "../../../../worker/shards/relay/merging.ts";
import type { RelayedRead } from "../../../../worker/shards/relay-protocol.ts";
import { getOf, target } from "../../../simulation/transactions/requests.ts";
import { ShardGroup } from "../../durable/shard-group.ts";
import { headerFor } from "../../durable/transactions/shards.ts";

const readOf = (more: Partial<RelayedRead>): RelayedRead => ({
  shard: 0,
  keys: [target("k")],
  level: "strong",
  ...more,
});

function merge(reads: readonly Partial<RelayedRead>[]) {
  const [first, ...others] = reads.map((more) => ({ read: readOf(more), isReported: false }));
  return mergedBatch([first ?? expect.unreachable(), ...others], []);
}

test("each read gets what it would get alone, unless the merged reply had no space for that", async () => {
  const group = new ShardGroup({ replicas: 1 });
  const host = await group.lead(0);
  for (const [key, bytes] of Object.entries({ a: 1, b: 4, c: 9 }))
    await group.clock.until(host.put(key, "v".repeat(bytes)));
  const batch = async (request: Pick<BatchRequest, "operations" | "merged" | "replyBytesMax">) => {
    const reply = await host.replica.batch({ ...headerFor(host), level: "eventual", ...request });
    return reply.status === "ok" ? reply.items : expect.unreachable();
  };
  const alone = async ({
    keys,
    replyBytesMax,
    omitValue,
    omitValueOfVersions,
  }: RelayedRead): Promise<readonly BatchItem[]> => {
    if (replyBytesMax !== undefined) return batch({ operations: keys.map(({ key }) => getOf(key)), replyBytesMax });
    const reply = await host.read(keys[0]?.key ?? "", "eventual", { omitValue, omitValueOfVersions });
    return reply.status === "ok" ? [{ kind: "entry", entry: reply.entry }] : expect.unreachable();
  };
  const stored = await batch({ operations: [..."abc"].map((key) => getOf(key)) });
  const versions = stored.flatMap((item) => (item.kind === "entry" ? (item.entry?.version ?? []) : []));
  const keys = (maxLength: number) =>
    fc.array(
      fc.constantFrom(..."abcd").map((key) => target(key)),
      { minLength: 1, maxLength },
    );
  const single = fc.record(
    { keys: keys(1), omitValue: fc.constant(true as const), omitValueOfVersions: fc.subarray(versions) },
    { requiredKeys: ["keys"] },
  );
  const reads = fc.array(fc.oneof(single, fc.record({ keys: keys(4), replyBytesMax: fc.nat(20) })), {
    minLength: 1,
    maxLength: 5,
  });
  await fc.assert(
    fc.asyncProperty(reads, fc.nat(20), async (given, replyBytesMax) => {
      const { operations, options } = merge(given);
      const items = await batch({ operations, merged: options.merged, replyBytesMax });
      const found = new Map(operations.map(({ key }, at) => [key, items[at]]));
      for (const read of given.map(readOf)) {
        const own = itemsOf(read, found);
        if (own === undefined) expect(read.keys.map(({ key }) => found.get(key)?.kind)).toContain("left_out");
        else expect(own.items).toEqual(await alone(read));
      }
    }),
  );
});

test("a merged call omits a value exactly if all its callers do, in any order", () => {
  const choices = [{}, { omitValue: true as const }, { omitValueOfVersions: [1] }, { omitValueOfVersions: [1, 2] }];
  const omits = (read: Partial<RelayedRead> | undefined, version: number) =>
    read?.omitValue === true || read?.omitValueOfVersions?.includes(version) === true;
  const triples = choices.flatMap((one) => choices.flatMap((two) => choices.map((three) => [one, two, three])));
  for (const reads of triples)
    for (const version of [1, 2, 3])
      expect(omits(merge(reads).options.merged.gets[0], version)).toBe(reads.every((read) => omits(read, version)));
});

test("it has each key once, with the number of its readers, and says which keys have one single reader", () => {
  const reads = [
    { keys: [target("a")] },
    { keys: [target("b")] },
    { keys: [target("b"), target("c")], replyBytesMax: 9 },
  ];
  const { operations, options } = merge(reads);
  expect(operations.map(({ key }) => key)).toEqual(["a", "b", "c"]);
  expect(options.merged.gets).toEqual([{ readers: 1, isSingle: true }, { readers: 2 }, { readers: 1 }]);
});

test("it reports the SHARED_HITS_MAX keys with the most hits", () => {
  const reads = Array.from({ length: SHARED_HITS_MAX + 1 }, (_, at) => ({
    nearCache: { since: 1, hits: [[`${at}`, at + 1] as const] },
  }));
  const hits = merge(reads).options.nearCacheOf?.().hits;
  expect([hits?.length, hits?.at(-1)]).toEqual([SHARED_HITS_MAX, ["1", 2]]);
});

test("it has no report if no caller keeps the answer", () => {
  expect(merge([{}, {}]).options.nearCacheOf).toBeUndefined();
});

test("no read shares a lane with one whose bound is half of its own, or 0", () => {
  const lane = (boundMs: number) => laneOf(readOf({ level: "bounded", boundMs }));
  for (let boundMs = 1; boundMs < 1_100; boundMs++) expect(lane(boundMs)).not.toBe(lane(Math.floor(boundMs / 2)));
});

// Operations per second in the console.

import { expect, test } from "vitest";
import { sampleBetween } from "../../../console/src/rates.ts";
import { clusterView, replicaView, shardView } from "../cli/view.ts";

type Counters = Readonly<Record<string, number>> | null;

/** One shard, whose replicas report these counters; null: the replica did not answer. */
function viewAt(seconds: number, ...counters: readonly Counters[]) {
  const replicas = counters.map((counted, replica) => replicaView({ replica, counters: counted, lag: replica }));
  return clusterView({ recordedAt: seconds * 1_000, shards: [shardView({ replicas })] });
}

test("reads of all replicas add up, but writes count once, because every replica applies them", () => {
  const before = viewAt(1, { reads: 10, mutations: 5, batches: 2, elections: 0 }, { reads: 0, mutations: 5 });
  const after = viewAt(3, { reads: 30, mutations: 25, batches: 12, elections: 1 }, { reads: 4, mutations: 21 });
  const rates = { reads: 12, writes: 10, batches: 5, elections: 0.5 };
  expect(sampleBetween(before, after)).toMatchObject({ ...rates, lagMax: 1, shards: [{ ...rates, lag: 1 }] });
});

test("a replica adds nothing if it restarted, did not answer, or is new", () => {
  const before = viewAt(0, { reads: 1_000, mutations: 900 }, null);
  const after = viewAt(1, { reads: 3, mutations: 2 }, { reads: 7, mutations: 7 }, { reads: 5 });
  expect(sampleBetween(before, after)).toMatchObject({ reads: 0, writes: 0 });
});

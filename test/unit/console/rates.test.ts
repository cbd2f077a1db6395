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

test("the rates of all replicas add up, and mutations of background work are no writes", () => {
  const before = viewAt(1, { reads: 10, writes: 5, mutations: 5, batches: 2, elections: 0 }, { reads: 0, writes: 0 });
  const after = viewAt(
    3,
    { reads: 30, writes: 21, mutations: 3_000, batches: 12, elections: 1 },
    { reads: 4, writes: 4 },
  );
  const rates = { reads: 12, writes: 10, batches: 5, elections: 0.5 };
  expect(sampleBetween(before, after)).toMatchObject({ ...rates, lagMax: 1, shards: [{ ...rates, lag: 1 }] });
});

test("a replica adds nothing if it restarted, did not answer, or is new", () => {
  const before = viewAt(0, { reads: 1_000, writes: 900 }, null);
  const after = viewAt(1, { reads: 3, writes: 2 }, { reads: 7, writes: 7 }, { reads: 5 });
  expect(sampleBetween(before, after)).toMatchObject({ reads: 0, writes: 0 });
});

test("the rates are unknown if no replica has answered", () => {
  const rates = { reads: null, writes: null };
  const sample = sampleBetween(viewAt(0, { reads: 1, writes: 1 }), viewAt(1, null));
  expect(sample).toMatchObject({ ...rates, shards: [rates] });
});

// workerd evicts an object 70 to 140 s after its last incoming event, whatever work is pending. A collection must
// outlast that. The test takes four minutes, so only the nightly workflow runs it, with TEST_EFFORT=2.
// test/deployment/erasure/long-compaction.test.ts has the same case in simulated time.

import { setTimeout } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { SLICE_INTERVAL_MS } from "../../durable/shard/admission/pass-schedule.ts";
import type { CompactionStep } from "../../durable/wire/compaction-protocol.ts";
import type { ReplicaStatus } from "../../durable/wire/protocol.ts";
import { EFFORT } from "../support/effort.ts";
import { clientOf, startCluster } from "./support/cluster.ts";

/** Longer than the latest eviction. */
const SCAN_MS = 160_000;
/** Leaves time for late timers, and for hibernation. A call during this wait would itself keep the object in memory. */
const SILENCE_MS = 230_000;
const BATCH_KEYS = 100;

test.runIf(EFFORT > 1)("an idle shard finishes a collection that takes minutes, and then hibernates", async () => {
  const vars = { HALO_REPLICAS: "1", HALO_STANDBY: "off" };
  const cluster = await startCluster({ main: "test/cluster/support/slow-scan/worker.ts", vars });
  onTestFinished(cluster.stop);
  const compact = async (step: CompactionStep) => {
    const response = await fetch(new URL("/compact", cluster.url), { method: "POST", body: JSON.stringify(step) });
    return (await response.json()) as ReplicaStatus;
  };
  const halo = clientOf(cluster);
  for (let first = 0; first < SCAN_MS / SLICE_INTERVAL_MS; first += BATCH_KEYS)
    await halo.setMany(Array.from({ length: BATCH_KEYS }, (_, at) => [`key ${first + at}`, at]));
  await halo.delete("key 0");

  const begun = await compact({ kind: "collect", sinceMs: Date.now() });
  expect(begun.compaction).toMatchObject({ isWorking: true });
  await setTimeout(SILENCE_MS);

  const { compaction, startedMs } = await compact({ kind: "report" });
  expect(compaction.isCollectionOpen).toBeUndefined();
  expect(compaction.point?.atMs).toBeGreaterThan(begun.nowMs + 140_000);
  expect(startedMs).toBeGreaterThan(compaction.point?.atMs ?? Number.POSITIVE_INFINITY);
});

// What a replica says of itself, where a test cares only about some of it.

import type { ReplicaStatus } from "../../../../durable/wire/protocol.ts";
import type { ReplicaAddress } from "../../../../worker/shards/ports.ts";

export function statusOf(
  { name, shard, replica, generation, region }: ReplicaAddress,
  said: Partial<ReplicaStatus> = {},
): ReplicaStatus {
  return {
    name,
    shard,
    replica,
    generation,
    region,
    role: replica === 0 ? "leader" : "follower",
    term: 1,
    leader: 0,
    firstIndex: 1,
    lastIndex: 9,
    commitIndex: 9,
    appliedIndex: 9,
    checkpointIndex: 0,
    leaseRemainingMs: 0,
    quiesced: false,
    epoch: 0,
    keys: 5,
    bytes: 700,
    mayHaveDeadRows: false,
    capacity: { usedBytes: 700, keptBytes: 700, budgetBytes: 100_000, cure: "add room" },
    logBytes: 900,
    dirtyKeys: 0,
    rowsOwed: 0,
    isCheckpointing: false,
    voters: ["0.1", "1.1", "2.1"],
    learners: [],
    isSettled: true,
    members: [],
    counters: { reads: 3 },
    startedMs: 0,
    nowMs: 0,
    histograms: {},
    hotKeys: [],
    hits: [],
    compaction: { lastTerm: 1, compactedIndex: 0, rewriteRows: 0 },
    ...said,
  };
}

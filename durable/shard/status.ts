// What a replica reports about itself. Platform-free.

import { slotsToHex } from "../../routing/slots.ts";
import type { Replica } from "../raft/replica.ts";
import type { Store } from "../store/store.ts";
import type { HitCounter } from "../wire/hit-counts.ts";
import type { ReplicaStatus } from "../wire/protocol.ts";
import type { Driver } from "./driver.ts";
import type { Leadership } from "./leadership/leadership.ts";
import type { MembershipReconciler } from "./leadership/membership-reconciler.ts";
import type { Checkpoints } from "./maintenance/checkpoints.ts";
import { replicaOf } from "./ownership.ts";
import type { HotKeys } from "./reads/hot-keys.ts";
import type { ShardReplicaOptions, ShardReplicaPorts } from "./replica-options.ts";
import type { ActivityMeter } from "./telemetry/activity.ts";
import type { ReplicaTelemetry } from "./telemetry/replica-telemetry.ts";

interface StatusDeps {
  readonly options: Pick<ShardReplicaOptions, "generation" | "name" | "region" | "replica" | "shard">;
  readonly ports: Pick<ShardReplicaPorts, "ownership" | "storage" | "timers">;
  readonly core: Replica;
  readonly driver: Driver;
  readonly store: Store;
  readonly leadership: Leadership;
  readonly telemetry: ReplicaTelemetry;
  readonly hotKeys: HotKeys;
  readonly hits: HitCounter;
  readonly activity: ActivityMeter;
}

export function statusOf(deps: StatusDeps, checkpoints: Checkpoints, members: MembershipReconciler): ReplicaStatus {
  const { core, driver, hits, hotKeys, leadership, options, ports, store, telemetry } = deps;
  const { storage } = ports;
  const { slots } = store.shardMetadata;
  const nowMs = ports.timers.now();
  const leader = core.leaderStatus(nowMs);
  const { name, shard, replica, generation, region } = options;
  return {
    name,
    shard,
    replica,
    generation,
    region,
    role: leadership.role,
    term: core.status.term,
    leader: replicaOf(core.status.leader),
    firstIndex: core.status.firstIndex,
    lastIndex: core.status.lastIndex,
    commitIndex: core.status.commitIndex,
    appliedIndex: core.status.appliedIndex,
    checkpointIndex: storage.checkpointIndex,
    leaseRemainingMs: leader?.leaseRemainingMs ?? 0,
    quiesced: core.status.quiescent,
    epoch: ports.ownership.epoch,
    ...(slots.isBootstrapped ? { ownedSlots: slotsToHex((slot) => slots.owns(slot)) } : {}),
    keys: store.usage.keys,
    bytes: store.usage.bytes,
    transactions: store.shardMetadata.transactions.counts,
    logBytes: storage.logBytes,
    dirtyKeys: store.dirtyKeys,
    rowsOwed: checkpoints.rowsOwed,
    isCheckpointing: checkpoints.isUnderWay,
    voters: core.status.membership.voters,
    learners: core.status.membership.learners,
    isSettled: members.isSettled,
    members: (leader?.members ?? []).map(({ id, match, state }) => ({ id, match, state })),
    counters: {
      ...telemetry.counters,
      entries_damaged: core.status.damagedEntries + driver.replication.receiver.status.damagedEntries,
      rows_written: storage.rowsWritten,
      rpcs_sent: driver.callsSent,
      ...(storage.rowsRead === undefined ? {} : { rows_read: storage.rowsRead }),
      active_ms: deps.activity.activeMs,
      slow: telemetry.slowLog.total,
    },
    startedMs: telemetry.startedMs,
    nowMs,
    storedBytes: storage.storedBytes,
    histograms: telemetry.histograms,
    hotKeys: hotKeys.list(nowMs),
    hits: hits.list(nowMs),
  };
}

// What a replica reports about itself. Platform-free.

import { slotsToHex } from "../../routing/slots.ts";
import type { ReplicaStatus } from "../wire/protocol.ts";
import type { MembershipKeeper } from "./leadership/membership-keeper.ts";
import type { Checkpoints } from "./maintenance/checkpoints.ts";
import { type ReplicaContext, replicaOf } from "./replica-context.ts";

export function statusOf(context: ReplicaContext, checkpoints: Checkpoints, members: MembershipKeeper): ReplicaStatus {
  const { core, counters, driver, hits, hotKeys, options, ports, role, store, telemetry } = context;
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
    role,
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
      ...counters,
      entries_damaged: core.status.damagedEntries + driver.replication.receiver.status.damagedEntries,
      rows_written: storage.rowsWritten,
      rpcs_sent: driver.callsSent,
      ...(storage.rowsRead === undefined ? {} : { rows_read: storage.rowsRead }),
      active_ms: context.activity.activeMs,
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

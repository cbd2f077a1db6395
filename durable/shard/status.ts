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
  const { name, shard, replica, generation, region } = options;
  return {
    name,
    shard,
    replica,
    generation,
    region,
    role,
    term: core.term,
    leader: replicaOf(core.leader),
    firstIndex: core.log.firstIndex,
    lastIndex: core.log.lastIndex,
    commitIndex: core.commitIndex,
    appliedIndex: core.appliedIndex,
    checkpointIndex: storage.checkpointIndex,
    leaseRemainingMs: core.leaderState?.leaseRemainingMs(core) ?? 0,
    quiesced: core.asleep,
    epoch: ports.ownership.epoch,
    ...(slots.isBootstrapped ? { ownedSlots: slotsToHex((slot) => slots.owns(slot)) } : {}),
    keys: store.usage.keys,
    bytes: store.usage.bytes,
    transactions: store.shardMetadata.transactions.counts,
    logBytes: storage.logBytes,
    dirtyKeys: store.dirtyKeys,
    rowsOwed: checkpoints.rowsOwed,
    isCheckpointing: checkpoints.isUnderWay,
    voters: core.membership.voters,
    learners: core.membership.learners,
    isSettled: members.isSettled,
    members: [...(core.leaderState?.progress.values() ?? [])].map(({ id, match, state }) => ({ id, match, state })),
    counters: {
      ...counters,
      entries_damaged: core.damagedEntries,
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

// What a replica reports about itself. Platform-free.

import { slotsToHex } from "../../routing/slots.ts";
import { intactOrUndefined } from "../persistence/port/damage.ts";
import { type StorageLimit, tryWrite } from "../persistence/port/storage-limit.ts";
import type { RaftStatus } from "../raft/status.ts";
import { decodeBatch } from "../store/batch-codec.ts";
import type { Store, StoreSummary } from "../store/store.ts";
import type { ReplicaStatus } from "../wire/protocol.ts";
import { replicaOf } from "./host/ownership.ts";
import type { Options, Ports } from "./host/replica-options.ts";
import type { Checkpoints } from "./maintenance/checkpoints.ts";
import { roleOf } from "./mechanisms/leadership.ts";
import { logTail } from "./mechanisms/log-tail.ts";
import type { Services } from "./mechanisms/services.ts";
import type { MembershipReconciler } from "./membership/membership-reconciler.ts";
import type { ActivityMeter } from "./telemetry/activity.ts";
import { capacityOf } from "./telemetry/capacity.ts";

interface StatusDeps
  extends Options<"generation" | "name" | "region" | "replica" | "shard">,
    Ports<"isDiskFull" | "ownership" | "storage" | "timers" | "volumeShare">,
    Services<"admission" | "core" | "driver" | "store" | "telemetry" | "hotKeys" | "hits"> {
  readonly activity: ActivityMeter;
}

/**
 * The most unapplied entries that a status includes. A group that hibernates between its writes stores no commit index for
 * them, so each start finds all entries since the last checkpoint unapplied (`quiescentEntriesMax`).
 */
const UNAPPLIED_ENTRIES_MAX = 256;

/**
 * Caches, for each store, the counters that include the unapplied log entries. Applying them again for each status call
 * would delay the election.
 */
const tailStores = new WeakMap<Store, { readonly tail: string; readonly latest: StoreSummary | undefined }>();

/**
 * The counters of the store. A replica without a leader includes the entries that it has not applied, because after
 * hibernation it applies its last write only with the next request. Returns undefined if it cannot read all of them.
 */
export function latestSummary({ core, store }: StatusDeps): StoreSummary | undefined {
  const { appliedIndex, lastIndex, leader, quiescent, isReadOnly, term } = core.status;
  // A leader counts as applying only once an entry of its term is applied. A leader that was just elected may not have
  // committed the last write again yet.
  const isApplying = leader !== undefined && !quiescent && core.metaAt(appliedIndex)?.term === term;
  // A read-only replica ignores its unapplied entries too, because they may not be stored.
  if (appliedIndex >= lastIndex || isReadOnly || isApplying) return store;
  const tail = `${appliedIndex} ${lastIndex} ${core.status.lastTerm}`;
  const known = tailStores.get(store);
  if (known?.tail === tail) return known.latest;
  return intactOrUndefined(() => {
    const [fork, entries] = [store.fork(), logTail(core, UNAPPLIED_ENTRIES_MAX)];
    for (const { kind, data } of entries ?? []) if (kind === "batch") fork.apply(decodeBatch(data));
    const { clockMs, compaction, deadRows, importRevision, outcomeQueues, passPace, usage } = fork;
    const latest = entries && { clockMs, compaction, deadRows, importRevision, outcomeQueues, passPace, usage };
    tailStores.set(store, { tail, latest });
    return latest;
  });
}

/** `latest`: the result of `latestSummary`. */
export function statusOf(
  deps: StatusDeps,
  latest: StoreSummary | undefined,
  checkpoints: Checkpoints,
  members: MembershipReconciler,
): Omit<ReplicaStatus, "compaction"> {
  const { admission, core, driver, hits, hotKeys, options, ports, store, telemetry } = deps;
  const { storage } = ports;
  const { slots } = store.shardMetadata;
  const nowMs = ports.timers.now();
  const counters = latest ?? store;
  const { usage } = counters;
  // Without `latest`, unapplied entries may have removed rows.
  const mayHaveDeadRows = latest?.deadRows.mayExist(Math.max(nowMs, latest.clockMs)) ?? true;
  const leader = core.leaderStatus(nowMs);
  const { name, shard, replica, generation, region } = options;
  return {
    name,
    shard,
    replica,
    generation,
    region,
    role: roleOf(core.status),
    term: core.status.term,
    leader: replicaOf(core.status.leader),
    ...(hearsLeader(core.status, nowMs) ? { hearsLeader: true } : {}),
    firstIndex: core.status.firstIndex,
    lastIndex: core.status.lastIndex,
    commitIndex: core.status.commitIndex,
    appliedIndex: core.status.appliedIndex,
    checkpointIndex: storage.checkpointIndex,
    leaseRemainingMs: leader?.leaseRemainingMs ?? 0,
    quiesced: core.status.quiescent,
    limit: driver.limit,
    isFull: storage.reserve?.isReleased === true || ports.isDiskFull?.() === true || admission.space.isAtLimit(),
    isAccountFull: storage.reserve?.isAccountFull || undefined,
    lostIndex: core.status.lost?.index,
    lostTerm: core.status.lost?.term,
    damagedSlots: storage.damagedSlots,
    epoch: ports.ownership.epoch,
    ...(slots.isBootstrapped ? { ownedSlots: slotsToHex((slot) => slots.owns(slot)) } : {}),
    // A damaged replica reports the number of its quarantined keys until it begins to receive new data.
    keys: core.status.appliedIndex === 0 ? (storage.quarantined?.keys ?? usage.keys) : usage.keys,
    bytes: usage.bytes,
    mayHaveDeadRows,
    capacity: {
      ...capacityOf(admission.storageUsage(usage), ports.volumeShare?.()),
      refusing: admission.refusing(counters, mayHaveDeadRows),
    },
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

/** Returns the limit for which the storage refuses writes now, if there is one. Must be called between turns. */
export function testWrite({ driver, ports }: StatusDeps): StorageLimit | undefined {
  // A turn first retries the refused write, because that write may be larger than the test write.
  if (driver.limit !== undefined) driver.turn();
  return driver.limit ?? tryWrite(() => ports.storage.testWrite?.());
}

/** Longer than any pause between the messages of a leader that has work. */
const LEADER_SILENCE_MS_MAX = 5_000;

function hearsLeader({ role, leaderClock }: RaftStatus, nowMs: number): boolean {
  return role === "follower" && leaderClock !== undefined && nowMs - leaderClock.receivedMs < LEADER_SILENCE_MS_MAX;
}

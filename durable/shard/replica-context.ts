// What the parts of one replica share: options, ports, the replication core under its driver, the store, counters, and
// the refusals that every kind of request can get. Platform-free.

import type { Span } from "../../common/telemetry/trace-context.ts";
import type { ReplicaTimers } from "../../common/time/port.ts";
import { hash32 } from "../../routing/hash.ts";
import { isReadReplica } from "../../routing/regions/read-replicas.ts";
import type { Region } from "../../routing/regions/region.ts";
import { slotOf } from "../../routing/slots.ts";
import { memberId } from "../../routing/topology/replica-name.ts";
import type { ObjectSettings } from "../../settings/read.ts";
import { CLOCK_DRIFT_MAX, type ReplicaTiming } from "../../settings/timing.ts";
import type { ReplicationLimits } from "../raft/config.ts";
import { isMembershipOf } from "../raft/membership/membership-plan.ts";
import type { ReadonlyReplica, Replica } from "../raft/replica.ts";
import type { ShardPosition } from "../store/command.ts";
import type { Entry } from "../store/entry.ts";
import { EvictionPolicy } from "../store/eviction/policy.ts";
import type { SlotTable } from "../store/slots/slots.ts";
import type { Store, StoreOptions } from "../store/store.ts";
import { HitCounter } from "../wire/hit-counts.ts";
import {
  type MovedSlot,
  PROTOCOL_VERSION,
  type Provenance,
  type Refusal,
  type ReplicaRole,
  type RequestHeader,
  type ShardHeader,
} from "../wire/protocol.ts";
import { BackgroundPause } from "./background-pause.ts";
import type { Driver } from "./driver.ts";
import { Leadership } from "./leadership/leadership.ts";
import type { CheckpointLimits } from "./maintenance/checkpoint-limits.ts";
import type { MigrationLimits } from "./migration/copy-limits.ts";
import { type Ownership, placedIn, replicaOf } from "./ownership.ts";
import {
  LEADER_WAIT_MS,
  type MovePort,
  type ReplicaStorage,
  type ReplicaTransport,
  type ShardPort,
  type StandbyBacklog,
} from "./ports.ts";
import { HeldReplies } from "./read-replicas/held-replies.ts";
import { FillLeases } from "./reads/fill-leases.ts";
import { HotKeys } from "./reads/hot-keys.ts";
import { ActivityMeter } from "./telemetry/activity.ts";
import { ReplicaTelemetry } from "./telemetry/replica-telemetry.ts";
import { LockQueue } from "./transactions/lock-queue.ts";
import type { WaitingWork } from "./waiting-work.ts";
import { Admission, type StorageOptions } from "./writes/admission.ts";
import { ExpiryGuard } from "./writes/expiry-guard.ts";
import type { QueueLimits } from "./writes/write-queue.ts";

export interface ShardReplicaOptions {
  readonly name: string;
  readonly shard: number;
  readonly replica: number;
  readonly generation: number;
  readonly region: Region;
  readonly timing: ReplicaTiming;
  readonly random: () => number;
  readonly checkpoints?: CheckpointLimits | undefined;
  readonly queue?: QueueLimits | undefined;
  /** Whether writes may wait a few milliseconds for others, so that they share a row of the log. Default: true. */
  readonly gathersWrites?: boolean | undefined;
  /** Limits for copying slots to another shard. */
  readonly copy?: MigrationLimits | undefined;
  readonly store?: StoreOptions | undefined;
  readonly storage?: StorageOptions | undefined;
  /** The deployment's settings. An absent number sets no limit. */
  readonly settings?: Partial<ObjectSettings> | undefined;
  /**
   * Number of log entries between two comparisons of the replicas' states. Must be the same for all replicas of a
   * shard. Absent: the default.
   */
  readonly checkEntries?: number | undefined;
  /** End of a pause of background work that began before this instance, by the platform's clock. */
  readonly pausedUntilMs?: number | undefined;
  /** Overrides single values of DEFAULT_LIMITS. */
  readonly limits?: Partial<ReplicationLimits> | undefined;
}

export interface ShardReplicaPorts {
  readonly storage: ReplicaStorage;
  readonly transport: ReplicaTransport;
  readonly timers: ReplicaTimers;
  readonly ownership: Ownership;
  /** Restarts the instance from its storage, after it has broken an invariant or lost access to the storage. */
  readonly restart: (error: unknown) => void;
  /**
   * Asks the Directory for the topology. Called if the known topology may be outdated, or this replica may have been
   * removed.
   */
  readonly topologySuspected?: (() => void) | undefined;
  /**
   * Wakes the shard that gives a slot to this one. Called at most every WAKE_EVERY_MS. Race: the leader of that shard
   * may have decided to give the slot away, and died before it told this shard. Clients already ask for the slot here,
   * so nothing else wakes the other shard.
   */
  readonly wakeUp?: ((shard: number) => void) | undefined;
  /**
   * Tells a peer the epoch of this replica's topology, so that a peer with an older one fetches and applies the newer
   * one.
   */
  readonly tellTopology?: ((member: string) => void) | undefined;
  /**
   * Has `ShardReplica.syncStandby` called after `afterMs`, by a later instance if need be. An alarm that is pending
   * already stays as it is. Absent: the shard has no standby.
   */
  readonly scheduleStandbySync?: ((backlog: StandbyBacklog, afterMs: number) => void) | undefined;
  /** Lets the simulator's checkers see the core and the store. Absent in production. */
  readonly inspector?: { started(core: ReadonlyReplica): void; batchApplied(store: Store): void } | undefined;
  /** Receives the spans of recorded traces. Absent: this replica records none. */
  readonly onSpan?: ((span: Span) => void) | undefined;
  /**
   * Called when a member's state differs from this leader's at the same log index. `isRepaired`: the member was told to
   * rebuild its state.
   */
  readonly diverged?: ((found: { member: string; index: number; isRepaired: boolean }) => void) | undefined;
  /** What this shard needs to give slots to other shards. Absent: it gives none away. */
  readonly moves?: MovePort | undefined;
  /** Absent: the cluster has one shard. */
  readonly shards?: ShardPort | undefined;
}

/**
 * Minimum time between two calls that wake the source of a slot. Clients may often ask for a slot that is still on its
 * way here.
 */
export const WAKE_EVERY_MS = 1_000;

const NEVER = Number.POSITIVE_INFINITY;

/** An epoch that no topology has reached: it is greater than all of them. */
const NOT_YET = Number.POSITIVE_INFINITY;

export { memberId, replicaOf };

export class ReplicaContext {
  readonly options: ShardReplicaOptions;
  readonly ports: ShardReplicaPorts;
  readonly core: Replica;
  readonly driver: Driver;
  readonly leadership: Leadership;
  /** Whether this replica only answers reads, and is no member of the group. */
  readonly isReadReplica: boolean;
  readonly admission: Admission;
  /** Popularity of keys. Followers keep it too, because they may lead next. */
  readonly eviction: EvictionPolicy;
  readonly hotKeys: HotKeys;
  readonly fills: FillLeases;
  readonly hits = new HitCounter();
  readonly held: HeldReplies;
  readonly locks: LockQueue = new LockQueue(this);
  readonly expiry: ExpiryGuard = new ExpiryGuard(this);
  readonly background: BackgroundPause;
  readonly telemetry: ReplicaTelemetry;
  /** Measures the billed time of this object. */
  readonly activity: ActivityMeter;
  #wokenMs = Number.NEGATIVE_INFINITY;
  /**
   * The last result of `#allRecordedIn`, which is `epoch`. It was computed from `past` and the topology of `seenEpoch`.
   */
  #recorded: { past: readonly ShardPosition[]; seenEpoch: number; epoch: number } = {
    past: [],
    seenEpoch: 0,
    epoch: 0,
  };
  /** The replica's data. A snapshot replaces this object when it is installed. */
  store: Store;
  readonly counters = {
    mutations: 0,
    batches: 0,
    /** Number of calls of any kind. The platform bills each of them. */
    requests: 0,
    reads: 0,
    reads_hit: 0,
    reads_missed: 0,
    /** Number of reads that edges answered from their copies, as far as edges have reported them. */
    reads_copied: 0,
    /** Number of calls that edges made for clients. The Workers got at least as many requests. */
    client_requests: 0,
    requests_shed: 0,
    purges: 0,
    lease_renewals: 0,
    snapshot_parts_sent: 0,
    elections: 0,
    checkpoints: 0,
    snapshots_sent: 0,
    snapshots_installed: 0,
    /** Number of received parts of snapshots whose checksum did not match. */
    parts_damaged: 0,
    /**
     * Number of members' states that this leader has compared with its own. `divergences`: number of states that
     * differed. `repairs`: number of members that were told to rebuild their state.
     */
    states_compared: 0,
    divergences: 0,
    repairs: 0,
    rows_reclaimed: 0,
    rows_evicted: 0,
    slots_given: 0,
    slots_taken: 0,
    moves_broken_off: 0,
  };
  /** Whether a write or a purge has found no room since the last whole pass of housekeeping. */
  isCapacityAwaited = false;

  constructor(
    options: ShardReplicaOptions,
    ports: ShardReplicaPorts,
    driver: Driver,
    store: Store,
    activity = new ActivityMeter(ports.timers),
  ) {
    this.activity = activity;
    this.options = options;
    this.ports = ports;
    this.core = driver.core;
    this.driver = driver;
    this.isReadReplica = isReadReplica(options.replica);
    this.leadership = new Leadership(driver.core);
    this.store = store;
    this.admission = new Admission(this);
    this.held = new HeldReplies(this);
    // Clients do not know the start time, so they cannot predict this seed. A random number would change the elections
    // of a seeded simulation.
    const seed = hash32(`${options.name} ${ports.timers.now()}`);
    this.eviction = new EvictionPolicy(seed);
    this.background = new BackgroundPause(options.pausedUntilMs);
    this.telemetry = new ReplicaTelemetry(ports.timers.now(), options.settings?.HALO_SLOW_MS);
    this.fills = new FillLeases(this);
    this.hotKeys = new HotKeys(options.settings?.HALO_HOT_KEY_PER_SECOND ?? Number.POSITIVE_INFINITY, seed);
  }

  get waitingWork(): WaitingWork {
    const { core, driver, leadership, ports, store } = this;
    const leader = core.leaderStatus(ports.timers.now());
    return {
      "requests that wait for a leader": leadership.waiting,
      "calls to other replicas": driver.openCalls,
      "bytes of uncommitted entries": leader?.uncommittedBytes ?? 0,
      "replies that wait for read replicas": this.held.waiting,
      "reads that wait for a majority": leader?.pendingReads ?? 0,
      "bytes of unwritten rows, without the rows": store.dirtyKeys === 0 ? store.dirtyBytes : 0,
    };
  }

  get role(): ReplicaRole {
    const { role, isVoter } = this.core.status;
    if (role === "leader") return "leader";
    if (role === "follower") return isVoter ? "follower" : "learner";
    return "candidate";
  }

  /**
   * Says which replica answers, and how much of the log it has applied. `epoch`: epoch of the topology by which the
   * edge routed the request.
   */
  provenance(epoch: number): Provenance {
    const { shard, replica } = this.options;
    const from = { shard, replica, role: this.role, term: this.core.status.term, index: this.core.status.appliedIndex };
    const { slots } = this.store.shardMetadata;
    return slots.past.length === 0 || epoch >= this.#allRecordedIn(slots) ? from : { ...from, past: slots.past };
  }

  /**
   * Epoch of a topology that records every move by which a slot came here. NOT_YET: the newest topology does not record
   * all of them. A client that has seen this epoch needs no `past`, because replicas of a former owner return no old
   * values to it. If they know that topology too, they refuse the request. If not, they ask their leader
   * (`ReadPath.serve`).
   */
  #allRecordedIn(slots: SlotTable): number {
    const { view, epoch } = this.ports.ownership;
    const known = this.#recorded;
    if (known.past === slots.past && (known.epoch < NOT_YET || known.seenEpoch === epoch)) return known.epoch;
    let isRecorded = true;
    for (const { slot, since } of slots.records()) isRecorded &&= view.movedAt(slot) >= since;
    this.#recorded = { past: slots.past, seenEpoch: epoch, epoch: isRecorded ? epoch : NOT_YET };
    return this.#recorded.epoch;
  }

  /**
   * The shard's time. This is the leader's clock, because the leader stamps batches. A follower counts on from the
   * leader's last message, at the slowest rate that the leader's clock may have. So a follower is never ahead, and no
   * entry expires early.
   */
  clockAt(nowMs: number): number {
    const { leaderClock, role } = this.core.status;
    if (role === "leader") return Math.max(nowMs, this.store.clockMs);
    if (leaderClock === undefined) return this.store.clockMs;
    const sinceMs = Math.floor((nowMs - leaderClock.receivedMs) * (1 - CLOCK_DRIFT_MAX));
    return Math.max(leaderClock.sentAtMs + sinceMs, this.store.clockMs);
  }

  /**
   * Whether a read replica must leave a strong read of the entry to the leader: the entry expires or becomes stale at about
   * this time, and only the leader's clock can tell.
   */
  mayHaveChanged(entry: Entry | undefined, nowMs: number): boolean {
    if (!this.isReadReplica || entry === undefined) return false;
    const { expiresMs = NEVER, extras } = entry;
    const { staleMs = NEVER, staleWhileRevalidateMs = 0 } = extras ?? {};
    const clockMs = this.clockAt(nowMs);
    const changes = [expiresMs, staleMs, staleMs + staleWhileRevalidateMs].filter((atMs) => atMs > clockMs);
    const nextMs = Math.min(...changes);
    return nextMs < NEVER && nextMs <= this.#latestClockAt(nowMs);
  }

  /** The latest time that the leader's clock may show. Infinite: not known. */
  #latestClockAt(nowMs: number): number {
    const { leaderClock } = this.core.status;
    if (leaderClock?.asOfMs === undefined) return Number.POSITIVE_INFINITY;
    return Math.ceil(leaderClock.sentAtMs + (nowMs - leaderClock.asOfMs) * (1 + CLOCK_DRIFT_MAX));
  }

  /** Why this replica refuses the request. Undefined: the replica may serve it. */
  headerRefusal(header: RequestHeader, key: string): Refusal | undefined {
    return this.shardRefusal(header) ?? this.slotRefusal(header.slot, key);
  }

  shardRefusal(header: ShardHeader): Refusal | undefined {
    if (header.v !== PROTOCOL_VERSION) {
      return { status: "invalid", reason: `protocol version ${header.v}: expected ${PROTOCOL_VERSION}` };
    }
    if (header.to !== this.options.name)
      return { status: "invalid", reason: `this is ${this.options.name}, not ${header.to}` };
    return this.#placementRefusal(header.epoch);
  }

  slotRefusal(slot: number, key: string): Refusal | undefined {
    if (slotOf(key) !== slot) return { status: "invalid", reason: `slot ${slot} is not the slot of the key` };
    // A read replica may have slept for long. It first gets the newest log, and then checks the owner as it answers.
    return this.isReadReplica ? undefined : this.ownerRefusal(slot);
  }

  /**
   * Why this replica does not serve the slot at this moment. Undefined: it serves the slot. The applied log decides,
   * not the topology.
   *
   * Race: a slot may leave this shard and come back. A follower that has applied neither move still returns old values.
   * That is safe. A client that has seen newer values either routes by a topology that knows the last move, or has a
   * bookmark from after the first move.
   */
  ownerRefusal(slot: number): Refusal | undefined {
    const { core, options, ports, store } = this;
    const { ownership } = ports;
    const { slots } = store.shardMetadata;
    const isListed = ownership.lists(options.shard, slot);
    const movedAt = ownership.view.movedAt(slot);
    const isOwned = slots.isBootstrapped ? slots.owns(slot) : isListed;
    if (isOwned && slots.ownedSince(slot) >= movedAt) return undefined;
    const moved = this.movedSlot(slot);
    // The topology records a move some time after the logs have made it.
    if (moved !== undefined && moved.epoch > movedAt) return ownership.wrongOwner(moved);
    if (!isListed && !slots.isArriving(slot)) return ownership.wrongOwner();
    if (core.status.role !== "leader") return this.notLeader();
    this.#wakeSourceOf(slot);
    return this.unavailable("the slot is on its way to this shard");
  }

  #wakeSourceOf(slot: number): void {
    const nowMs = this.ports.timers.now();
    const source = this.store.shardMetadata.slots.record(slot)?.peer;
    if (source === undefined || nowMs < this.#wokenMs + WAKE_EVERY_MS) return;
    this.#wokenMs = nowMs;
    this.ports.wakeUp?.(source);
  }

  /** Where the slot has moved, by this shard's log. */
  movedSlot(slot: number): MovedSlot | undefined {
    const record = this.store.shardMetadata.slots.record(slot);
    if (record?.state !== "moved") return undefined;
    return { slot, shard: record.peer, epoch: record.move };
  }

  /**
   * Why an edge that routes by `epoch` should call another replica of the shard. Undefined: this replica may answer.
   */
  #placementRefusal(epoch: number): Refusal | undefined {
    const { core, options, ports } = this;
    const { members, since } = ports.ownership.listed(options.shard);
    if (this.isReadReplica) return members.length === 0 ? ports.ownership.wrongOwner() : undefined;
    const leads = core.status.role === "leader";
    // A leader that the topology no longer lists serves until it has transferred its leadership: no other replica can.
    if (!leads && !members.includes(core.status.id)) return ports.ownership.wrongOwner();
    if (epoch < since) {
      // While members change, edges with an older topology still find replicas that they know. They get the new
      // topology when the change is over, or if the leader was added after their epoch.
      const isOver = core.status.isMembershipCommitted && isMembershipOf(members, core.status.membership);
      const isLeaderNew = core.status.leader !== undefined && placedIn(core.status.leader) > epoch;
      if (isOver || (isLeaderNew && !leads)) return ports.ownership.wrongOwner();
    }
    // A learner may still lack most of the data, and so may a replica whose storage has lost some.
    return core.status.isVoter && core.status.lost === undefined ? undefined : this.notLeader();
  }

  /**
   * Waits until a leader is known. Returns a refusal if another replica leads, or if no leader is elected in time.
   * Undefined: this replica leads.
   */
  async awaitLeadership(deadlineMs: number): Promise<Refusal | undefined> {
    const { core } = this;
    if (this.isReadReplica) return this.notLeader();
    if (core.status.likelyLeader === undefined || core.status.suspectsLeader) {
      const waitMs = Math.min(deadlineMs, this.ports.timers.now() + LEADER_WAIT_MS);
      const known = this.leadership.await(waitMs);
      this.driver.turn((nowMs) => {
        core.wake(nowMs);
        core.tick(nowMs);
      });
      if (!(await known)) return this.unavailable("no leader was elected in time");
    }
    return core.status.role === "leader" ? undefined : this.notLeader();
  }

  /** Called between turns when the leader refuses a request for want of room. Gives housekeeping a turn to make some. */
  askForCapacity(): void {
    this.isCapacityAwaited = true;
    if (!this.core.status.quiescent) return;
    this.driver.turn((nowMs) => {
      this.core.noteActivity("work", nowMs);
    });
  }

  /** The refusal of a write that was certainly not applied. */
  notApplied(reason: string): Refusal {
    return this.core.status.role === "leader" ? this.unavailable(reason) : this.notLeader();
  }

  notLeader(): Refusal {
    return { status: "not_leader", leader: replicaOf(this.core.status.likelyLeader), term: this.core.status.term };
  }

  unavailable(reason: string): Refusal {
    return {
      status: "unavailable",
      reason,
      term: this.core.status.term,
      leader: replicaOf(this.core.status.likelyLeader),
    };
  }
}

// One replica of one shard: the replication core under its driver, and the parts that use it, such as reads, writes and
// checkpoints. Platform-free: the simulator runs this class, and cache-replica.ts runs it in a Durable Object.

import type { SlowEntry } from "../../common/telemetry/slow-log.ts";
import { isReadReplica } from "../../routing/regions/read-replicas.ts";
import { ROUND_TRIP_MARGIN, widestRoundTripMs } from "../../routing/regions/region-distance.ts";
import { DEFAULT_LIMITS, type ReplicationConfig } from "../raft/config.ts";
import { Replica } from "../raft/replica.ts";
import type { KeyMutation } from "../store/command.ts";
import { commandOf } from "../store/commands/table.ts";
import { targetsOf } from "../store/commands/transaction.ts";
import { Store } from "../store/store.ts";
import {
  type BatchReply,
  type BatchRequest,
  DEFAULT_URGENCY,
  type FillReply,
  type FillRequest,
  type MoveReply,
  type MoveRequest,
  type PartReply,
  type PartRequest,
  type PurgeReply,
  type PurgeRequest,
  type ReadReply,
  type ReadRequest,
  type Refusal,
  type ReplicaStatus,
  type ScanReply,
  type ScanRequest,
  type StatusRequest,
  type SuspectRequest,
  type WriteReply,
  type WriteRequest,
} from "../wire/protocol.ts";
import type { StepRequest } from "../wire/transaction-step.ts";
import { Driver, NO_LOG, NO_LOG_LIMITS } from "./driver.ts";
import { GroupWaker } from "./leadership/group-waker.ts";
import { MembershipKeeper } from "./leadership/membership-keeper.ts";
import { Checkpoints } from "./maintenance/checkpoints.ts";
import { Housekeeper } from "./maintenance/housekeeper.ts";
import { StateChecks } from "./maintenance/state-checks.ts";
import { MoveTarget } from "./migration/move-target.ts";
import { SlotMover } from "./migration/slot-mover.ts";
import type { PeerMessage } from "./peer-message.ts";
import type { Pong, SnapshotPart, SnapshotPartReply, StandbyBacklog } from "./ports.ts";
import { StandbySync } from "./read-replicas/standby-sync.ts";
import { FillPath } from "./reads/fill-path.ts";
import { ReadPath } from "./reads/read-path.ts";
import { fitting } from "./reads/read-together.ts";
import { ScanPath } from "./reads/scan-path.ts";
import {
  memberId,
  ReplicaContext,
  replicaOf,
  type ShardReplicaOptions,
  type ShardReplicaPorts,
} from "./replica-context.ts";
import { statusOf } from "./status.ts";
import { ActivityMeter } from "./telemetry/activity.ts";
import { RequestWatch } from "./telemetry/request-watch.ts";
import { Transactions } from "./transactions/transactions.ts";
import type { WaitingWork } from "./waiting-work.ts";
import { BatchPath } from "./writes/batch-path.ts";
import { RateGate } from "./writes/load-gate.ts";
import { PurgePath } from "./writes/purge-path.ts";
import { WritePath } from "./writes/write-path.ts";

/** Minimum time between two checks of the deadlines of waiting requests. */
const EXPIRY_INTERVAL_MS = 20;

/**
 * Urgency of writes to a hot key (0 is served first, 7 last). Writes that ask to be served even later keep their own
 * urgency. Writes to a hot key are refused once the replica has 70 % of the load that it accepts.
 */
export const HOT_WRITE_URGENCY = 5;

export class ShardReplica {
  readonly #context: ReplicaContext;
  readonly #reads: ReadPath;
  readonly #writes: WritePath;
  readonly #batches: BatchPath;
  readonly #fills: FillPath;
  readonly #purges: PurgePath;
  readonly #scans: ScanPath;
  readonly #checkpoints: Checkpoints;
  readonly #housekeeper: Housekeeper;
  readonly #members: MembershipKeeper;
  readonly #states: StateChecks;
  readonly #gate: RateGate | undefined;
  readonly #mover: SlotMover;
  readonly #target: MoveTarget;
  readonly #watch: RequestWatch;
  readonly #waker: GroupWaker;
  readonly #standby: StandbySync;
  readonly #transactions: Transactions;
  #lastExpiryMs = Number.NEGATIVE_INFINITY;

  constructor(options: ShardReplicaOptions, given: ShardReplicaPorts) {
    const activity = new ActivityMeter(given.timers);
    const ports = { ...given, timers: activity.timers, transport: activity.transport(given.transport) };
    const { storage, transport, timers } = ports;
    const isReader = isReadReplica(options.replica);
    const regions = ports.ownership.placed(options.shard).map(({ region }) => region);
    const roundTripMsMax = ROUND_TRIP_MARGIN * widestRoundTripMs([...regions, options.region]);
    const config: ReplicationConfig = {
      ...DEFAULT_LIMITS,
      ...options.limits,
      ...(isReader ? NO_LOG_LIMITS : {}),
      ...options.timing,
      campaignMs: Math.max(options.timing.campaignMs, roundTripMsMax),
      roundTripMsMax,
      id: memberId(options),
      random: options.random,
    };
    const core = new Replica(config, storage, storage.checkpointIndex, timers.now());
    const driver = new Driver(core, isReader ? NO_LOG : storage, transport, timers, {
      apply: (entry) => {
        this.#writes.apply(entry);
        if (entry.kind === "batch") ports.inspector?.batchApplied(this.#context.store);
        this.#states.applied(entry.index);
        this.#standby.applied(entry);
        this.#checkpoints.applied(entry.index);
      },
      readConfirmed: (id, index) => this.#reads.confirm(id, index),
      snapshotNeeded: (id) => this.#checkpoints.sendSnapshot(id),
      outgoing: (message) => this.#states.outgoing(message),
      incoming: (message) => {
        this.#states.incoming(message);
        // A member says that this replica is not in the group.
        if (message.kind === "pre_vote_reply" && message.stranger) ports.topologySuspected?.();
      },
      turnEnded: () => this.#turnEnded(),
      isBusy: () => {
        const { held, leadership } = this.#context;
        return this.#reads.waiting > 0 || this.#writes.isBusy || held.waiting > 0 || leadership.isAwaited;
      },
      dueMs: () => this.#context.locks.nextDeadlineMs,
      fatal: ports.restart,
    });
    this.#context = new ReplicaContext(
      options,
      ports,
      driver,
      new Store(storage, storage.checkpointState, options.store),
      activity,
    );
    this.#watch = new RequestWatch(this.#context);
    this.#reads = new ReadPath(this.#context);
    this.#writes = new WritePath(this.#context);
    this.#members = new MembershipKeeper(this.#context, this.#writes.limits);
    this.#batches = new BatchPath(this.#context, this.#reads, this.#writes);
    this.#fills = new FillPath(this.#context, this.#reads, this.#writes);
    this.#purges = new PurgePath(this.#context, this.#writes);
    this.#scans = new ScanPath(this.#context, this.#reads);
    this.#states = new StateChecks(this.#context);
    this.#standby = new StandbySync(this.#context);
    this.#checkpoints = new Checkpoints(this.#context, this.#standby, (index) => {
      this.#states.replaced();
      this.#writes.replacedBySnapshot(index);
      this.#context.held.replaced();
    });
    this.#housekeeper = new Housekeeper(this.#context);
    this.#housekeeper.onProposed = (index, term, batch) => this.#writes.noteHousekeeping(index, term, batch);
    const perSecondMax = options.settings?.HALO_REPLICA_REQUESTS_PER_SECOND ?? Number.POSITIVE_INFINITY;
    this.#gate = Number.isFinite(perSecondMax) ? new RateGate(perSecondMax) : undefined;
    this.#mover = new SlotMover(this.#context, this.#writes);
    this.#target = new MoveTarget(this.#context, this.#writes);
    this.#waker = new GroupWaker(this.#context, this.#members, this.#mover);
    this.#transactions = new Transactions(this.#context, this.#reads, this.#writes, this.#waker);
    ports.inspector?.started(core);
    // Applies entries that the storage knows to be committed, and starts the timers unless the group is quiescent.
    driver.turn((nowMs) => core.tick(nowMs));
  }

  // --- the edge's calls ---

  read(request: ReadRequest): ReadReply | Promise<ReadReply> {
    this.#waker.checkLeader(request.slot);
    if (request.level === "strong") this.#waker.askForLeader();
    const shed = this.#shed(request.urgency);
    if (shed !== undefined) return shed;
    const { held } = this.#context;
    const reply = held.hold(this.#reads.read(request), (ready) => (isStrong(ready) ? held.slotsServed([request]) : []));
    // The platform's clock stands still within a turn, so a reply without a wait takes 0 ms. Only a trace needs to
    // record it.
    if (!(reply instanceof Promise) && request.trace === undefined) return reply;
    const { level, key } = request;
    const watched = { operation: "read", level, key, trace: this.#watch.traceOf(request.trace) };
    if (reply instanceof Promise) return this.#watch.timed(watched, reply);
    this.#watch.ended(watched, reply.status, this.#nowMs);
    return reply;
  }

  /**
   * Serves reads that an edge sent in one call. A reply is undefined if its read has to wait while others do not, or if
   * its value does not fit into TOGETHER_BYTES_MAX. The edge then sends that read alone. Returns a promise only if all
   * reads wait.
   */
  readTogether(
    requests: readonly ReadRequest[],
  ): readonly (ReadReply | undefined)[] | Promise<readonly (ReadReply | undefined)[]> {
    const replies = requests.map((request) => this.read(request));
    if (replies.every((reply) => reply instanceof Promise)) return Promise.all(replies).then(fitting);
    return fitting(
      replies.map((reply) => {
        if (!(reply instanceof Promise)) return reply;
        // The edge sends this read again, so nothing waits for this attempt, and its failure is ignored.
        reply.catch(() => undefined);
        return undefined;
      }),
    );
  }

  write(request: WriteRequest): Promise<WriteReply> {
    this.#waker.checkLeader(request.slot);
    this.#waker.askForLeader();
    const ranked = this.#isHotWrite(request) ? withHotKeyUrgency(request) : request;
    const shed = this.#shed(ranked.urgency);
    const { held } = this.#context;
    const shown = (ready: WriteReply) => (ready.status === "ok" ? slotsOf(request.mutation) : []);
    if (shed !== undefined) return Promise.resolve(held.hold(this.#writes.firstAnswer(request) ?? shed, shown));
    const { kind: operation, key } = request.mutation;
    const trace = this.#watch.traceOf(request.trace);
    const traced = trace === undefined ? ranked : { ...ranked, trace: trace.traceparent };
    const { mutation } = traced;
    const reply =
      mutation.kind === "transaction"
        ? this.#transactions.coordinator.run(traced, mutation)
        : this.#writes.write(traced);
    return this.#watch.timed({ operation, level: null, key, trace }, held.hold(reply, shown));
  }

  /**
   * Whether the write counts as a write to a hot key.
   */
  #isHotWrite({ mutation }: WriteRequest): boolean {
    return commandOf(mutation).allowsHotKeys !== true && this.#context.hotKeys.isWriteHot(mutation.key, this.#nowMs);
  }

  batch(request: BatchRequest): Promise<BatchReply> {
    const [first] = request.operations;
    if (first !== undefined) this.#waker.checkLeader(first.slot);
    const shed = this.#shed(request.urgency);
    const { held } = this.#context;
    const shown = (ready: BatchReply) => (isStrong(ready) ? held.slotsServed(request.operations) : []);
    if (shed !== undefined) return Promise.resolve(held.hold(this.#batches.withFirstAnswers(request, shed), shown));
    const trace = this.#watch.traceOf(request.trace);
    return this.#watch.timed(
      { operation: "batch", level: request.level, key: null, trace },
      held.hold(this.#batches.run(request), shown),
    );
  }

  fill(request: FillRequest): Promise<FillReply> {
    const { counters, held } = this.#context;
    counters.client_requests++;
    return held.hold(this.#fills.fill(request), () => held.slotsServed([request]));
  }

  scan(request: ScanRequest): ScanReply | Promise<ScanReply> {
    const shed = this.#shed(request.urgency);
    if (shed !== undefined) return shed;
    const { held } = this.#context;
    return held.hold(this.#scans.scan(request), (ready) =>
      isStrong(ready) && held.isNamespaceServed(request.namespace) ? "all" : [],
    );
  }

  purge(request: PurgeRequest): Promise<PurgeReply> {
    const { counters, held } = this.#context;
    counters.client_requests++;
    const trace = this.#watch.traceOf(request.trace);
    const reply = held.hold(this.#purges.purge(request), () => {
      return request.scopes.some(({ namespace }) => held.isNamespaceServed(namespace)) ? "all" : [];
    });
    return this.#watch.timed({ operation: "purge", level: null, key: null, trace }, reply);
  }

  part(request: PartRequest): PartReply | Promise<PartReply> {
    return this.#reads.part(request);
  }

  /** Called when an edge reports that the leader does not answer it. */
  suspect(request: SuspectRequest): Promise<void> {
    return this.#waker.suspect(request);
  }

  status({ wantsStates, wakes }: Pick<StatusRequest, "wantsStates" | "wakes"> = {}): ReplicaStatus {
    if (wakes === true) this.#waker.wakeOwnGroup();
    const status = statusOf(this.#context, this.#checkpoints, this.#members);
    return {
      ...status,
      standby: this.#standby.status,
      ...(status.role === "leader" ? { moves: this.#mover.status } : {}),
      ...(wantsStates === true ? { states: this.#states.all() } : {}),
    };
  }

  /** Numbers of things that have begun and not ended, by kind. All are 0 while the group is at rest. */
  get waitingWork(): WaitingWork {
    return {
      ...this.#context.waitingWork,
      ...this.#writes.waitingWork,
      ...this.#checkpoints.waitingWork,
      ...this.#mover.waitingWork,
      ...this.#transactions.waitingWork,
      "waiting reads": this.#reads.waiting,
      "copies that were promised room": this.#target.promised,
    };
  }

  /** Returns the last slow requests, newest first. */
  slowLog(limit: number): readonly SlowEntry[] {
    return this.#context.telemetry.slowLog.list(limit);
  }

  /** Counts a call of any kind, because the platform bills each of them. */
  noteRequest(): void {
    this.#context.counters.requests++;
  }

  /**
   * Starts to transfer leadership to another replica of the shard. False: this replica does not lead, or `to` is not a
   * voter.
   */
  transferLeadership(to: number): boolean {
    const { core, driver } = this.#context;
    const target = core.status.membership.voters.findLast((id) => replicaOf(id) === to);
    let started = false;
    if (target !== undefined) {
      driver.turn((nowMs) => {
        started = this.#members.transferLeadership(target, nowMs);
      });
    }
    return started;
  }

  /** Applies the newest topology. See GroupWaker. */
  topologyChanged(): void {
    this.#waker.topologyChanged();
  }

  /** Pauses background work for `forMs`, or resumes it if that is 0. See BackgroundPause. */
  pauseBackground(forMs: number): void {
    this.#context.background.until(this.#nowMs + forMs);
    // Without clients, nothing else would wake the group for the work that was paused.
    if (forMs === 0) this.#waker.topologyChanged();
  }

  /** Sends the standby what it may lack. Called by the alarm that `scheduleStandbySync` has set. */
  syncStandby(backlog: StandbyBacklog): Promise<void> {
    return this.#standby.sync(backlog);
  }

  /**
   * Called at a start with another HALO_STANDBY: the standby may lack everything. Returns whether a sync follows. None
   * does if the shard has no standby, or this replica has no data.
   */
  standbyChanged(): boolean {
    const { core, store } = this.#context;
    if (this.#standby.status === undefined || core.status.lastIndex === 0) return false;
    // The store's clock is the time of the last write, or 0 if none is applied.
    this.#standby.syncSoon(store.clockMs > 0 ? store.clockMs : this.#nowMs);
    return true;
  }

  /** Takes a checkpoint of everything that is applied. */
  storeAll(): void {
    this.#checkpoints.storeAll();
  }

  // --- the peers' calls ---

  receive(message: PeerMessage, trace?: string): readonly PeerMessage[] | Promise<readonly PeerMessage[]> {
    const { core, driver } = this.#context;
    const replies = driver.receive(message);
    if (message.kind === "ship_subscribe") {
      this.#waker.subscribed(message);
      // A leader without a lease first has to ask a follower.
      const isAnsweredSoon = core.status.role === "leader" && replies.length === 0;
      if (isAnsweredSoon) return driver.lateAnswerTo(message.from);
    }
    if (message.kind === "ship_append" && message.ack === "durable") this.#checkpoints.storeShipped(message.entries);
    if (message.kind === "standby_behind") this.#standby.syncSoon(this.#nowMs);
    const known = this.#watch.traceOf(trace);
    if (known !== undefined) {
      this.#watch.ended({ operation: message.kind, level: null, key: null, trace: known }, "ok", this.#nowMs);
    }
    return replies;
  }

  receiveSnapshotPart(part: SnapshotPart): SnapshotPartReply {
    return this.#checkpoints.receiveSnapshotPart(part);
  }

  /** Takes steps of a slot move from the leader of the shard that gives the slot to this one. */
  move(request: MoveRequest): Promise<MoveReply> {
    return this.#target.take(request);
  }

  /** Takes a step of a transaction from the leader of another shard. */
  transact(request: StepRequest): Promise<WriteReply> {
    return this.#transactions.take(request);
  }

  /** Throws if a newer instance of this object has replaced the current one. */
  ping(): Pong {
    this.#context.ports.storage.assertNotFenced();
    const { term, leader, lastIndex, lost } = this.#context.core.status;
    return { term, leader, lastIndex, ...(lost === undefined ? {} : { hasLostEntries: true }) };
  }

  // --- the end of a turn ---

  #turnEnded(): void {
    const { core, counters, leadership, ports, telemetry } = this.#context;
    const nowMs = ports.timers.now();
    const leader = core.leaderStatus(nowMs);
    if (leader !== undefined && telemetry.maybeRenewed(leader.quorumAckMs)) {
      counters.lease_renewals++;
    }
    if (leadership.changed()) {
      this.#housekeeper.leadershipChanged();
      this.#mover.leadershipChanged();
      this.#target.leadershipChanged();
      if (core.status.role === "leader") {
        counters.elections++;
        this.#writes.leadershipWon();
        // The new leader has to bring the members to what the topology lists, so it needs the newest topology.
        ports.topologySuspected?.();
      } else {
        this.#writes.leadershipLost();
        this.#writes.watch.wakeAll();
        this.#reads.leadershipLost();
      }
    }
    leadership.settle();
    this.#members.maybeStep(nowMs);
    this.#mover.turnEnded(nowMs);
    this.#writes.settleMoved();
    this.#writes.limits.turnEnded(nowMs);
    this.#transactions.turnEnded(nowMs);
    this.#writes.proposeBatches(nowMs);
    this.#reads.turnEnded(nowMs);
    this.#context.held.turnEnded(nowMs);
    if (nowMs - this.#lastExpiryMs >= EXPIRY_INTERVAL_MS) {
      this.#lastExpiryMs = nowMs;
      this.#reads.expire(nowMs);
      this.#writes.expire(nowMs);
      leadership.expire(nowMs);
    }
    this.#housekeeper.turnEnded(nowMs);
    this.#checkpoints.turnEnded();
    this.#states.turnEnded(nowMs);
    this.#standby.turnEnded();
  }

  /**
   * Counts a request from an edge, and refuses it if there are too many requests for its urgency. Undefined: the
   * request is accepted.
   */
  #shed(urgency: number | undefined): Refusal | undefined {
    const { counters } = this.#context;
    counters.client_requests++;
    const shed = this.#gate?.refusal(this.#nowMs, urgency);
    if (shed !== undefined) counters.requests_shed++;
    return shed;
  }

  get #nowMs(): number {
    return this.#context.ports.timers.now();
  }
}

/** Whether the reply claims to be linearizable. Only such a reply has to wait for read replicas with a lease. */
function isStrong(reply: ReadReply | BatchReply | ScanReply): boolean {
  return reply.status === "ok" && reply.level === "strong";
}

function slotsOf(mutation: KeyMutation): readonly number[] {
  return targetsOf(mutation).map(({ slot }) => slot);
}

/** Lowers the urgency of a write to a hot key. So it is refused while there is still room for writes of other keys. */
function withHotKeyUrgency(request: WriteRequest): WriteRequest {
  return { ...request, urgency: Math.max(request.urgency ?? DEFAULT_URGENCY, HOT_WRITE_URGENCY) };
}

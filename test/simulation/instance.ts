// One running instance of a replica: the production ShardReplica on simulated ports, with the platform's output gate. What
// it writes in one event becomes durable together, a little later; whatever it sends after a write waits for that.

import { InvariantError } from "../../common/invariant.ts";
import { ObjectTimers } from "../../common/time/object-timers.ts";
import type { ReplicaTimers } from "../../common/time/port.ts";
import { TopologyWatch } from "../../durable/object/topology-watch.ts";
import { DamagedStorageError } from "../../durable/persistence/port/damage.ts";
import { SqlReplicaStorage } from "../../durable/persistence/sql-storage.ts";
import type { LogEntry } from "../../durable/raft/log/entry.ts";
import type { ReadonlyRaftNode } from "../../durable/raft/raft-node.ts";
import type { Role } from "../../durable/raft/status.ts";
import { Ownership } from "../../durable/shard/host/ownership.ts";
import type { MovePort, MoveRecord, ReplicaTransport, ShardPort } from "../../durable/shard/host/ports.ts";
import { ShardReplica } from "../../durable/shard/shard-replica.ts";
import type { Store } from "../../durable/store/store.ts";
import { KeptStubs } from "../../durable/wire/kept-stubs.ts";
import type { PeerMessage } from "../../durable/wire/peer-message.ts";
import type { ReadReply, ReadRequest, WriteReply, WriteRequest } from "../../durable/wire/protocol.ts";
import type { MovesReply } from "../../durable/wire/topology-replies.ts";
import { type Call, unsupportedIn } from "../../durable/wire/unsupported.ts";
import { isReadReplica } from "../../routing/topology/read-replicas.ts";
import { memberId } from "../../routing/topology/replica-name.ts";
import type { SlotMove, Topology } from "../../routing/topology/topology.ts";
import { HeldClock } from "../../tools/platform/held-clock.ts";
import type { MessageKind } from "../support/network.ts";
import { SMALL_STORAGE } from "../support/small-storage.ts";
import type { SqliteDisk } from "../support/sqlite-disk.ts";
import type { WorkReport } from "./checkers/quiescence.ts";
import type { DiskWrite } from "./disk.ts";
import { FIRST_DEPTH } from "./platform.ts";
import type { ReplicaFault } from "./replica-faults.ts";
import type { ReplicaHost } from "./replica-host.ts";
import { type Caller, type CallOptions, OutgoingCalls, type Stub } from "./rpc.ts";
import { SimStorage, StorageBrokenError, StorageGoneError, StorageLimitError } from "./sim-storage.ts";
import { SqlMirror } from "./sql-mirror.ts";

const CRASH_NAMES = {
  before: "crash before a persist",
  between: "crash between a persist and what waits for it",
  after: "crash after a persist and its messages",
} as const;

const RECOVERY_NAMES = {
  cut: "damaged log cut off",
  begin_anew: "replica begun anew after damage",
} as const;

interface Unit {
  readonly number: number;
  readonly writes: readonly DiskWrite[];
  /** The turn of the host's SQLite, where it has one, that holds the same. */
  readonly turn: number;
}

export class Instance implements Caller {
  readonly host: ReplicaHost;
  /** Counts the instances of a host, from 1. */
  readonly incarnation: number;
  readonly storage: SimStorage;
  readonly replica: ShardReplica;
  /** What it routes by; an instance that was superseded knows only what it learned itself. */
  readonly ownership: Ownership;
  readonly watch: TopologyWatch;
  readonly core: ReadonlyRaftNode;
  /** The store that the newest batch was applied to; a snapshot replaces it. */
  store: Store | undefined;
  isAlive = true;
  readonly hasNewCode: boolean;
  depth = FIRST_DEPTH;
  readonly outgoing = new OutgoingCalls();
  /** Superseded: running on, without its storage. */
  isZombie = false;
  /** Probability that a caller who asks for this replica is sent to this zombie, by caller. */
  readonly reachedBy = new Map<string, number>();
  /** Units that have become durable. */
  durableUnits = 0;
  readonly #platformClock: HeldClock;
  /** Calls that it has not answered yet: told when it dies. */
  readonly openCalls = new Set<{ broken(): void }>();
  // What the checkers have seen of it.
  seenApplied: number;
  /** Applied, but nothing that tells of it can have left yet: what is counted on may not be durable here. */
  /** What an only voter does in its own name: nothing that tells of it leaves before it is durable, so only then it counts. */
  unproven: { readonly unit: number; readonly prove: () => void }[] = [];
  unpublished: { readonly entry: LogEntry | undefined; readonly index: number; readonly unit: number }[] = [];
  seenTerm = 0;
  seenRole = "";
  seenAsleep: boolean | undefined;
  seenVoters = 0;
  /** Term in which it has sent entries as the leader. */
  toldTerm = 0;
  /** Highest term in which it has asked for votes. */
  seenCandidacy = 0;

  readonly #label: string;
  readonly #zombieLabel: string;
  readonly #stubs = new KeptStubs<ReplicaHost, Stub>(
    () => ({ depth: this.depth }),
    () => this.host.world.loop.nowMs,
  );
  #openWrites: DiskWrite[] = [];
  #pending: Unit[] = [];
  #closedUnits = 0;
  #lastDurableAtMs = 0;
  #durableTurn = 0;
  #lastVote = "";
  #voteUnit = 0;
  #held: { readonly unit: number; readonly send: () => void }[] = [];

  constructor(host: ReplicaHost, incarnation: number) {
    const { world } = host;
    this.host = host;
    this.incarnation = incarnation;
    this.hasNewCode = host.hasNewCode;
    this.#label = `${host.name}#${incarnation}`;
    this.#zombieLabel = `${this.#label}z`;
    this.storage = new SimStorage(
      host.disk.copy(),
      (write) => this.#openWrites.push(write),
      (entries) => this.#onAppend(entries),
    );
    this.storage.coverage = world.coverage;
    this.storage.assertWritable = (grows) => host.assertWritable(grows);
    this.storage.partRows = world.config.snapshotPartRows ?? this.storage.partRows;
    this.storage.onDamage = (error) => this.#fail(error);
    if (this.storage.recovered !== undefined) world.coverage.count(RECOVERY_NAMES[this.storage.recovered.kind]);
    if (this.storage.hadUnsavedRows) world.coverage.count("unsaved checkpoint dropped at the start");
    this.storage.onReplaced = () => {
      this.store = undefined;
    };
    this.seenApplied = Math.min(world.checks.appliedBefore(host), this.storage.checkpointIndex);
    this.#platformClock = new HeldClock({
      now: () => host.clock.at(world.loop.nowMs),
      after: (ms, run) => this.#after(ms, run),
      event: () => world.loop.count,
      isHeldBack: world.platform.profile?.isClockHeldBack,
    });
    const timers = this.#timerPort();
    this.ownership = new Ownership(host.topology);
    this.watch = new TopologyWatch({
      ownership: this.ownership,
      read: () => world.readDirectory(this),
      onError: () => undefined,
      store: (topology) => {
        if (!this.storage.isGone) host.topology = topology;
      },
      onInstalled: () => this.#soon(() => this.replica.topologyChanged()),
      timers,
    });
    const { timing, checkpoints, queue, hotKeyPerSecond, requestsPerSecondMax, readReplicas, standby } = world.config;
    const random = world.random.fork(`${host.name}#${incarnation}`);
    let core: ReadonlyRaftNode | undefined;
    this.replica = new ShardReplica(
      {
        ...host.options,
        timing,
        checkpoints,
        limits: world.limits,
        queue,
        moveLimits: world.config.moveLimits,
        moveGiveUp: world.config.moveGiveUp,
        hotKeyPerSecond: hotKeyPerSecond ?? Number.POSITIVE_INFINITY,
        settings: {
          HALO_REPLICA_REQUESTS_PER_SECOND: requestsPerSecondMax,
          HALO_READ_REPLICAS: readReplicas,
          HALO_STANDBY: standby?.region,
          HALO_STANDBY_SECONDS: standby?.seconds,
        },
        storage: world.storage,
        checkEntries: 8,
        random: () => random.next(),
      },
      {
        storage: host.sqlite === undefined ? this.storage : this.#mirrored(host.sqlite),
        transport: this.#transport(),
        timers,
        ownership: this.ownership,
        memory: world.isolate,
        restart: (error) => this.#fail(error),
        topologySuspected: () => this.watch.suspect(),
        wakeUp: (shard) => this.#wakeUp(shard),
        tellTopology: (member) => this.#tellTopology(world.member(host.options.shard, member)),
        moves: this.#movePort(),
        shards: this.#shardPort(),
        scheduleStandbySync: standby === undefined ? undefined : (...reminder) => host.remind(...reminder),
        inspector: {
          started: (started) => {
            core = started;
          },
          batchApplied: (store) => {
            this.store = store;
          },
        },
        diverged: ({ member, index }) =>
          world.checks.report("state machine equality", `${this.label} finds that ${member} differs at ${index}`),
      },
    );
    if (core === undefined) throw new Error("the replica has not shown its core");
    this.core = core;
  }

  /** Of its machine. A zombie runs on another one than its successor, or there could not be two. */
  get name(): string {
    return this.isZombie ? this.#zombieLabel : this.host.name;
  }

  get label(): string {
    return this.isZombie ? this.#zombieLabel : this.#label;
  }

  /** All counts are 0 a minute after the last request. */
  get workReport(): WorkReport {
    const waiting = {
      ...this.replica.pendingWork,
      timers: this.#platformClock.pending,
      "calls without an answer": this.openCalls.size,
      "cores with a timer": Number.isFinite(this.core.status.nextDeadlineMs) ? 1 : 0,
    };
    return { name: this.label, waiting };
  }

  /** Whether the platform keeps the object in memory, and bills it: a call or a timer is pending. */
  get isInUse(): boolean {
    return (
      this.#platformClock.pending > 0 ||
      this.openCalls.size > 0 ||
      (this.replica.pendingWork["calls to other replicas"] ?? 0) > 0
    );
  }

  /** The production adapter on the host's SQLite, beside the stand-in. */
  #mirrored(disk: SqliteDisk): SqlMirror {
    const { world } = this.host;
    this.#durableTurn = disk.endTurn();
    world.coverage.count("instance on SQLite");
    const founders = this.host.disk.compacted.membership;
    const { storageLimits = SMALL_STORAGE } = world.config;
    const sql = new SqlReplicaStorage(disk.open(), founders, (error) => this.#fail(error), storageLimits);
    return new SqlMirror(sql, this.storage, (what) => world.checks.report("storage", `${this.label}, ${what}`));
  }

  // --- Caller ---

  whenGateOpens(send: () => void): void {
    if (this.durableUnits >= this.writtenUnits) send();
    else this.#held.push({ unit: this.writtenUnits, send });
  }

  /** Units written so far, the one of the event that is running included. What is sent now waits for the last of them. */
  get writtenUnits(): number {
    return this.#closedUnits + (this.#openWrites.length > 0 ? 1 : 0);
  }

  get fault(): ReplicaFault | undefined {
    return this.host.fault;
  }

  get busyUntilMs(): number {
    return this.host.frozenUntilMs;
  }

  enter(run: () => void): void {
    this.host.world.enter(this, run);
  }

  // --- the edge's and the peers' calls, as replica-supervisor.ts takes them ---

  read(request: ReadRequest): ReadReply | Promise<ReadReply> {
    return this.atEpoch(request.epoch, () => this.host.world.checks.recentChanges.read(this, request));
  }

  write(request: WriteRequest): WriteReply | Promise<WriteReply> {
    return this.atEpoch(request.epoch, () => this.replica.write(request));
  }

  forward<T>(leader: ReplicaHost, options: CallOptions<T>): Promise<T> {
    return this.#call(leader, options);
  }

  /** As soon as it routes by this epoch. */
  atEpoch<T>(epoch: number, run: () => T | Promise<T>): T | Promise<T> {
    if (epoch <= this.ownership.epoch) return run();
    return this.watch.heard(epoch).then(() => this.#inNewEvent(run));
  }

  receive(
    message: PeerMessage,
    epoch: number,
    from: ReplicaHost,
  ): readonly PeerMessage[] | Promise<readonly PeerMessage[]> {
    this.watch.heardFromPeer(epoch, () => this.#tellTopology(from));
    return this.replica.receive(message);
  }

  #wakeUp(shard: number): void {
    const { world } = this.host;
    world.coverage.count("source of an awaited slot roused");
    for (const placed of this.ownership.placed(shard)) {
      const options = { label: "wakeUp", kind: "other", isRepeatable: true } as const;
      const run = (source: Instance) => source.atEpoch(this.ownership.epoch, () => source.replica.topologyChanged());
      this.#call(world.member(shard, memberId(placed)), { ...options, run }).catch(() => undefined);
    }
  }

  #tellTopology(to: ReplicaHost): void {
    const { epoch, view } = this.ownership;
    const run = (peer: Instance): Promise<void> => peer.topologyChanged(epoch, view.topology);
    this.#call(to, { label: `epoch ${epoch}`, kind: "other", isRepeatable: true, run }).catch(() => undefined);
  }

  topologyChanged(epoch: number, topology?: Topology): Promise<void> {
    if (topology !== undefined) this.watch.takeFromPeer(topology, this.host.name);
    return this.watch.heard(epoch).then(() => this.#inNewEvent(() => this.replica.topologyChanged()));
  }

  /** What the Directory's answer lets go on is an event of this instance like any other; no answer if it dies before. */
  #inNewEvent<T>(run: () => T | Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#soon(() => {
        try {
          resolve(run());
        } catch (error) {
          reject(error);
        }
      });
    });
  }

  #soon(run: () => void): void {
    this.host.world.loop.after(0, () => {
      this.enter(() => {
        try {
          run();
        } catch (error) {
          this.threw(error);
          this.host.world.note(this.label, "cannot go on", error instanceof Error ? error.message : String(error));
        }
      });
    });
  }

  // --- the end of an event, and flushing ---

  /** Everything written in the event becomes one unit of durability. */
  closeUnit(): void {
    if (this.#openWrites.length === 0 || !this.isAlive) return;
    const { world } = this.host;
    world.checks.idle.billed(this.label, "writes a row");
    const turn = this.host.sqlite?.endTurn() ?? 0;
    const unit: Unit = { number: ++this.#closedUnits, writes: this.#openWrites, turn };
    this.#openWrites = [];
    this.#pending.push(unit);
    const flushMs = world.flushDelayMs() * (this.fault?.slowdown ?? 1);
    this.#lastDurableAtMs = Math.max(this.#lastDurableAtMs, world.loop.nowMs + flushMs);
    const hasVoted = this.#hasVoted();
    if (hasVoted) this.#voteUnit = unit.number;
    const crash = world.crashAroundPersist(hasVoted);
    if (crash !== undefined) world.coverage.count(CRASH_NAMES[crash]);
    if (crash === "before") world.loop.after(0, () => this.host.crash("before persist", this));
    world.loop.at(this.#lastDurableAtMs, () => this.#flush(unit, crash === "between", crash === "after"));
  }

  /** Its role for the checkers. A winner whose own vote is not durable yet can send nothing, so it is still a candidate. */
  get role(): Role {
    const { membership, role } = this.core.status;
    return role === "leader" && membership.voters.length > 1 && this.durableUnits < this.#voteUnit ? "candidate" : role;
  }

  /** Whether term or vote have changed since this was asked last. */
  #hasVoted(): boolean {
    const { term, vote } = this.storage.hardState;
    const now = `${term} ${vote}`;
    const hasChanged = now !== this.#lastVote;
    this.#lastVote = now;
    return hasChanged;
  }

  #flush(unit: Unit, crashesBeforeSending: boolean, crashesAfterSending: boolean): void {
    const { host } = this;
    if (!this.isAlive || this.isZombie) return;
    if (host.world.loop.nowMs < host.frozenUntilMs) {
      host.world.loop.at(host.frozenUntilMs, () => this.#flush(unit, crashesBeforeSending, crashesAfterSending));
      return;
    }
    if (host.isStalled) {
      host.afterStall(() => this.#flush(unit, crashesBeforeSending, crashesAfterSending));
      return;
    }
    // In order: one that waited for a thaw goes with the next one that is flushed, at the latest.
    while (this.#pending[0] !== undefined && this.#pending[0].number <= unit.number) {
      for (const write of this.#pending.shift()?.writes ?? []) write(host.disk);
    }
    this.#durableTurn = Math.max(this.#durableTurn, unit.turn);
    host.sqlite?.flushed(this.#durableTurn);
    this.durableUnits = Math.max(this.durableUnits, unit.number);
    host.world.checks.flushed(this);
    if (crashesBeforeSending) {
      host.crash("after persist", this);
      return;
    }
    const released = this.#held.filter((held) => held.unit <= unit.number);
    this.#held = this.#held.filter((held) => held.unit > unit.number);
    for (const { send } of released) send();
    if (crashesAfterSending) host.crash("after sending", this);
  }

  /** Some of what was on its way to the disk may have got there, in order; nothing is sent after it any more. */
  loseStorage(): void {
    const arrived = this.host.world.faultRandom.below(this.#pending.length + 1);
    for (const unit of this.#pending.slice(0, arrived)) for (const write of unit.writes) write(this.host.disk);
    this.host.sqlite?.crash(this.#pending[arrived - 1]?.turn ?? this.#durableTurn);
    this.#pending = [];
    this.#openWrites = [];
    this.#held = [];
    this.storage.isGone = true;
    // Units that were lost are never confirmed: whatever a zombie sends behind them stays behind its gate for ever.
  }

  die(): void {
    if (!this.isAlive) return;
    if (!this.storage.isGone) this.loseStorage();
    this.isAlive = false;
    for (const call of this.openCalls) call.broken();
    this.openCalls.clear();
  }

  // --- ports ---

  #call<T>(to: ReplicaHost, options: CallOptions<T>): Promise<T> {
    return this.#stubs.call(to, (stub) => this.host.world.rpc.call(this, to, { ...options, stub }));
  }

  #transport(): ReplicaTransport {
    const { host } = this;
    const { shard } = host.options;
    const peer = (member: string): ReplicaHost => {
      if (this.ownership.peer(shard, member) === undefined) throw new Error(`no replica ${member} in the topology`);
      return host.world.member(shard, member);
    };
    return {
      send: async (message) => {
        const sent = host.world.decorated(message, this);
        const { epoch } = this.ownership;
        return this.#call(peer(message.to), {
          label: messageLabel(message),
          kind: messageKind(message),
          isRepeatable: true,
          onLeave: () => host.world.checks.messageLeft(this, sent),
          run: (instance) => instance.receive(sent, epoch, host),
          onReplyLeaves: (replies, by) => {
            for (const reply of replies) host.world.checks.messageLeft(by, reply);
          },
        });
      },
      sendSnapshotPart: async (part) => {
        host.world.coverage.count("snapshot part sent");
        return this.#call(peer(part.to), {
          label: `snapshot ${part.meta.index} part ${part.part}`,
          kind: "snapshot",
          isRepeatable: true,
          run: (instance) => instance.replica.receiveSnapshotPart(part),
        });
      },
      ping: async (to) =>
        this.#call(peer(to), {
          label: "ping",
          kind: "other",
          isRepeatable: false,
          run: (instance) => instance.replica.ping(this.core.status.id),
        }),
    };
  }

  #shardPort(): ShardPort {
    const { world } = this.host;
    return {
      send: async (to, request) => {
        const host = world.hosts.find(({ options }) => options.name === to.name);
        if (host === undefined) throw new Error(`no replica ${to.name}`);
        const { step } = request;
        return this.#call(host, {
          label: `${step.kind} ${step.kind === "finish" ? step.id : step.kind === "read" ? step.transaction.key : step.attempt.id}`,
          kind: "other",
          isRepeatable: true,
          onLeave: () => world.checks.told(this),
          run: (instance) =>
            instance.atEpoch(request.epoch, () => instance.replica.transact(instance.#supported("transact", request))),
          onReplyLeaves: (_, by) => world.checks.told(by),
        });
      },
      learned: (topology) => this.#soon(() => this.watch.take(topology)),
    };
  }

  #movePort(): MovePort {
    const { world } = this.host;
    return {
      send: async (to, request) => {
        const host = world.hosts.find(({ options }) => options.name === to.name);
        if (host === undefined) throw new Error(`no replica ${to.name}`);
        return this.#call(host, {
          label: `${request.mutation.kind} ${"step" in request.mutation ? request.mutation.step : request.mutation.chunk} of slot ${request.mutation.slot}`,
          kind: "other",
          isRepeatable: true,
          onLeave: () => world.checks.told(this),
          run: (instance) =>
            instance.atEpoch(request.epoch, () => instance.replica.move(instance.#supported("move", request))),
          onReplyLeaves: (reply) => world.moveAnswered(request, reply),
        });
      },
      completeMoves: (moves) => this.#report("completeMoves", moves),
      cancelMoves: (moves, cause) => {
        if (cause === "no_progress") world.coverage.count("target given up");
        return this.#report("cancelMoves", moves);
      },
      settleCancelled: (moves) => this.#report("settleCancelled", moves),
      learned: (topology) => this.#soon(() => this.watch.take(topology)),
    };
  }

  #report(kind: keyof MoveRecord, moves: readonly SlotMove[]): Promise<MovesReply> {
    return this.host.world.reportMoves(this, kind, moves).then((reply) => this.#inNewEvent(() => reply));
  }

  /**
   * The production port. It runs overdue timers when the clock is read. The simulator also reads it outside of this
   * instance's events, for a status or an answer of the Directory. Those timers get an event of their own.
   */
  #timerPort(): ReplicaTimers {
    const { world } = this.host;
    const timers = new ObjectTimers(this.#platformClock);
    return {
      now: () => timers.now(),
      after: (ms, run) => {
        let cancel = timers.after(ms, () => {
          if (!world.isRunning(this)) {
            cancel = this.#after(0, run);
            return;
          }
          // An overdue checkpoint may remove entries from the log in the event in which they were applied.
          world.checks.told(this);
          run();
        });
        return () => cancel();
      },
    };
  }

  /** After a freeze, overdue timers and waiting calls run in any order. On the ideal platform, the calls come first. */
  #after(ms: number, run: () => void): () => void {
    const { world, clock } = this.host;
    const fire = (): void => {
      if (world.loop.nowMs < this.host.frozenUntilMs)
        cancel = world.loop.at(this.host.frozenUntilMs + world.timerLatenessMs(), fire);
      else this.enter(run);
    };
    let cancel = world.loop.after(clock.realMs(ms) + world.timerLatenessMs(), fire);
    return () => cancel();
  }

  #onAppend(entries: readonly LogEntry[]): void {
    this.host.world.checks.appended(this, entries);
  }

  /** A call or an event has ended with an error. To the caller that looks like a reset, so its retry would hide a bug. */
  threw(error: unknown): void {
    const isBug = error instanceof InvariantError || error instanceof TypeError || error instanceof RangeError;
    if (isBug) this.host.world.checks.report("invariants", `${this.label}: ${error.message}`);
  }

  /** The production code asks to be restarted from its storage: expected of a zombie, a bug of anyone else. */
  #fail(error: unknown): void {
    const { world } = this.host;
    // The production code waits until this is stored.
    if (error instanceof DamagedStorageError) this.host.disk.isMarkedDamaged ||= this.storage.content.isMarkedDamaged;
    // A limit never restarts a member. A read replica restarts when its unwritten changes outgrow its memory.
    const mayHitLimit = isReadReplica(this.host.options.replica) && error instanceof StorageLimitError;
    const isExpected =
      mayHitLimit || [StorageGoneError, StorageBrokenError, DamagedStorageError].some((type) => error instanceof type);
    if (!isExpected && !isFollowUp(error)) {
      world.checks.report("invariants", `${this.label}: ${error instanceof Error ? error.message : String(error)}`);
    }
    world.note(this.label, "fails", error instanceof Error ? error.message : String(error));
    this.host.removed(this);
  }

  /** The object refuses a mutation with a stray property, so no replica may send one. */
  #supported<Request extends Parameters<typeof unsupportedIn>[1]>(call: Call, request: Request): Request {
    const unsupported = unsupportedIn(call, request);
    if (unsupported !== undefined) this.#fail(new Error(`a request of this release has ${unsupported}`));
    return request;
  }
}

/** A failed driver refuses further turns; the failure itself was reported before. */
function isFollowUp(error: unknown): boolean {
  return error instanceof Error && error.message === "halo: this replica has failed and is about to restart";
}

function messageKind(message: PeerMessage): MessageKind {
  switch (message.kind) {
    case "append":
      return message.quiesce ? "good_night" : "append";
    case "pre_vote":
    case "vote":
      return "vote";
    case "timeout_now":
      return "timeout_now";
    default:
      return "other";
  }
}

function messageLabel(message: PeerMessage): string {
  if (message.kind !== "append") return `${message.kind} t${message.term}`;
  return `append t${message.term} ${message.prevIndex}+${message.entries.length} c${message.commit}`;
}

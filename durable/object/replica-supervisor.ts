// One replica of one shard in a Durable Object (replica-object.ts). It runs the platform-free ShardReplica on the
// object's storage. replica-rpc.ts describes its methods.

import { ExpectedError } from "../../common/expected-error.ts";
import { FORMATS, UnsupportedFormatError } from "../../common/format.ts";
import { invariant } from "../../common/invariant.ts";
import { isolateSeenFrom } from "../../common/isolate.ts";
import { isExpected, markExplained } from "../../common/telemetry/error-details.ts";
import { errorLog, logIfUnexpected, redacted } from "../../common/telemetry/error-log.ts";
import { log } from "../../common/telemetry/log.ts";
import { SLOW_ENTRIES_MAX, type SlowEntry } from "../../common/telemetry/slow-log.ts";
import { inTime } from "../../common/time/in-time.ts";
import type { ObjectTimers } from "../../common/time/object-timers.ts";
import { hedged, retrying } from "../../common/time/retry.ts";
import { homeOfCluster, homeOfObject } from "../../routing/regions/homes.ts";
import { bootstrapTopologyOf, fingerprintOf, startingTopology } from "../../routing/topology/bootstrap-topology.ts";
import { edgeTopologyOf } from "../../routing/topology/edge-topology.ts";
import { isOfIncarnation, isReadReplica } from "../../routing/topology/read-replicas.ts";
import { memberId, parseReplicaName } from "../../routing/topology/replica-name.ts";
import { isRetired } from "../../routing/topology/retired-shards.ts";
import type { Topology } from "../../routing/topology/topology.ts";
import type { ReplicaView } from "../../routing/topology/topology-view.ts";
import { clusterOf } from "../../settings/cluster.ts";
import { settingsOfHome } from "../../settings/homes.ts";
import { type ObjectSettings, objectSettings, type Variables } from "../../settings/read.ts";
import { DamagedStorageError } from "../persistence/port/damage.ts";
import type { SnapshotCursor } from "../persistence/port/replica-storage.ts";
import { limitOf } from "../persistence/port/storage-limit.ts";
import { putWithFormat, storeFormat } from "../persistence/stored-format.ts";
import { Ownership } from "../shard/host/ownership.ts";
import type { StandbyBacklog } from "../shard/host/ports.ts";
import type { ShardReplica } from "../shard/shard-replica.ts";
import { standbyPart } from "../shard/standby/takeover.ts";
import { MalformedBytesError } from "../store/schema/framing.ts";
import type { Packed } from "../wire/codec.ts";
import { COLO_WAIT_MS, PING_ATTEMPT_MS, PING_DEADLINE_MS, REPLICA_ATTEMPTS_MAX } from "../wire/health-protocol.ts";
import { limitRefusal } from "../wire/limit-refusal.ts";
import type { MoveReply, MoveRequest } from "../wire/move-protocol.ts";
import type { PeerMessage, Pong, SnapshotPart, SnapshotPartReply, StandbyPart } from "../wire/peer-message.ts";
import type { ProbeReply, ProbeRequest } from "../wire/probe.ts";
import {
  type Correction,
  type EdgeCall,
  PROTOCOL_VERSION,
  type ReadReplicaReport,
  type ReadRequest,
  type ReplicaStatus,
  type ShardHeader,
  type StatusRequest,
} from "../wire/protocol.ts";
import type { ShardRepairReply, ShardRepairRequest } from "../wire/shard-repair.ts";
import type { StoredStandby } from "../wire/status.ts";
import { createDirectoryClient } from "../wire/stubs/directory-client.ts";
import { haveFormerLeft } from "../wire/stubs/former-replicas.ts";
import { areRegionsApart, isOnCloudflare } from "../wire/stubs/namespaces.ts";
import type { HandOverReply, RetireReply } from "../wire/stubs/replica-rpc.ts";
import { statusOn } from "../wire/stubs/topology-admin.ts";
import { TopologySearch } from "../wire/stubs/topology-search.ts";
import { TRACE_URL } from "../wire/stubs/trace.ts";
import type { StepRequest } from "../wire/transaction-step.ts";
import type { RegistrationAnswer, VoterIdentity } from "../wire/voter-registration.ts";
import { replicaErrorContext } from "./error-context.ts";
import { IdleExpiry } from "./idle-expiry.ts";
import { ObservedColo } from "./observed-colo.ts";
import { type OpenReplica, openReplica } from "./open-replica.ts";
import { answerProbe } from "./probe.ts";
import { StandbyHolder } from "./recovery.ts";
import { type RoutedReplica, refusalFor, refusingReplica } from "./refusing-replica.ts";
import { Retirement } from "./retirement.ts";
import { ShardRepairer } from "./shard-repairer.ts";
import { type ScheduledSync, StandbyAlarm } from "./standby-alarm.ts";
import { TopologyGate } from "./topology-gate.ts";
import { READ_DEADLINE_MS, TopologyWatch } from "./topology-watch.ts";
import { VoterGate } from "./voter-gate.ts";

/** Key in the object's key-value storage: the newest topology that this object has seen. Absent in a new object. */
const TOPOLOGY_KEY = "topology";
/** Key in the object's key-value storage: when the pause of background work ends. */
const PAUSED_KEY = "paused_until";

/** What the object adds to its context. */
interface ObjectPorts {
  /** The format of the object's storage. */
  readonly format: number;
  /** The name of the object. Undefined: an alarm has started an object of a local cluster. */
  readonly name: string | undefined;
  readonly timers: ObjectTimers;
  /** Makes the object refuse all later calls. Returns the error that they get. */
  readonly halt: (error: UnsupportedFormatError) => UnsupportedFormatError;
  /** Called when a message of another release was refused. */
  readonly refused: (reason: string) => void;
  /** Undefined: the host cannot see its disk. */
  readonly isDiskFull: (() => boolean) | undefined;
}

export class ReplicaSupervisor {
  private readonly ctx: DurableObjectState;
  private readonly env: Variables;
  readonly #ports: ObjectPorts;
  #open: OpenReplica | undefined;
  /** Whether the object is about to restart. If so, it serves no more requests. */
  #isEnding = false;
  /** The newest epoch for which a caller has woken this instance. */
  #announcedEpoch = 0;
  readonly #settings: ObjectSettings;
  readonly #retirement: Retirement;
  readonly #idleExpiry: IdleExpiry;
  readonly #standbyAlarm: StandbyAlarm;
  readonly #standbyHolder: StandbyHolder;
  readonly #repairer: ShardRepairer;
  readonly #gate: TopologyGate;
  readonly #voterGate: VoterGate;
  readonly #ownership: Ownership;
  readonly #topology: TopologyWatch;
  readonly #colo: ObservedColo;
  readonly #timers: ObjectTimers;

  constructor(ctx: DurableObjectState, env: Variables, ports: ObjectPorts) {
    this.ctx = ctx;
    this.env = env;
    this.#ports = ports;
    this.#timers = ports.timers;
    const stored = ctx.storage.kv.get<Topology>(TOPOLOGY_KEY);
    const home = ports.name === undefined ? homeOfCluster(stored?.cluster ?? "") : homeOfObject(ports.name);
    this.#settings = settingsOfHome(objectSettings(env), home);
    const config = clusterOf(this.#settings);
    const coloUrl = () => this.#settings.HALO_COLO_URL ?? (isOnCloudflare(env) ? TRACE_URL : undefined);
    this.#colo = new ObservedColo(coloUrl, (url, init) => fetch(url, init), this.#timers);
    this.#retirement = new Retirement(ctx.storage);
    this.#idleExpiry = new IdleExpiry(ctx.storage);
    this.#standbyAlarm = new StandbyAlarm(ctx.storage);
    const directory = createDirectoryClient(env, config.cluster);
    const guessed = bootstrapTopologyOf(config);
    const starting = startingTopology(stored, guessed);
    this.#ownership = new Ownership(starting, starting === guessed ? fingerprintOf(guessed) : undefined);
    const store = (topology: Topology) => putWithFormat(ctx.storage, TOPOLOGY_KEY, topology);
    const search = new TopologySearch(env, this.#settings, this.#timers);
    this.#gate = new TopologyGate({
      ownership: this.#ownership,
      find: (name) => search.find(this.#ownership.view, parseReplicaName(name)?.shard),
      store,
    });
    this.#voterGate = new VoterGate({
      env,
      storage: ctx.storage,
      directory,
      retirement: this.#retirement,
      timers: this.#timers,
    });
    this.#standbyHolder = new StandbyHolder({
      env,
      storage: ctx.storage,
      settings: this.#settings,
      ownership: this.#ownership,
    });
    this.#repairer = new ShardRepairer({
      env,
      storage: ctx.storage,
      settings: this.#settings,
      ownership: this.#ownership,
      timers: this.#timers,
    });
    this.#topology = new TopologyWatch({
      ownership: this.#ownership,
      read: directory.read,
      store,
      onInstalled: () => this.#open?.replica.topologyChanged(),
      onError: (error) => logIfUnexpected(error, this.#errorContext("background")),
      timers: this.#timers,
    });
  }

  async ask(call: EdgeCall, request: ShardHeader): Promise<object> {
    const startedMs = this.#timers.now();
    const replica = await this.#routed(request.to, request.epoch);
    const isWrongGuess = this.#isWrongGuess(request);
    // A shard's log decides which keys it serves. But a purge by a wrong guess would miss the shards that the edge lacks.
    // The cast is safe: an edge sends the type of request that belongs to its `call`.
    const reply =
      isWrongGuess && call === "purge" ? this.#ownership.wrongOwner() : await replica[call](request as never);
    const isRead = call === "read" || call === "quorumRead";
    if (!isRead) this.#inBackground(this.#standbyAlarm.retry());
    const timed = isRead ? this.#timed(reply, startedMs) : reply;
    return { ...timed, ...this.#correction(reply, isWrongGuess) };
  }

  async reads(requests: readonly ReadRequest[]): Promise<object> {
    const startedMs = this.#timers.now();
    const [first] = requests;
    if (first === undefined) return [];
    const epoch = requests.reduce((newest, request) => Math.max(newest, request.epoch), 0);
    const replies = await (await this.#routed(first.to, epoch)).readTogether(requests);
    return replies.map((reply) =>
      reply === undefined ? null : { ...this.#timed(reply, startedMs), ...this.#correction(reply, false) },
    );
  }

  #isWrongGuess({ guess }: ShardHeader): boolean {
    return guess !== undefined && this.#gate.isOpen && guess !== fingerprintOf(this.#ownership.view.topology);
  }

  #correction({ status }: { readonly status: string }, isOutdated: boolean): Correction {
    return isOutdated || status === "wrong_owner" ? { topology: edgeTopologyOf(this.#ownership.view.topology) } : {};
  }

  #timed<Reply extends { readonly status: string }>(reply: Reply, startedMs: number): Reply {
    if (reply.status !== "ok" || this.#open?.hasServerTiming !== true) return reply;
    return { ...reply, tookMs: Math.max(0, this.#timers.now() - startedMs) };
  }

  /**
   * A voter's alarm syncs its standby. A read replica's alarm fires after a day in which neither a client nor the
   * leader has used it.
   */
  async alarm(): Promise<void> {
    const { scheduled } = this.#standbyAlarm;
    if (scheduled !== undefined) return this.#syncStandby(scheduled);
    const name = this.#open?.name ?? this.ctx.id.name;
    if (name === undefined || !(await this.#mayEnd(name))) return;
    const open = this.#open;
    // A running replica still has the deleted data in memory, so the object restarts.
    this.#isEnding = open !== undefined;
    await this.#idleExpiry.end();
    log.info("read_replica_ended", { replica: open?.name });
    if (open !== undefined) this.#end("this read replica had no reads for a day");
  }

  async #syncStandby({ name, ...backlog }: ScheduledSync): Promise<void> {
    await this.#standbyAlarm.noteFired();
    // The replica may have been replaced, or belong to a home that was given up.
    if (this.#retirement.isRetired || this.#placementOf(name) === undefined) return;
    await (await this.#replica(name)).syncStandby(backlog);
    // A failed sync has set the next alarm.
    this.#standbyAlarm.noteActedOn(this.#settings.HALO_STANDBY);
  }

  /** Whether a read replica without readers may delete its data: not if it is the standby, or belongs to a lost home. */
  async #mayEnd(name: string): Promise<boolean> {
    const identity = parseReplicaName(name);
    if (identity === undefined || !isOfIncarnation(identity, this.#ownership.view.topology)) return false;
    // No leader tells a former standby that its home has moved, or that its shard was removed.
    if (this.#isStandby(name)) await this.#topology.refresh();
    if (!this.#isStandby(name)) return true;
    // Without an alarm, only the Directory's list leads to this object (standby-registry.ts).
    const listing = createDirectoryClient(this.env, identity.cluster).updateStandbys([name], []);
    if (!(await inTime(listing, READ_DEADLINE_MS, this.#timers)))
      await this.#idleExpiry.ensureAlarm(this.#timers.now());
    return false;
  }

  async expireStandby(): Promise<boolean> {
    if (this.storedTopology() === null) return true;
    await this.#idleExpiry.ensureAlarm(this.#timers.now());
    return false;
  }

  #isStandby(name: string): boolean {
    const shard = parseReplicaName(name)?.shard;
    return shard !== undefined && this.#ownership.standby(shard, this.#settings.HALO_STANDBY)?.name === name;
  }

  async move(request: MoveRequest): Promise<MoveReply> {
    return (await this.#replica(request.to, request.epoch)).move(request);
  }

  async transact(request: StepRequest): Promise<object> {
    return (await this.#routed(request.to, request.epoch)).transact(request);
  }

  async status(request: StatusRequest): Promise<ReplicaStatus> {
    if (request.wantsColo === true) await this.#colo.find(COLO_WAIT_MS);
    const status = (await this.#replica(request.to)).status(request);
    const colo = this.#colo.known;
    // In a local cluster with a process for each region, all replicas of a region share an isolate.
    const isolate = areRegionsApart(this.env) ? undefined : isolateSeenFrom(request.isolate);
    return { ...status, colo, isolate, format: { current: this.#ports.format, ...FORMATS } };
  }

  async readReplica(name: string): Promise<ReadReplicaReport | null> {
    const readMs = await this.#idleExpiry.lastReadMs(this.#isStandby(name));
    if (readMs === undefined) return null;
    const status = this.#open === undefined ? undefined : await this.status({ v: PROTOCOL_VERSION, to: name });
    return { readMs, status };
  }

  async slowLog(request: StatusRequest): Promise<readonly SlowEntry[]> {
    return (await this.#replica(request.to)).slowLog(SLOW_ENTRIES_MAX);
  }

  async transferLeadership(name: string, to: number): Promise<boolean> {
    return (await this.#replica(name)).transferLeadership(to);
  }

  async pauseBackground(name: string, forMs: number): Promise<void> {
    const replica = await this.#replica(name);
    this.ctx.storage.kv.put(PAUSED_KEY, this.#timers.now() + forMs);
    replica.pauseBackground(forMs);
  }

  async receive(name: string, message: PeerMessage, epoch: number): Promise<readonly PeerMessage[]> {
    const replica = await this.#replica(name);
    if (message.kind === "ship_append" && message.ack === "durable")
      this.#inBackground(this.#idleExpiry.noteUse(this.#timers.now()));
    this.#topology.heardFromPeer(epoch, () => this.#open?.transport.tellEpoch(message.from));
    if (message.kind === "append") this.#inBackground(this.#standbyAlarm.retry());
    return replica.receive(message);
  }

  async receiveSnapshotPart(name: string, part: SnapshotPart): Promise<SnapshotPartReply> {
    return (await this.#replica(name)).receiveSnapshotPart(part);
  }

  async reaches(name: string, member: string): Promise<boolean> {
    await this.#replica(name);
    const retry = hedged(retrying(this.#timers, REPLICA_ATTEMPTS_MAX), this.#timers, PING_ATTEMPT_MS, member);
    const ping = retry(async () => this.#open?.transport.ping(member));
    return (await inTime(ping, PING_DEADLINE_MS, this.#timers)) !== undefined;
  }

  async forward(name: string, member: string, call: EdgeCall, packed: Packed): Promise<Packed> {
    await this.#replica(name);
    if (this.#open === undefined) throw new ExpectedError("this replica is restarting");
    const { forwarder, transport } = this.#open;
    return forwarder.forward(packed, () => transport.forward(member, call, packed));
  }

  async ping(name: string, from?: string): Promise<Pong> {
    return (await this.#replica(name)).ping(from);
  }

  async probe(request: ProbeRequest): Promise<ProbeReply> {
    return answerProbe(request, this.env, this.ctx.storage, this.#timers, this.#colo);
  }

  async topologyChanged(name: string, epoch: number): Promise<void> {
    const replica = await this.#replica(name, epoch);
    // Race: this replica cannot get that epoch. Each call would make it campaign, and each campaign causes another call.
    if (epoch > this.#ownership.epoch && epoch <= this.#announcedEpoch) return;
    this.#announcedEpoch = Math.max(this.#announcedEpoch, epoch);
    replica.topologyChanged();
  }

  /**
   * Deletes this object's data, in two calls if a replica runs. Race: a running replica has timers and calls under way
   * that would write again after the deletion. So the first call only stores a retirement record and restarts the
   * object. The next instance never opens a replica, and the caller's next call deletes the data.
   */
  async retire(name: string, epoch: number): Promise<RetireReply> {
    if (!this.#retirement.isRetired) {
      await this.#topology.heard(epoch);
      const mayRetire = await this.#mayRetire(name, epoch);
      // Race: another call may have stored the record in the meantime.
      if (!this.#retirement.isRetired && !mayRetire) return "refused";
      this.#retirement.begin();
    }
    if (this.#open !== undefined) {
      this.#end("this replica was removed, alone or with its shard");
      return "ending";
    }
    if (!this.#retirement.isWiped) {
      const topology = this.storedTopology();
      await this.#retirement.wipe(() => topology && this.ctx.storage.kv.put(TOPOLOGY_KEY, topology));
    }
    return "wiped";
  }

  storedTopology(): Topology | null {
    return this.ctx.storage.kv.get<Topology>(TOPOLOGY_KEY) ?? null;
  }

  storeTopology(topology: Topology): void {
    // Race: during a gradual deployment, this object may run with the variables of another cluster.
    if (topology.cluster === this.#ownership.view.topology.cluster) this.#topology.take(topology);
  }

  async hasPlan(epoch: number): Promise<boolean> {
    await this.#topology.heard(epoch);
    // Race: a higher epoch proves nothing, because it may be that of a restored Directory that has forgotten the plan.
    return this.#ownership.view.topology.moves?.some((move) => move.epoch === epoch) === true;
  }

  registerVoter(voter: VoterIdentity): RegistrationAnswer {
    return this.#voterGate.record(voter);
  }

  async hasVoter(name: string, member: string): Promise<boolean> {
    this.#retirement.assertNotRetired();
    // Race: new replicas ask each other, so the answer must not wait for this one's own registration.
    return this.#voterGate.isOpen && (await this.#replica(name)).status().voters.includes(member);
  }

  async storedStandby(name: string): Promise<StoredStandby> {
    return this.#standbyHolder.status(name, this.#open, this.storedTopology());
  }

  async handOver(name: string, after: SnapshotCursor | undefined): Promise<HandOverReply> {
    // Race: the lost home may return at this moment, and send this object what the new home will not have.
    this.#retirement.begin();
    if (this.#open === undefined) return { status: "ok", ...this.#standbyHolder.part(name, after) };
    this.#end("a new home takes over this standby");
    return { status: "ending" };
  }

  async repair(request: ShardRepairRequest): Promise<ShardRepairReply> {
    await this.#gate.pass(request.to);
    if (this.#open === undefined) return this.#repairer.step(request);
    this.#repairer.hold();
    this.#end("this replica restarts for a shard repair");
    return { status: "working" };
  }

  async readStandby(name: string, after: SnapshotCursor | undefined): Promise<StandbyPart> {
    const replica = await this.#replica(name);
    if (this.#open?.isReadReplica !== true) throw new ExpectedError(`${name} is not a standby`);
    if (after === undefined) replica.storeAll();
    return standbyPart(this.#open.storage, after);
  }

  async #mayRetire(name: string, epoch: number): Promise<boolean> {
    const identity = parseReplicaName(name);
    const { view } = this.#ownership;
    const isThis = this.#open === undefined || this.#open.name === name;
    if (!isThis || !this.#gate.isOpen || view.epoch < epoch || identity === undefined) return false;
    if (isRetired(view.topology, identity)) return true;
    const shard = view.shard(identity.shard);
    if (shard?.former?.some((former) => former.name === name) !== true) return false;
    const status = statusOn(this.env, this.#timers);
    const answers = await Promise.all(
      shard.replicas.map(async (listed) => [listed.name, await status(listed)] as const),
    );
    return haveFormerLeft(shard, new Map(answers));
  }

  /** The replica for an edge's request, or a stand-in that refuses the request. */
  async #routed(name: string, epoch: number): Promise<RoutedReplica> {
    this.#timers.noteArrival();
    if (this.#open?.isReadReplica === true) this.#noteRead();
    try {
      if (!this.#gate.isOpen) await this.#gate.pass(name);
      return await this.#placed(name, epoch);
    } catch (error) {
      // An object that has never stored anything cannot start while its storage refuses writes.
      const limit = limitOf(error);
      if (limit === undefined) {
        const known = refusalFor(error, this.#timers.now());
        if (known === undefined) throw error;
        return refusingReplica(known);
      }
      const hasPeers = this.#ownership.placed(parseReplicaName(name)?.shard ?? -1).length > 1;
      const refusal = limitRefusal(limit, this.#timers.now());
      // The other replicas may have space.
      const isLocal = limit === "full" && hasPeers;
      return refusingReplica(isLocal ? { status: "unavailable", reason: refusal.reason, term: 0 } : refusal);
    }
  }

  #noteRead(): void {
    this.#inBackground(this.#idleExpiry.noteRead(this.#timers.now()));
  }

  /**
   * The replica for an edge's request. If the newest topology that this object can get lists no replica here, this is a
   * stand-in that answers with that topology.
   */
  async #placed(name: string, epoch: number): Promise<RoutedReplica> {
    const isUnplaced = () => this.#open === undefined && this.#placementOf(name) === undefined;
    if (!this.#retirement.isRetired && isUnplaced()) await this.#topology.heard(epoch);
    const isRemoved = this.#retirement.isRetired || (isUnplaced() && epoch <= this.#ownership.epoch);
    if (!isRemoved) return isUnplaced() ? this.#opened(name) : this.#replica(name, this.#topology.heardFromEdge(epoch));
    // New isolates may call this object for ever. With the newest topology, they need only one more call. A standby that
    // was handed over keeps the topology of the lost home.
    if (this.#retirement.isWiped || !this.#retirement.isRetired) this.#topology.suspect();
    return refusingReplica(this.#ownership.wrongOwner());
  }

  /**
   * This object's replica, once it has a topology of `epoch` or later. Callers pass the object's name, because an
   * object of a local cluster cannot read its own.
   */
  async #replica(name: string, epoch = 0): Promise<ShardReplica> {
    // Race: the call may wait for the Directory, and go on in the callback of the timer that ends that wait.
    this.#timers.noteArrival();
    if (this.#open === undefined) await this.#standbyAlarm.load();
    this.#retirement.assertNotRetired();
    if (!this.#gate.isOpen) await this.#gate.pass(name);
    const isUnplaced = this.#open === undefined && this.#placementOf(name) === undefined;
    // A stored topology does not list replicas that were added later. So the object asks the Directory first.
    if (epoch > this.#ownership.epoch || isUnplaced) await this.#topology.refresh();
    if (this.#open === undefined && !this.#voterGate.isOpen) await this.#register(name);
    const takingOver = this.#open === undefined ? this.#standbyHolder.takingOver(name) : undefined;
    if (takingOver !== undefined) {
      // The caller may give up before a large standby has arrived.
      this.#inBackground(takingOver);
      return takingOver.then(() => this.#replica(name, epoch));
    }
    return this.#opened(name);
  }

  #opened(name: string): ShardReplica {
    // Race: the shard may have been removed while the Directory was asked.
    this.#retirement.assertNotRetired();
    if (this.#isEnding) throw new ExpectedError("this replica has found its storage damaged and is about to restart");
    try {
      this.#open ??= this.#start(name);
    } catch (error) {
      throw error instanceof UnsupportedFormatError ? this.#ports.halt(error) : error;
    }
    if (this.#open.name !== name) throw new ExpectedError(`this object is ${this.#open.name}, not ${name}`);
    this.#open.replica.noteRequest();
    this.#inBackground(this.#standbyAlarm.rearmIfOverdue(this.#timers.now()));
    return this.#open.replica;
  }

  #inBackground(work: Promise<void> | undefined): void {
    if (work === undefined) return;
    this.ctx.waitUntil(work.catch((error) => logIfUnexpected(error, this.#errorContext("background"))));
  }

  /** Undefined: an object of a local cluster has opened no replica yet. */
  get name(): string | undefined {
    return this.#open?.name ?? this.ctx.id.name;
  }

  #errorContext(operation: string) {
    return replicaErrorContext(operation, this.name);
  }

  /** Throws unless this object has that name, and the topology lists it. */
  #locate(name: string) {
    if (this.ctx.id.name !== undefined && this.ctx.id.name !== name) {
      throw new ExpectedError(`this object is ${this.ctx.id.name}, not ${name}`);
    }
    const identity = parseReplicaName(name);
    if (identity === undefined) throw new ExpectedError(`${name} is not the name of a replica`);
    const placement = this.#placementOf(name);
    const shard = this.#ownership.view.shard(identity.shard);
    if (placement === undefined || shard === undefined) throw new ExpectedError(`${name} is not part of the topology`);
    return { identity, placement, shard };
  }

  /** A read replica promises its group nothing, so it may start empty at any time. */
  async #register(name: string): Promise<void> {
    const { placement, shard } = this.#locate(name);
    if (!isReadReplica(placement.replica)) await this.#voterGate.pass(shard, placement);
  }

  #start(name: string): OpenReplica {
    const { identity, placement } = this.#locate(name);
    invariant(isReadReplica(identity.replica) || this.#voterGate.isOpen, "only a registered voter runs");
    this.#repairer.assertNoRepair();
    storeFormat(this.ctx.storage);
    if (isReadReplica(identity.replica)) {
      // Idle expiry may have deleted the topology together with the data.
      if (this.storedTopology() === null) this.ctx.storage.kv.put(TOPOLOGY_KEY, this.#ownership.view.topology);
      this.#noteRead();
    }
    const host = {
      env: this.env,
      storage: this.ctx.storage,
      settings: this.#settings,
      ownership: this.#ownership,
      topology: this.#topology,
      timers: this.#timers,
      pausedUntilMs: this.ctx.storage.kv.get<number>(PAUSED_KEY),
      standbyBacklog: this.#standbyAlarm.pending,
      restart: (error: unknown) => this.#restart(error),
      isDiskFull: this.#ports.isDiskFull,
      messageRefused: this.#ports.refused,
      scheduleStandbySync: (backlog: StandbyBacklog, afterMs: number) =>
        this.#inBackground(this.#standbyAlarm.schedule({ name, ...backlog }, this.#timers.now() + afterMs)),
    };
    const open = openReplica(host, identity, placement);
    if (!open.isReadReplica) this.#followStandbySetting(open.replica);
    return open;
  }

  /** Every voter does this once for each change of the setting, because a group that has hibernated has no leader. */
  #followStandbySetting(replica: ShardReplica): void {
    const setting = this.#settings.HALO_STANDBY;
    if (this.#standbyAlarm.isNew(setting) && !replica.standbyChanged()) this.#standbyAlarm.noteActedOn(setting);
  }

  #placementOf(name: string): ReplicaView | undefined {
    const identity = parseReplicaName(name);
    const placement = identity && this.#ownership.peer(identity.shard, memberId(identity));
    return this.#gate.isOpen && placement?.name === name ? placement : undefined;
  }

  /** Restarts the object as soon as all writes are stored. */
  #end(message: string): void {
    this.#isEnding = true;
    const end = (): void => this.ctx.abort(message);
    this.ctx.storage.sync().then(end, end);
  }

  #restart(error: unknown): void {
    if (this.#isEnding) return;
    // Bytes are decoded only after their checksum has matched, so malformed ones are those of another release too.
    if (error instanceof UnsupportedFormatError || error instanceof MalformedBytesError) {
      this.#ports.halt(new UnsupportedFormatError(error.message));
      markExplained(error);
      return;
    }
    if (error instanceof DamagedStorageError) {
      log.error("replica_damaged", { replica: this.#open?.name, message: error.message });
      // The record that the data is damaged must be durable before the object restarts.
      this.#end(error.message);
      return;
    }
    const id = errorLog.record(error, this.#errorContext("replication"), "replica_restart");
    // Calls in progress fail with this message. They must still recognize an error of the platform.
    this.ctx.abort((isExpected(error) ? (error as Error) : redacted(error, id)).message);
  }
}

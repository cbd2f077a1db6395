// Everything of one simulation that its parts share: time, randomness, network, machines, checkers and trace.

import { DamagedStorageError } from "../../durable/persistence/port/damage.ts";
import { DEFAULT_LIMITS, type ReplicationLimits } from "../../durable/raft/config.ts";
import { placedIn, replicaOf } from "../../durable/shard/host/ownership.ts";
import type { MoveRecord } from "../../durable/shard/host/ports.ts";
import type { StorageOptions } from "../../durable/shard/host/replica-options.ts";
import type { MoveReply, MoveRequest } from "../../durable/wire/move-protocol.ts";
import type { PeerMessage } from "../../durable/wire/peer-message.ts";
import type { MovesReply } from "../../durable/wire/topology-replies.ts";
import { BALANCE_POLICIES } from "../../routing/balancing/balance-policy.ts";
import type { Region } from "../../routing/regions/region.ts";
import { slotOf } from "../../routing/slots.ts";
import { isReadReplica, readReplicaNumbered } from "../../routing/topology/read-replicas.ts";
import { memberId } from "../../routing/topology/replica-name.ts";
import { withCancelled, withCompleted, withSettled } from "../../routing/topology/slot-moves.ts";
import { buildTopology, type SlotMove, type Topology } from "../../routing/topology/topology.ts";
import { type ReplicaView, TopologyView } from "../../routing/topology/topology-view.ts";
import { CallCounts } from "../../worker/shards/call-counts.ts";
import type { WriteOptions } from "../../worker/shards/operations.ts";
import { SimClock } from "../support/clock.ts";
import { type CutMode, Network } from "../support/network.ts";
import { SeededRandom } from "../support/random.ts";
import { BitRot } from "./bit-rot.ts";
import { connectionLost } from "./call-errors.ts";
import { Checks } from "./checkers/checks.ts";
import { Coverage } from "./coverage.ts";
import { EventLoop } from "./event-loop.ts";
import { delayBetweenMs } from "./far-worlds.ts";
import type { Instance } from "./instance.ts";
import { maybeHoldVotes } from "./late-votes.ts";
import { SimIsolate } from "./memory.ts";
import { Platform } from "./platform.ts";
import { ReplicaHost } from "./replica-host.ts";
import { type Caller, Rpc } from "./rpc.ts";
import { StorageBrokenError, StorageLimitError } from "./sim-storage.ts";
import type { SwarmConfig } from "./swarm.ts";
import type { Trace, TracePart } from "./trace.ts";
import { drawTransactions } from "./transactions/workload.ts";
import { storageFor } from "./workload/evictable.ts";
import {
  drawBoundariesWorkload,
  drawBulkyWorkload,
  drawCellsWorkload,
  drawHeavyWorkload,
  drawLaggingWorkload,
  drawLimitsWorkload,
  drawMovingWorkload,
  drawOldWorkload,
  drawPurgingWorkload,
  drawSlowPurges,
  drawWorkload,
  NO_WORKLOAD,
  type WorkloadConfig,
} from "./workload/workload.ts";

/** When the first client comes back after a leader has been cut off in its sleep: while its lease would still live. */
const RETURN_MS_MAX = 300;

/** About as long as the others need to notice it, and to elect another. */
const CHANGER_CUT_MS = [500, 1_500] as const;
/** As long as the lost half needs to elect one too, if it can. */
const SPLIT_MS = [1_000, 4_000] as const;

/** Mean life of a new leader that is to die at once: about as long as its first messages travel. */
const LEADER_LIFE_MS = 30;

/** Name of the machine that the Directory runs on. */
export const DIRECTORY = "directory";

/** The most urgent ones are left to those who probe for progress. */
const URGENCIES = [3, 3, 5, 7];

/** How the Directory records each report of a source, and what the coverage calls it. */
const MOVE_REPORTS = {
  completeMoves: [withCompleted, "slot moved"],
  cancelMoves: [withCancelled, "move cancelled by its source"],
  settleCancelled: [withSettled, "move settled as called off"],
} as const;

export class World {
  readonly config: SwarmConfig;
  readonly loop = new EventLoop();
  readonly trace: Trace;
  readonly coverage = new Coverage();
  readonly random: SeededRandom;
  readonly networkRandom: SeededRandom;
  readonly faultRandom: SeededRandom;
  readonly #diskRandom: SeededRandom;
  readonly bitRot: BitRot;
  readonly platform: Platform;
  /** The memory that all replicas share. */
  readonly isolate: SimIsolate;
  readonly network: Network;
  readonly rpc: Rpc;
  /** Epoch 0, which founds the groups. */
  readonly topology: Topology;
  readonly view: TopologyView;
  /** What an edge believes that has just started: in some worlds an older epoch, in which the shards had each other's slots. */
  readonly edgeView: TopologyView;
  /** Slots of the keys in use, where they move. */
  readonly movingSlots: readonly number[];
  /** What the Directory holds. */
  directory: Topology;
  /** All that were ever placed. */
  readonly hosts: ReplicaHost[] = [];
  readonly #hostsByShard = new Map<number, ReplicaHost[]>();
  readonly #clockRandom: SeededRandom;
  /** All keys that the clients of registers use. */
  readonly keys: readonly string[];
  /** What else is worked on, on keys of its own. */
  readonly workload: WorkloadConfig;
  readonly checks: Checks;
  /** Called before a replica's message meets the network, so a new fault applies to it too. */
  onMessage: ((by: Instance, message: PeerMessage) => void) | undefined;
  /** Faults are drawn only while this holds. */
  isStormy = true;
  /** No client begins an operation before. */
  clientsSilentUntilMs = 0;
  /** Of all edges. */
  readonly calls = new CallCounts();
  /** By machine, where distances are those of real regions. */
  readonly #regions = new Map<string, Region>();
  #isQuiet = true;
  /** The instance whose event is running. */
  #entered: Instance | undefined;

  constructor(config: SwarmConfig, trace: Trace) {
    this.config = config;
    this.trace = trace;
    this.random = new SeededRandom(config.seed, "world");
    this.networkRandom = this.random.fork("network");
    this.faultRandom = this.random.fork("faults");
    this.#diskRandom = this.random.fork("disk");
    this.bitRot = new BitRot(this.random.fork("bit rot"), config.disk.rotProbability, this.coverage);
    this.network = new Network(this.loop, this.networkRandom, config.network, this.coverage);
    this.platform = new Platform(config.platform, this.random.fork("platform"));
    this.isolate = new SimIsolate(this);
    this.platform.tighterLimits = config.stormCallLimits;
    this.network.floorMs = (from, to) => this.platform.messageMs(from, to);
    this.network.distanceMs = (from, to) => {
      const [here, there] = [this.#regions.get(from), this.#regions.get(to)];
      return here === undefined || there === undefined ? undefined : delayBetweenMs(here, there);
    };
    this.rpc = new Rpc(this, this.networkRandom, (...parts) => this.note(...parts));
    this.topology = buildTopology(config.cluster);
    this.view = new TopologyView(this.topology);
    const [one, other] = this.topology.shards;
    this.edgeView =
      config.edgesStartStale && one !== undefined && other !== undefined
        ? new TopologyView({
            ...this.topology,
            // Epoch 0 founds the groups, so what came before it has to be made up.
            epoch: -1,
            slots: this.topology.slots.map((shard) => (shard === one.shard ? other.shard : one.shard)),
          })
        : this.view;
    this.keys = keysOf(this.view, config);
    if (config.purgesOften === true) this.workload = drawPurgingWorkload(config.seed);
    else if (config.transactionStrikeProbability !== undefined)
      this.workload = drawTransactions(config.seed, this.view);
    else if (config.purgesSlowly === true) this.workload = drawSlowPurges(config.seed);
    else if (config.usesLaggards === true) this.workload = drawLaggingWorkload(config.seed);
    else if (config.usesCells === true) this.workload = drawCellsWorkload(config.seed);
    else if (config.usesBoundaries === true) this.workload = drawBoundariesWorkload(config.seed);
    else if (config.usesLimits === true) this.workload = drawLimitsWorkload(config.seed);
    else if (config.ages !== undefined) this.workload = drawOldWorkload(config.seed);
    else if (config.memory !== undefined) this.workload = drawHeavyWorkload(config.seed);
    else if (config.queue !== undefined) this.workload = drawBulkyWorkload(config.seed);
    else if (config.reshards) this.workload = drawMovingWorkload(config);
    else this.workload = config.isPlain ? NO_WORKLOAD : drawWorkload(config.seed);
    const used = [...this.keys, ...this.workload.objects.flatMap(({ keys }) => keys)];
    this.movingSlots = config.reshards ? [...new Set(used.map(slotOf))] : [];
    this.checks = new Checks(this);
    this.rpc.onCall = ({ name }, label) => this.checks.idle.billed(name, "makes a call", label);
    this.#clockRandom = this.random.fork("clocks");
    this.directory = this.topology;
    this.#placeReplicas();
    this.loop.onSettled = () => this.#settled();
  }

  note(who: string, what: string, ...parts: readonly TracePart[]): void {
    this.trace.note(this.loop.nowMs, who, what, ...parts);
  }

  drawClock(random: SeededRandom): SimClock {
    const { clockOffsetMs, clockDrift } = this.config;
    return new SimClock(random.between(-clockOffsetMs, clockOffsetMs), 1 + random.between(-clockDrift, clockDrift));
  }

  /** The machine is in this region from now on. */
  settle(machine: string, region: Region): void {
    if (this.config.isFar === true || this.config.readReplicas !== undefined) this.#regions.set(machine, region);
  }

  /** The Directory has a new document. Who is new in it has an object from now on; nobody has been told. */
  publish(topology: Topology): void {
    this.directory = topology;
    this.note("directory", "publishes", topology.epoch);
    this.#placeReplicas();
  }

  #placeReplicas(): void {
    for (const { shard, replicas } of new TopologyView(this.directory).shards) {
      this.checks.placed(shard);
      for (const view of replicas) {
        if (!this.hosts.some(({ options }) => options.name === view.name)) this.#place(shard, view);
      }
    }
  }

  #place(shard: number, view: ReplicaView): ReplicaHost {
    const host = new ReplicaHost(this, shard, view, this.directory, this.drawClock(this.#clockRandom));
    this.hosts.push(host);
    this.settle(host.name, view.region);
    const group = this.#hostsByShard.get(shard);
    if (group === undefined) this.#hostsByShard.set(shard, [host]);
    else group.push(host);
    return host;
  }

  /** Those of the keys that the shard owns. */
  ownedBy(shard: number, keys: readonly string[]): readonly string[] {
    return keys.filter((key) => this.view.ownerOf(slotOf(key)).shard === shard);
  }

  hostsOf(shard: number): readonly ReplicaHost[] {
    return this.#hostsByShard.get(shard) ?? [];
  }

  /** Hosts of the replicas that the newest topology lists for a shard. */
  listedHostsOf(shard: number): readonly ReplicaHost[] {
    const placement = this.directory.shards.find((candidate) => candidate.shard === shard);
    return (placement?.replicas ?? []).map((replica) => this.member(shard, memberId(replica)));
  }

  member(shard: number, member: string): ReplicaHost {
    const host = this.hostsOf(shard).find((other) => other.member === member);
    if (host !== undefined) return host;
    // The first call to a read replica creates its object.
    const { cluster } = this.config.cluster;
    const view = readReplicaNumbered(replicaOf(member) ?? 0, { cluster, shard, epoch: placedIn(member) });
    if (view === undefined) throw new RangeError(`no member ${member} of shard ${shard}`);
    return this.#place(shard, view);
  }

  /** A replica or an edge asks the Directory, which can be cut off like any machine. */
  readDirectory(caller: Caller): Promise<Topology> {
    return this.#askDirectory(caller, () => this.directory);
  }

  #askDirectory<T>(caller: Caller, answerOf: () => T): Promise<T> {
    const { loop, network, rpc } = this;
    this.checks.idle.billed(caller.name, "makes a call", "to the Directory");
    return new Promise((resolve, reject) => {
      const fail = () => reject(connectionLost());
      const send = (from: string, to: string, arrive: () => void): void => {
        const fate = network.fate(from, to, "other");
        if (fate.kind === "delivered") loop.after(fate.delayMs, arrive);
        else if (fate.kind === "refused") loop.after(fate.delayMs, fail);
        else rpc.hang(fail);
      };
      caller.whenGateOpens(() => {
        const outgoing = caller.fault?.outgoing;
        if (outgoing !== undefined) {
          if (outgoing === "hang") rpc.hang(fail);
          else loop.after(0, fail);
          return;
        }
        send(caller.name, DIRECTORY, () => {
          const answer = answerOf();
          send(DIRECTORY, caller.name, () => resolve(answer));
        });
      });
    });
  }

  get storage(): StorageOptions {
    return storageFor(this.config, this.isStormy);
  }

  /** Of the replicas that start now. */
  get limits(): Partial<ReplicationLimits> {
    // A world may shorten the pause to get more elections into its storm. Progress is demanded with the real one.
    const { restartPauseMs } = DEFAULT_LIMITS;
    const limits = this.isStormy ? this.config.limits : { ...this.config.limits, restartPauseMs };
    return this.#isQuiet ? limits : { ...limits, quiescentRequestsMax: 0 };
  }

  /**
   * From now on every request wakes its group, as many requests would. In a group that sleeps, followers lack the newest entry until they
   * get the next one.
   */
  endQuiet(): void {
    this.#setQuiet(false);
  }

  /** Undoes `endQuiet`. */
  resumeQuiet(): void {
    this.#setQuiet(true);
  }

  #setQuiet(isQuiet: boolean): void {
    this.#isQuiet = isQuiet;
    const { quiescentRequestsMax = DEFAULT_LIMITS.quiescentRequestsMax } = this.limits;
    for (const { current } of this.hosts) {
      if (current !== undefined) Object.assign(current.core.status.config, { quiescentRequestsMax });
    }
  }

  /** A target has answered the source of a move. */
  moveAnswered(request: MoveRequest, reply: MoveReply): void {
    const { more = [] } = request;
    const replies = reply.status === "each" ? reply.replies : [reply];
    for (const at of [request, ...more].keys()) {
      if (replies[at]?.status !== "full") continue;
      this.coverage.count("move refused for want of room");
    }
  }

  /** The leader of a shard reports what its log has decided about slots. */
  reportMoves(caller: Caller, kind: keyof MoveRecord, moves: readonly SlotMove[]): Promise<MovesReply> {
    return this.#askDirectory(caller, () => {
      const [record, counted] = MOVE_REPORTS[kind];
      const next = record(this.directory, moves);
      if (!next.ok) return { status: "invalid", problem: next.problem };
      this.coverage.count(counted, moves.length);
      const removed = this.directory.shards.length - next.topology.shards.length;
      if (removed > 0) this.coverage.count("shard removed", removed);
      if (next.topology !== this.directory) this.publish(next.topology);
      return { status: "ok", topology: this.directory };
    });
  }

  /** Runs an event of an instance; what it wrote is collected when all promises have settled. */
  enter(instance: Instance, run: () => void): void {
    if (!instance.isAlive) return;
    this.#entered = instance;
    instance.host.residence.activeMs = this.loop.nowMs;
    run();
  }

  isRunning(instance: Instance): boolean {
    return this.#entered === instance && instance.isAlive;
  }

  /** A new instance runs its constructor; one that cannot is reported. */
  starting(host: ReplicaHost, run: () => void): void {
    this.#entered = undefined;
    try {
      run();
    } catch (error) {
      // It has found damage as it replayed its log, and knows at its next start.
      if ([DamagedStorageError, StorageLimitError, StorageBrokenError].some((type) => error instanceof type)) return;
      this.checks.report("invariants", `${host.name} cannot start: ${error instanceof Error ? error.message : error}`);
    }
  }

  #settled(): void {
    const instance = this.#entered;
    if (instance === undefined) return;
    this.#entered = undefined;
    if (!instance.isAlive) return;
    instance.closeUnit();
    this.checks.settled(instance);
  }

  // --- the platform's moods ---

  flushDelayMs(): number {
    const { flushMs, slowFlushProbability, slowFlushMsMax } = this.config.disk;
    const delayMs = this.platform.writeMs() ?? this.#diskRandom.exponential(flushMs);
    if (!this.isStormy || !this.#diskRandom.chance(slowFlushProbability)) return delayMs;
    return delayMs + this.#diskRandom.between(0, slowFlushMsMax);
  }

  /** Whether the machine dies around a flush: before it, between it and what it lets go, or right after that. */
  crashAroundPersist(hasVote: boolean): "before" | "between" | "after" | undefined {
    const { crashProbability, crashAtVoteProbability } = this.config.disk;
    const probability = hasVote ? Math.max(crashProbability, crashAtVoteProbability) : crashProbability;
    if (!this.isStormy || !this.#diskRandom.chance(probability)) return undefined;
    return this.#diskRandom.pick(["before", "between", "after"]);
  }

  /** A leader is about to tell that it has taken a voter away; whether anybody hears of it is drawn here. */
  onVoterRemoved(instance: Instance): void {
    if (!this.isStormy || !this.faultRandom.chance(this.config.changerCutProbability)) return;
    this.coverage.count("leader cut off as it changes the members");
    this.#cutAtOnce(instance, this.#peersOf(instance), "both", "silent", this.faultRandom.between(...CHANGER_CUT_MS));
  }

  /**
   * A new leader is about to say so for the first time. Of four voters it and one other may be left to themselves: half, which is
   * no majority of four, but of three.
   */
  onFirstAppend(instance: Instance): void {
    const { voters } = instance.core.status.membership;
    const isEven = voters.length % 2 === 0 && voters.length > 2;
    if (!this.isStormy || !isEven || !this.faultRandom.chance(this.config.changerCutProbability)) return;
    this.coverage.count("new leader left with half of the voters");
    const others = voters.filter((id) => id !== instance.host.member);
    const kept = this.faultRandom.shuffled(others).slice(0, voters.length / 2 - 1);
    const { shard } = instance.host.options;
    const near = [instance.host, ...kept.map((id) => this.member(shard, id))];
    const lost = this.hostsOf(shard).flatMap((host) => (near.includes(host) ? [] : [host.name]));
    const forMs = this.faultRandom.between(...SPLIT_MS);
    for (const host of near) this.#cutAtOnce({ host }, lost, "both", "silent", forMs);
  }

  /** Somebody has just won an election; how long it lives is drawn here. */
  onLeader(instance: Instance): void {
    const { leaderCutProbability = 0 } = this.config;
    if (this.isStormy && leaderCutProbability > 0 && this.faultRandom.chance(leaderCutProbability)) {
      this.coverage.count("new leader cut off");
      const [afterMs, lastsMs] = [this.faultRandom.exponential(LEADER_LIFE_MS), this.#drawFaultMs()];
      const peers = this.#peersOf(instance);
      this.loop.after(afterMs, () => {
        if (this.isStormy) this.#cutAtOnce(instance, peers, "both", "silent", lastsMs);
      });
    }
    if (!this.isStormy || !this.faultRandom.chance(this.config.leaderCrashProbability)) return;
    const livesMs = this.faultRandom.exponential(LEADER_LIFE_MS);
    const downMs = this.faultRandom.between(0, this.config.faultMsMax);
    this.coverage.count("death of a new leader");
    this.loop.after(livesMs, () => instance.host.crash("new leader killed", instance, downMs));
  }

  /** Somebody has just asked for votes; whether its next messages get out is drawn here. */
  onCandidate(instance: Instance): void {
    const random = this.faultRandom;
    maybeHoldVotes(instance, [...this.#peersOf(instance), ...this.#edgeNames()]);
    if (!this.isStormy || !random.chance(this.config.muteCandidateProbability)) return;
    this.coverage.count("candidate gone mute");
    this.#cutOff(instance, this.#peersOf(instance), "outgoing", "silent");
  }

  /** A leader has just sent its group to sleep; whether the others lose sight of it at once is drawn here. */
  onAsleep(instance: Instance): void {
    this.coverage.count("group put to sleep");
    this.#hibernate(instance);
    if (!this.isStormy || !this.faultRandom.chance(this.config.sleeperCutProbability)) return;
    this.coverage.count("leader cut off as it goes to sleep");
    const edges = this.#edgeNames();
    const others = this.#peersOf(instance);
    const mode = this.faultRandom.pick<CutMode>(["silent", "refusing", "refusing"]);
    // Edges that still reach the leader only wake it up.
    this.#cutOff(instance, this.faultRandom.chance(0.7) ? [...others, ...edges] : others, "both", mode);
    const returnMs = this.loop.nowMs + this.faultRandom.between(0, RETURN_MS_MAX);
    this.clientsSilentUntilMs = Math.min(this.clientsSilentUntilMs, returnMs);
  }

  /**
   * Hibernates a quiescent group, so that the next call starts its objects anew. To reach more races, this may happen
   * right after a call, whereas the platform waits for ten idle seconds.
   */
  #hibernate({ host }: Instance): void {
    const { hibernatesAfterMs } = this.config;
    if (hibernatesAfterMs === undefined) return;
    this.loop.after(this.faultRandom.exponential(hibernatesAfterMs), () => {
      const hosts = this.hostsOf(host.options.shard);
      // After the storm, a slow replica must be the only fault. If its group restarted between the retries of a write,
      // each retry would wait for another slow election.
      if (!this.isStormy && hosts.some(({ fault }) => fault?.slowdown !== undefined)) return;
      for (const { current } of hosts) {
        // A sleeping leader may still be ending a transaction. The platform keeps such an object: only a fault ends it.
        const mayBeEnding = !this.isStormy && this.config.transactionStrikeProbability !== undefined;
        if (mayBeEnding && current?.isInUse === true) continue;
        if (current?.core.status.nextDeadlineMs === Number.POSITIVE_INFINITY) current.host.crash("hibernates", current);
      }
    });
  }

  #edgeNames(): readonly string[] {
    return Array.from({ length: this.config.edges }, (_, number) => edgeName(number));
  }

  /** Without the read replicas: a leader that is cut off from its peers may still reach these. */
  #peersOf({ host }: Instance): readonly string[] {
    const isPeer = (other: ReplicaHost) => other !== host && !isReadReplica(other.options.replica);
    return this.hostsOf(host.options.shard).flatMap((other) => (isPeer(other) ? [other.name] : []));
  }

  /** As soon as what leaves in this event has left. */
  #cutOff(instance: Instance, others: readonly string[], direction: "outgoing" | "both", mode: CutMode): void {
    const lastsMs = this.#drawFaultMs();
    this.loop.after(0, () => this.#cutAtOnce(instance, others, direction, mode, lastsMs));
  }

  #drawFaultMs(): number {
    return this.faultRandom.between(0, this.config.faultMsMax);
  }

  #cutAtOnce(
    { host }: Pick<Instance, "host">,
    others: readonly string[],
    direction: "outgoing" | "both",
    mode: CutMode,
    lastsMs: number,
  ): void {
    const mends = others.map((name) => this.network.cut(host.name, name, mode));
    if (direction === "both") mends.push(...others.map((name) => this.network.cut(name, host.name, mode)));
    this.loop.after(lastsMs, () => {
      for (const mend of mends) mend();
    });
  }

  /** What a request says of itself beside what it wants; nothing, where nobody looks at it. */
  drawPreferences(random: SeededRandom): WriteOptions {
    const { watchesHealth, requestsPerSecondMax } = this.config;
    return {
      ...(watchesHealth && random.chance(0.3) ? { balance: random.pick(BALANCE_POLICIES) } : {}),
      ...(requestsPerSecondMax === undefined ? {} : { urgency: random.pick(URGENCIES) }),
    };
  }

  timerLatenessMs(): number {
    return this.networkRandom.next();
  }

  /** A replica that runs newer code sends fields that older code does not know, and may ignore. */
  decorated<M extends PeerMessage>(message: M, by: Instance): M {
    const { hasNewCode, host } = by;
    if (!hasNewCode && !this.config.newerReplicas.includes(host.options.replica)) return message;
    if (hasNewCode && this.hostsOf(host.options.shard).some(({ current }) => current?.hasNewCode === false))
      this.coverage.count("old and new code side by side");
    this.coverage.count("message of a newer protocol");
    return { ...message, fieldOfTheFuture: { nested: true } };
  }

  dispose(): void {
    for (const { sqlite } of this.hosts) sqlite?.close();
  }
}

/** Machines are told by name. */
export function edgeName(number: number): string {
  return `edge${number}`;
}

/** A few keys for every shard, and for every client one that only it writes and whose entries expire. */
function keysOf(view: TopologyView, config: SwarmConfig): readonly string[] {
  const keys: string[] = [];
  for (const { shard } of view.shards) {
    for (let number = 0, found = 0; found < config.keysPerShard; number++) {
      const key = `key-${number}`;
      if (view.ownerOf(slotOf(key)).shard !== shard) continue;
      keys.push(key);
      found++;
    }
  }
  for (let client = 0; client < config.clients; client += 2) keys.push(`ttl-${client}`);
  return keys;
}

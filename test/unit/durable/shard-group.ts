// The replicas of one shard as in production, on memory disks, a memory network and a manual clock.

import type { ConsistencyLevel } from "../../../common/keys/consistency-level.ts";
import type { ReplicaTimers } from "../../../common/time/port.ts";
import { DEFAULT_TIMING } from "../../../common/time/replica-timing.ts";
import type { IsolateMemory } from "../../../durable/shard/host/isolate-memory.ts";
import { Ownership } from "../../../durable/shard/host/ownership.ts";
import type { AutopilotPort, MovePort, ReplicaTransport, ShardPort } from "../../../durable/shard/host/ports.ts";
import type { ShardReplicaOptions } from "../../../durable/shard/host/replica-options.ts";
import { ShardReplica } from "../../../durable/shard/shard-replica.ts";
import type { DeleteMutation, PutMutation } from "../../../durable/store/command.ts";
import type { PeerMessage, SnapshotPart } from "../../../durable/wire/peer-message.ts";
import {
  PROTOCOL_VERSION,
  type ReadReply,
  type ReadRequest,
  type WriteReply,
  type WriteRequest,
} from "../../../durable/wire/protocol.ts";
import type { Region } from "../../../routing/regions/region.ts";
import { slotOf } from "../../../routing/slots.ts";
import { readReplicaIn } from "../../../routing/topology/read-replicas.ts";
import { memberId, replicaName } from "../../../routing/topology/replica-name.ts";
import { buildTopology, generationIn } from "../../../routing/topology/topology.ts";
import type { ReadReplicaRegions } from "../../../settings/cluster.ts";
import type { SimStorage } from "../../simulation/sim-storage.ts";
import { ManualClock } from "../../support/manual-clock.ts";
import { MemoryDisk } from "../../support/memory-disk.ts";
import { type Call, MemoryNetwork } from "../../support/memory-network.ts";

export const T = DEFAULT_TIMING;
const CLUSTER = "test";
const REGIONS = ["weur", "enam", "apac", "oc", "sam"] as const;

export class Host {
  readonly group: ShardGroup;
  readonly number: number;
  readonly member: string;
  readonly name: string;
  readonly disk: MemoryDisk;
  storage: SimStorage;
  /** The running instance. A restart replaces it, and the disk stays. */
  replica: ShardReplica;
  /** Errors with which instances ended. */
  readonly failures: unknown[] = [];
  readonly ownership: Ownership;
  clockOffsetMs = 0;
  isDiskFull = false;
  /** Changes the timers of the instances that start from now on. */
  wrapTimers = (timers: ReplicaTimers): ReplicaTimers => timers;
  /** The core's random number. It differs between replicas, so that elections do not tie. */
  readonly draw: number;
  #incarnation = 0;
  #isUp = true;
  /** Outlives the instance that has set it. */
  #hasReminder = false;

  constructor(group: ShardGroup, number: number) {
    this.group = group;
    this.number = number;
    const { generation } = this;
    this.member = memberId({ replica: number, generation });
    this.name = replicaName({ cluster: CLUSTER, shard: group.shard, replica: number, generation });
    this.draw = (number / group.members.length) % 1;
    this.ownership = new Ownership(group.topology);
    this.disk = new MemoryDisk(this.ownership.bootstrapMembership(group.shard));
    this.storage = this.disk.open();
    this.replica = this.#start();
  }

  /** That of all replicas with which the incarnation of the group began. */
  get generation(): number {
    return generationIn(this.group.topology.epoch);
  }

  /** Ends the process: its memory is lost, and calls to it are refused. */
  crash(): void {
    this.#isUp = false;
    this.#incarnation++;
    this.group.network.fault(this.member, "refused");
  }

  restart(): void {
    this.#incarnation++;
    this.#isUp = true;
    this.storage = this.disk.open();
    this.group.network.fault(this.member, undefined);
    this.replica = this.#start();
  }

  /** Starts a new instance. Returns the old one, which still has its memory but not its storage. */
  superseded(): ShardReplica {
    const zombie = this.replica;
    this.restart();
    return zombie;
  }

  put(key: string, text: string, options: Partial<WriteRequest & PutMutation> = {}): Promise<WriteReply> {
    return this.replica.write(this.putRequest(key, text, options));
  }

  putRequest(key: string, text: string, options: Partial<WriteRequest & PutMutation> = {}): WriteRequest {
    const {
      deadlineMs = 2_000,
      epoch = this.group.topology.epoch,
      v = PROTOCOL_VERSION,
      to = this.name,
      urgency,
      ...mutation
    } = options;
    const slot = slotOf(key);
    const put = {
      kind: "put",
      slot,
      key,
      value: new TextEncoder().encode(text),
      contentType: "text/plain",
      ...mutation,
    } as PutMutation | DeleteMutation;
    return { v, to, epoch, slot: put.slot, deadlineMs, mutation: put, urgency };
  }

  read(key: string, level: ConsistencyLevel = "strong", options: Partial<ReadRequest> = {}) {
    return this.replica.read(this.readRequest(key, level, options));
  }

  /** Sends the strong read of a caller that has tried this replica's leader in vain. */
  async comeBack(): Promise<ReadReply> {
    return await this.read("k", "strong", { suspectedTerm: this.replica.status().term });
  }

  readRequest(key: string, level: ConsistencyLevel = "strong", options: Partial<ReadRequest> = {}): ReadRequest {
    return {
      v: PROTOCOL_VERSION,
      to: this.name,
      epoch: this.group.topology.epoch,
      slot: slotOf(key),
      key,
      level,
      ...options,
    };
  }

  #start(): ShardReplica {
    const incarnation = this.#incarnation;
    const isCurrent = () => this.#isUp && incarnation === this.#incarnation;
    const { clock } = this.group;
    const options: ShardReplicaOptions = {
      name: this.name,
      shard: this.group.shard,
      replica: this.number,
      generation: this.generation,
      region: "weur",
      timing: T,
      random: () => this.draw,
      checkpoints: this.group.checkpoints,
      storage: this.group.storage,
      hotKeyPerSecond: this.group.hotKeyPerSecond ?? Number.POSITIVE_INFINITY,
      settings: {
        HALO_REPLICA_REQUESTS_PER_SECOND: this.group.requestsPerSecondMax,
        HALO_SLOW_MS: this.group.slowMs,
        HALO_READ_REPLICAS: this.group.readReplicas,
        HALO_STANDBY_SECONDS: this.group.standbySeconds,
      },
      checkEntries: this.group.checkEntries,
    };
    return new ShardReplica(options, {
      storage: this.storage,
      transport: this.#transport(),
      timers: this.wrapTimers({
        now: () => clock.nowMs + this.clockOffsetMs,
        // Like the platform's clock, this one shows whole milliseconds. A log entry cannot hold another time.
        after: (ms, run) => clock.after(Math.ceil(ms), () => isCurrent() && run()),
      }),
      ownership: this.ownership,
      memory: this.group.memory,
      restart: (error) => this.failures.push(error),
      moves: this.group.moves,
      autopilot: this.group.autopilot,
      shards: this.group.shards,
      diverged: (found) => this.group.diverged.push(found),
      snapshotAbandoned: ({ reason }) => this.group.abandoned.push(reason),
      isDiskFull: () => this.isDiskFull,
      wakeUp: (shard) => this.group.woken.push(shard),
      scheduleStandbySync: (debt, afterMs) => {
        if (this.#hasReminder) return;
        this.#hasReminder = true;
        clock.after(afterMs, () => {
          this.#hasReminder = false;
          void this.replica.syncStandby(debt);
        });
      },
    });
  }

  #transport(): ReplicaTransport {
    const { network } = this.group;
    const describe = (to: string, kind: Call["kind"], entries = 0): Call => ({ from: this.member, to, kind, entries });
    return {
      send: (message) => {
        const entries = message.kind === "append" ? message.entries.length : 0;
        const kind = kindOf(message);
        return network
          .call(describe(message.to, kind, entries), () => this.group.at(message.to).replica.receive(message))
          .then((replies) => replies);
      },
      sendSnapshotPart: (part) =>
        network.call(describe(part.to, "snapshot"), () =>
          this.group.at(part.to).replica.receiveSnapshotPart(this.group.onPart(part)),
        ),
      ping: (to) => network.call(describe(to, "ping"), () => this.group.at(to).replica.ping()),
    };
  }
}

/** Restarts the host with the group's current options. */
export function restarted(host: Host): Host {
  host.crash();
  host.restart();
  return host;
}

interface GroupOptions {
  /** Default: 3. */
  readonly replicas?: number | undefined;
  /** Default: a different region for each replica. */
  readonly regions?: readonly Region[] | undefined;
  /** The number of shards in the topology. Default: 1. */
  readonly shards?: number;
  readonly checkpoints?: ShardReplicaOptions["checkpoints"];
  readonly storage?: ShardReplicaOptions["storage"];
  readonly moves?: MovePort;
  readonly clusterIncarnation?: number;
  /** The group's place in a cluster of several groups. Absent: this group is shard 0. */
  readonly among?: { readonly shard: number; readonly clock: ManualClock; readonly port: ShardPort };
}

export class ShardGroup {
  readonly clock: ManualClock;
  readonly network: MemoryNetwork;
  readonly shard: number;
  readonly shards: ShardPort | undefined;
  readonly topology;
  readonly members: readonly string[];
  readonly checkpoints: ShardReplicaOptions["checkpoints"];
  readonly storage: ShardReplicaOptions["storage"];
  /** For replicas that start from now on. */
  requestsPerSecondMax: number | undefined;
  hotKeyPerSecond: number | undefined;
  slowMs: number | undefined;
  readReplicas: ReadReplicaRegions | undefined;
  standbySeconds: number | undefined;
  checkEntries: number | undefined;
  memory: IsolateMemory | undefined;
  autopilot: AutopilotPort | undefined;
  /** Differences that leaders have found. */
  readonly diverged: { readonly member: string; readonly index: number; readonly isRebuilt: boolean }[] = [];
  /** Why leaders have abandoned snapshots. */
  readonly abandoned: string[] = [];
  /** Shards that were woken to continue a move. */
  readonly woken: number[] = [];
  /** Changes parts of snapshots on their way. */
  onPart: (part: SnapshotPart) => SnapshotPart = (part) => part;
  readonly hosts: readonly Host[];
  readonly readReplicaHosts: Host[] = [];
  /** For leaders that are to give slots away. */
  moves: MovePort | undefined;

  constructor(options: GroupOptions = {}) {
    const { replicas = 3, shards = 1, regions = REGIONS.slice(0, replicas) } = options;
    const { checkpoints, storage, moves, clusterIncarnation, among } = options;
    this.clock = among?.clock ?? new ManualClock();
    this.network = new MemoryNetwork(this.clock);
    this.shard = among?.shard ?? 0;
    this.shards = among?.port;
    this.moves = moves;
    this.checkpoints = checkpoints;
    this.storage = storage;
    this.topology = buildTopology({
      cluster: CLUSTER,
      replicas,
      regions,
      shards,
      incarnation: clusterIncarnation,
    });
    this.members = (this.topology.shards[0]?.replicas ?? []).map(memberId);
    this.hosts = this.members.map((_, number) => new Host(this, number));
  }

  host(number: number): Host {
    const host = this.hosts[number];
    if (host === undefined) throw new Error(`no replica ${number}`);
    return host;
  }

  /** Starts the shard's read replica in this region. */
  startReadReplica(region: Region): Host {
    const host = new Host(this, readReplicaIn(region, { cluster: CLUSTER, shard: this.shard }).replica);
    this.readReplicaHosts.push(host);
    return host;
  }

  at(member: string): Host {
    const host = [...this.hosts, ...this.readReplicaHosts].find((candidate) => candidate.member === member);
    if (host === undefined) throw new Error(`no replica ${member}`);
    return host;
  }

  /** Makes the replica `number` the leader by sending it the first request, and waits until all replicas know. */
  async lead(number: number, key = "wake-up"): Promise<Host> {
    const host = this.host(number);
    const reply = await this.clock.until(host.read(key));
    if (reply.status !== "ok") throw new Error(`replica ${number} does not lead: ${JSON.stringify(reply)}`);
    await this.clock.pass(2 * T.heartbeatMs);
    return host;
  }

  /**
   * Waits until one of the given replicas leads, and returns it. Reports their leader to them first, as an edge does that
   * gets no answer. A leader that answers them keeps leading.
   */
  async newLeader(among: readonly Host[]): Promise<Host> {
    for (const host of among) if (host.replica.status().leader !== undefined) void host.comeBack();
    const leading = () => among.find((host) => host.replica.status().role === "leader");
    await this.clock.when(() => leading() !== undefined);
    return leading() as Host;
  }
}

function kindOf(message: PeerMessage): Call["kind"] {
  if (message.kind === "append") return "append";
  return message.kind === "vote" ? "vote" : "other";
}

/** The value as text. Undefined: there is no entry. Throws if the read was refused. */
export function textIn(reply: ReadReply): string | undefined {
  if (reply.status !== "ok") throw new Error(`the read was refused: ${JSON.stringify(reply)}`);
  return reply.entry?.value === undefined ? undefined : new TextDecoder().decode(reply.entry.value);
}

/** Number of log entries that contain mutations. */
export function batches(host: Host): number {
  return host.disk.appended.filter(({ kind }) => kind === "batch").length;
}

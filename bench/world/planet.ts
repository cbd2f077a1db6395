// A simulated cluster with edges in every region, as far apart as the real ones. The production core, storage adapter
// and edge client run in virtual time, without faults. The simulator runs one planet at a time: call `end()` before you
// create the next one.

import { DEFAULT_TIMING } from "../../common/time/replica-timing.ts";
import { DEFAULT_STORAGE_LIMITS } from "../../durable/persistence/sql-storage.ts";
import { DEFAULT_CHECKPOINT_LIMITS } from "../../durable/shard/host/checkpoint-limits.ts";
import type { Region } from "../../routing/regions/region.ts";
import { isReadReplica } from "../../routing/topology/read-replicas.ts";
import { Edge } from "../../test/simulation/edge.ts";
import type { ReplicaHost } from "../../test/simulation/replica-host.ts";
import type { Caller, CallOptions } from "../../test/simulation/rpc.ts";
import { drawSwarm, type SwarmConfig } from "../../test/simulation/swarm.ts";
import { Trace } from "../../test/simulation/trace.ts";
import { DIRECTORY, World } from "../../test/simulation/world.ts";
import type { SeededRandom } from "../../test/support/random.ts";
import { Bill } from "../trickle/bill.ts";
import { nearest, OBJECT_REGIONS, PLATFORM, REGIONS } from "./map.ts";
import { type Kind, User } from "./user.ts";

export const VOTERS = 3;
/** How far the standby may be behind: the default of HALO_STANDBY_SECONDS. */
const STANDBY_SECONDS = 60;

/** Regions of the replicas that vote, or one region for all. The first one is home. */
export type Voters = readonly [Region, ...Region[]];
export const USERS_PER_REGION = 4;
export const DURABLE_WRITE_MS = PLATFORM.write.p50Ms;
/** Mean of the random delay that is added to each message. */
export const JITTER_MS = 0.5;
const KEYS = 100;
/** The wait for outstanding replies. It is longer than any request takes. */
const DRAIN_SECONDS = 6;
const TRANSFER_SECONDS = 2;

export interface Stream {
  readonly kind: Kind;
  readonly from: Region;
  readonly perSecond: number;
}

export interface Sample extends Pick<Stream, "kind" | "from"> {
  readonly startedMs: number;
  readonly endedMs: number;
}

export interface Served {
  readonly samples: readonly Sample[];
  /** Rows written, and rows that the replicas will have to write later because of them. */
  readonly rows: number;
  /** Calls between replicas. */
  readonly calls: number;
  /** For each region, the calls between replicas whose caller or receiver is in that region. */
  readonly callsWith: ReadonlyMap<Region, number>;
}

/** Places replicas where the platform starts them. */
class Earth extends World {
  override settle(machine: string, region: Region): void {
    super.settle(machine, machine.startsWith("edge") ? region : nearest(region, OBJECT_REGIONS));
  }
}

export class Planet {
  /** Requests that have succeeded, in the order of their replies. */
  readonly samples: Sample[] = [];
  /** Replies of requests that have not succeeded. */
  readonly refusals: string[] = [];
  /** Requests without a reply so far. */
  unanswered = 0;
  readonly #world: World;
  readonly #bill: Bill;
  readonly #random: SeededRandom;
  readonly #users = new Map<Region, readonly User[]>();
  #calls = 0;
  readonly #callsWith = new Map<Region, number>();

  constructor(voters: Voters, jitterMs = JITTER_MS) {
    this.#world = new Earth(healthy(voters, jitterMs), new Trace({ keepsText: false }));
    this.#world.isStormy = false;
    this.#world.network.isCalm = true;
    this.#world.settle(DIRECTORY, voters[0]);
    this.#random = this.#world.random.fork("users");
    this.#bill = new Bill(this.#world);
    this.#countCalls();
    for (const [number, region] of REGIONS.entries()) {
      const edge = new Edge(this.#world, number, this.#random.fork(region), region);
      const names = Array.from({ length: USERS_PER_REGION }, (_, user) => `${region} ${user}`);
      this.#users.set(
        region,
        names.map((name) => new User(edge, name)),
      );
    }
  }

  get nowMs(): number {
    return this.#world.loop.nowMs;
  }

  get elections(): number {
    const { counts } = this.#world.coverage;
    return (counts["election won"] ?? 0) + (counts["election won by transfer"] ?? 0);
  }

  /** Regions in which a replica runs. */
  get replicaRegions(): ReadonlySet<Region> {
    return new Set(this.#world.hosts.map(regionOf));
  }

  /** Sends requests at random times, whether or not the earlier ones have been answered, until `stop()` is called. */
  send(streams: readonly Stream[]): { stop(): void } {
    let isOver = false;
    const sendNext = (stream: Stream): void => {
      this.#world.loop.after(this.#random.exponential(1_000 / stream.perSecond), () => {
        if (isOver) return;
        void this.ask(stream);
        sendNext(stream);
      });
    };
    for (const stream of streams) sendNext(stream);
    return {
      stop: () => {
        isOver = true;
      },
    };
  }

  /**
   * Sends one request. Its latency is recorded when `run` has advanced virtual time to the reply, so a caller does not
   * wait for it. Only a bug makes it reject, and Node then ends the benchmark with that error.
   */
  async ask({ kind, from }: Pick<Stream, "kind" | "from">): Promise<void> {
    const { keys } = this.#world;
    const startedMs = this.nowMs;
    this.unanswered++;
    const status = await this.#random.pick(this.#users.get(from) ?? []).ask(kind, this.#random.pick(keys));
    this.unanswered--;
    if (status === "ok") this.samples.push({ kind, from, startedMs, endedMs: this.nowMs });
    else this.refusals.push(`${kind} from ${from}: ${status}`);
  }

  /** Advances virtual time. Throws if a checker has found a violation. */
  async run(seconds: number): Promise<void> {
    const { checks, loop } = this.#world;
    await loop.run(loop.nowMs + seconds * 1_000);
    const [violation] = checks.violations;
    if (violation !== undefined) throw new Error(`${violation.checker}: ${violation.message}`);
  }

  /** Sends the streams for so long, and waits for the replies. */
  async serve(streams: readonly Stream[], seconds: number): Promise<Served> {
    const first = this.samples.length;
    const [calls, callsWith, rows] = [this.#calls, new Map(this.#callsWith), this.#rows];
    const load = this.send(streams);
    await this.run(seconds);
    load.stop();
    const since = {
      calls: this.#calls - calls,
      callsWith: new Map([...this.#callsWith].map(([region, count]) => [region, count - (callsWith.get(region) ?? 0)])),
      rows: this.#rows - rows,
    };
    await this.run(DRAIN_SECONDS);
    return { ...since, samples: this.samples.slice(first) };
  }

  /** Makes a replica in this region the leader. Call it while the group is awake. */
  async leadFrom(region: Region): Promise<void> {
    // If all voters are in the region, there is nothing to do. Such a group may have hibernated, and looking up its
    // leader would then throw.
    if (this.#world.hosts.every((host) => isReadReplica(host.options.replica) || regionOf(host) === region)) return;
    const leader = this.#leader;
    if (regionOf(leader) === region) return;
    const successor = this.#world.hosts.find((host) => regionOf(host) === region)?.options.replica;
    if (successor === undefined) throw new Error(`no replica in ${region}`);
    leader.current?.enter(() => leader.current?.replica.transferLeadership(successor));
    await this.run(TRANSFER_SECONDS);
    if (regionOf(this.#leader) !== region) throw new Error(`the replica in ${region} has not become the leader`);
  }

  /** Kills the leader's machine. It starts again with the first call after `downSeconds`. */
  killLeader(downSeconds: number): void {
    const leader = this.#leader;
    leader.crash("killed", leader.current, downSeconds * 1_000);
  }

  end(): void {
    this.#world.dispose();
  }

  get #leader(): ReplicaHost {
    const leader = this.#world.hosts.find(({ current }) => current?.core.status.role === "leader");
    if (leader === undefined) throw new Error("no replica leads");
    return leader;
  }

  get #rows(): number {
    return this.#bill.usage.rows;
  }

  #countCalls(): void {
    const { hosts, rpc } = this.#world;
    const call = rpc.call.bind(rpc);
    rpc.call = <T>(caller: Caller, to: ReplicaHost, options: CallOptions<T>) => {
      const from = hosts.find(({ name }) => name === caller.name);
      if (from !== undefined) {
        this.#calls++;
        for (const region of new Set([regionOf(from), regionOf(to)])) {
          this.#callsWith.set(region, (this.#callsWith.get(region) ?? 0) + 1);
        }
      }
      return call(caller, to, options);
    };
  }
}

function regionOf({ options }: ReplicaHost): Region {
  return nearest(options.region, OBJECT_REGIONS);
}

/** Returns the standby's region: the one nearest to the first voter, among the regions without a voter. */
function standbyFor([home = "weur", ...others]: readonly Region[]): Region {
  const away = OBJECT_REGIONS.filter((region) => region !== home && !others.includes(region));
  return nearest(home, away);
}

/** Shards with the default times and limits, on machines that never fail. Any two places in a region are equally far apart. */
export function healthy(voters: readonly Region[], jitterMs: number, shards = 1): SwarmConfig {
  const drawn = drawSwarm("world", "far", null);
  return {
    ...drawn,
    cluster: { cluster: "world", replicas: VOTERS, regions: voters, shards },
    timing: DEFAULT_TIMING,
    checkpoints: DEFAULT_CHECKPOINT_LIMITS,
    limits: {},
    clockOffsetMs: 0,
    clockDrift: 0,
    network: { ...drawn.network, jitterMs, slowKind: undefined },
    platform: { ...PLATFORM, dataCentres: { any: 1 } },
    faults: {},
    readReplicas: "auto",
    standby: { region: standbyFor(voters), seconds: STANDBY_SECONDS },
    edges: REGIONS.length,
    clients: 0,
    keysPerShard: KEYS,
    storesInSqlite: true,
    storageLimits: DEFAULT_STORAGE_LIMITS,
    hibernatesAfterMs: undefined,
    watchesHealth: true,
    gathersCalls: false,
  };
}

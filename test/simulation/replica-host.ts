// The place of one replica: its disk, its clock, and the instances that run there one after the other. The first call after
// a crash starts the next instance, as the platform does; an instance that was superseded may run on as a zombie.

import { type RoutedReplica, refusingReplica } from "../../durable/object/refusing-replica.ts";
import { Ownership } from "../../durable/shard/ownership.ts";
import type { StandbyBacklog } from "../../durable/shard/ports.ts";
import { isReadReplica } from "../../routing/regions/read-replicas.ts";
import { memberId } from "../../routing/topology/replica-name.ts";
import { isRetired } from "../../routing/topology/retired-shards.ts";
import { FIRST_GENERATION, generationIn, type Topology } from "../../routing/topology/topology.ts";
import type { ReplicaView, TopologyView } from "../../routing/topology/topology-view.ts";
import { SqliteDisk } from "../support/sqlite-disk.ts";
import type { SimClock } from "./clock.ts";
import { DiskContent } from "./disk.ts";
import { Instance } from "./instance.ts";
import type { World } from "./world.ts";

/** After this time, the platform repeats an alarm that has failed. */
const ALARM_RETRY_MS = 2_000;

export class ReplicaHost {
  readonly world: World;
  readonly name: string;
  readonly member: string;
  readonly options: {
    readonly name: string;
    readonly shard: number;
    readonly replica: number;
    readonly generation: number;
    readonly region: ReplicaView["region"];
  };
  readonly clock: SimClock;
  /** Durable: the newest topology that an instance of it has installed. */
  topology: Topology;
  /** Durable: log, votes and tables. */
  disk: DiskContent;
  /** The same on SQLite, in worlds that run the production adapter. */
  sqlite: SqliteDisk | undefined;
  current: Instance | undefined;
  zombies: Instance[] = [];
  /** One of the replicas with which its shard was created. */
  readonly isFounder: boolean;
  /** Dead for good, with its disk. */
  isDestroyed = false;
  /** Durable: its shard was removed, and it holds nothing any more. As cache-replica.ts keeps it. */
  #retired: { isWiped: boolean } | undefined;
  /** Something that it had stored was altered: it may have lost what others count on. */
  hasRotted = false;
  frozenUntilMs = 0;
  downUntilMs = 0;
  /** Mean extra time that an event waits before this machine gets to it; 0: it is as fast as any. */
  slowMs = 0;
  /** What the last instance had applied when it died, and nobody could have heard of. */
  unpublished: Instance["unpublished"] = [];
  /** Number of alarms that were set. */
  alarms = 0;
  #incarnations = 0;
  #isReminded = false;

  /** `topology`: the newest one at the replica's first start. */
  constructor(world: World, shard: number, view: ReplicaView, topology: Topology, clock: SimClock) {
    this.world = world;
    this.name = `s${shard}r${view.replica}${view.generation === FIRST_GENERATION ? "" : `g${view.generation}`}`;
    this.member = memberId(view);
    this.options = { ...view, shard };
    this.clock = clock;
    this.topology = topology;
    const createdIn = topology.shards.find((placement) => placement.shard === shard)?.createdIn ?? 0;
    this.isFounder = view.generation === generationIn(createdIn) && !isReadReplica(view.replica);
    this.disk = new DiskContent(new Ownership(topology).bootstrapMembership(shard));
    this.sqlite = world.config.storesInSqlite === true ? new SqliteDisk() : undefined;
  }

  get isDown(): boolean {
    return this.isDestroyed || this.world.loop.nowMs < this.downUntilMs;
  }

  /** As for cache-replica.ts, also if the topology with which it starts does not know it. */
  get isRetired(): boolean {
    return this.#retired !== undefined || this.#isLeftBehind;
  }

  get #isLeftBehind(): boolean {
    if (this.world.config.losesHome !== true) return false;
    return new Ownership(this.topology).peer(this.options.shard, this.member) === undefined;
  }

  /** Reminds its replica of the standby: an alarm, which outlives the instance that has set it. */
  remind(debt: StandbyBacklog, afterMs: number): void {
    if (this.#isReminded) return;
    this.#isReminded = true;
    this.alarms += 1;
    this.world.checks.idle.billed(this.name, "sets an alarm");
    const ring = (): void => {
      if (this.isDestroyed) return;
      if (this.isDown) return void this.world.loop.after(ALARM_RETRY_MS, ring);
      this.#isReminded = false;
      const instance = this.current ?? this.#start();
      this.world.coverage.count("standby visited");
      instance?.enter(() => void instance.replica.syncStandby(debt).catch(() => undefined));
    };
    this.world.loop.after(afterMs, ring);
  }

  /** What it is to routers once it is retired. */
  get refusing(): RoutedReplica {
    this.world.coverage.count("wiped object sent a router on");
    return refusingReplica(new Ownership(this.topology).wrongOwner());
  }

  /**
   * Marked if the document says so; ends whatever runs, which knows nothing of that. Unlike cache-replica.ts, a former
   * replica trusts the sweep, so the checker judges the sweep's decision.
   */
  maybeRetire(view: TopologyView, removedIn: number): void {
    const { topology, epoch } = view;
    const isFormer = view.shard(this.options.shard)?.former?.some(({ name }) => name === this.options.name) === true;
    if (epoch < removedIn || !(isFormer || isRetired(topology, this.options)) || this.#retired !== undefined) return;
    if (isFormer) this.world.checks.formerRetired(this);
    this.#retired = { isWiped: false };
    this.topology = topology;
    this.world.coverage.count("object of a removed shard marked");
    this.crash("its shard was removed");
  }

  /** Of one that is marked. Everything goes but the mark and the topology. */
  wipe(): true {
    if (this.#retired?.isWiped === false) {
      this.world.checks.wiped(this);
      this.world.coverage.count("object of a removed shard wiped");
      this.world.note(this.name, "is wiped");
      this.#retired = { isWiped: true };
      this.disk = new DiskContent({ voters: [], learners: [] });
      if (this.sqlite !== undefined) this.sqlite = new SqliteDisk();
    }
    return true;
  }

  /** It never comes back. */
  destroy(): void {
    this.world.note(this.name, "is destroyed");
    this.isDestroyed = true;
    for (const instance of this.instances) this.removed(instance);
  }

  /** All that run, zombies included. */
  get instances(): readonly Instance[] {
    return this.current === undefined ? this.zombies : [...this.zombies, this.current];
  }

  /** How long an event that arrives now must wait. */
  arrivalDelayMs(): number {
    const frozenMs = this.frozenUntilMs - this.world.loop.nowMs;
    const { coverage, networkRandom } = this.world;
    if (frozenMs > 0) {
      coverage.count("call held up by a freeze");
      return frozenMs;
    }
    if (this.slowMs === 0 || networkRandom.chance(0.5)) return 0;
    coverage.count("call held up by a slow object");
    return networkRandom.exponential(this.slowMs);
  }

  /** The instance that a call of `caller` reaches, started if need be; undefined: it failed at its start. */
  instanceFor(caller: string): Instance | undefined {
    for (const zombie of this.zombies) {
      if (!this.world.faultRandom.chance(zombie.reachedBy.get(caller) ?? 0)) continue;
      this.world.coverage.count("call reached a zombie");
      return zombie;
    }
    return this.current ?? this.#start();
  }

  #start(): Instance | undefined {
    const { world } = this;
    let instance: Instance | undefined;
    if (world.isStormy) world.bitRot.maybeStrike(this);
    world.starting(this, () => {
      this.#incarnations++;
      instance = new Instance(this, this.#incarnations);
      this.current = instance;
    });
    if (instance !== undefined) {
      world.coverage.count("start of an instance");
      world.note(
        instance.label,
        "starts",
        `t${instance.core.status.term} at ${instance.core.status.appliedIndex}/${instance.core.status.lastIndex}`,
      );
      instance.enter(() => {});
    }
    return instance;
  }

  /** The instance loses its memory and what was not durable. `only`: nothing happens if another one runs by now. */
  crash(why: string, only: Instance | undefined = this.current, downMs = 0): void {
    const instance = this.current;
    if (instance !== only) return;
    this.downUntilMs = Math.max(this.downUntilMs, this.world.loop.nowMs + downMs);
    if (instance === undefined) return;
    this.world.coverage.count("crash");
    this.world.note(instance.label, "crashes", why);
    this.removed(instance);
  }

  /** Another instance takes the storage over; the old one does not notice and is reached by some callers. */
  supersede(lifeMs: number, reachedBy: ReadonlyMap<string, number>): Instance | undefined {
    const instance = this.current;
    if (instance === undefined) return undefined;
    this.world.coverage.count("zombie");
    this.world.note(instance.label, "becomes a zombie", `for ${Math.round(lifeMs)} ms`);
    instance.loseStorage();
    instance.isZombie = true;
    for (const [caller, probability] of reachedBy) instance.reachedBy.set(caller, probability);
    this.zombies.push(instance);
    this.unpublished = instance.unpublished;
    instance.unpublished = [];
    this.current = undefined;
    this.#start();
    this.world.loop.after(lifeMs, () => this.removed(instance));
    return instance;
  }

  freeze(forMs: number): void {
    this.frozenUntilMs = Math.max(this.frozenUntilMs, this.world.loop.nowMs + forMs);
    this.world.coverage.count("freeze");
    this.world.note(this.name, "freezes", `for ${Math.round(forMs)} ms`);
  }

  /** Ends every fault of this machine. */
  heal(): void {
    this.frozenUntilMs = 0;
    this.downUntilMs = 0;
    this.slowMs = 0;
    for (const zombie of [...this.zombies]) this.removed(zombie);
  }

  /** The instance is over: it failed, or it was a zombie whose time was up. */
  removed(instance: Instance): void {
    if (this.current === instance) {
      this.current = undefined;
      this.unpublished = instance.unpublished;
    }
    this.zombies = this.zombies.filter((zombie) => zombie !== instance);
    instance.die();
  }
}

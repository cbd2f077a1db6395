// The place of one replica: its disk, its clock, and the instances that run there one after the other. The first call after
// a crash starts the next instance, as the platform does; an instance that was superseded may run on as a zombie.

import { type RoutedReplica, refusingReplica } from "../../durable/object/refusing-replica.ts";
import { Ownership } from "../../durable/shard/host/ownership.ts";
import type { StandbyBacklog } from "../../durable/shard/host/ports.ts";
import { isReadReplica } from "../../routing/topology/read-replicas.ts";
import { memberId } from "../../routing/topology/replica-name.ts";
import { FIRST_GENERATION, generationIn, type Topology } from "../../routing/topology/topology.ts";
import type { ReplicaView } from "../../routing/topology/topology-view.ts";
import { PLATFORM_ERRORS } from "../../tools/platform/profiles.ts";
import type { SimClock } from "../support/clock.ts";
import { SqliteDisk } from "../support/sqlite-disk.ts";
import { DiskContent } from "./disk.ts";
import { Instance } from "./instance.ts";
import { FIRST_DEPTH } from "./platform.ts";
import type { ReplicaFault } from "./replica-faults.ts";
import { Residence } from "./residence.ts";
import { StorageBrokenError, StorageLimitError } from "./sim-storage.ts";
import type { World } from "./world.ts";

/** After this time, the platform repeats an alarm that has failed. */
const ALARM_RETRY_MS = 2_000;

export type StorageLimit = "databaseFull" | "rowsWritten";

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
  /** Something that it had stored was altered: it may have lost what others count on. */
  hasRotted = false;
  /** Undefined: it is not half broken. */
  fault: ReplicaFault | undefined;
  frozenUntilMs = 0;
  downUntilMs = 0;
  /** Mean extra time that an event waits before this machine gets to it; 0: it is as fast as any. */
  slowMs = 0;
  /** What the last instance had applied when it died, and nobody could have heard of. */
  unpublished: Instance["unpublished"] = [];
  /** Number of alarms that were set. */
  alarms = 0;
  /** When its alarm last came. */
  lastAlarmMs = 0;
  readonly residence: Residence;
  /** Whether instances that start from now on run the newer of two versions. */
  hasNewCode = false;
  /** Until when its storage refuses writes, for each limit. */
  readonly limitedUntilMs: Record<StorageLimit, number> = { databaseFull: 0, rowsWritten: 0 };
  /** Called before an instance ends. */
  onEnd: ((instance: Instance) => void) | undefined;
  /** The flushes that wait for the end of a stall. Undefined: the storage works. */
  #stalled: (() => void)[] | undefined;
  #incarnations = 0;
  #alarm: { readonly atMs: number } | undefined;

  /** `topology`: the newest one at the replica's first start. */
  constructor(world: World, shard: number, view: ReplicaView, topology: Topology, clock: SimClock) {
    this.world = world;
    this.name = `s${shard}r${view.replica}${view.generation === FIRST_GENERATION ? "" : `g${view.generation}`}`;
    this.member = memberId(view);
    this.options = { ...view, shard };
    this.clock = clock;
    this.residence = new Residence(world);
    this.topology = topology;
    const createdIn = topology.shards.find((placement) => placement.shard === shard)?.createdIn ?? 0;
    this.isFounder = view.generation === generationIn(createdIn) && !isReadReplica(view.replica);
    this.disk = new DiskContent(new Ownership(topology).bootstrapMembership(shard));
    this.sqlite = world.config.storesInSqlite === true ? new SqliteDisk() : undefined;
  }

  get isDown(): boolean {
    return this.isDestroyed || this.world.loop.nowMs < this.downUntilMs;
  }

  /** Whether a recovery has left it behind: the topology with which it starts does not know it. */
  get isRetired(): boolean {
    if (this.world.config.losesHome !== true) return false;
    return new Ownership(this.topology).peer(this.options.shard, this.member) === undefined;
  }

  /** Identifies the alarm that will wake it. Undefined: none will. */
  get pendingAlarm(): object | undefined {
    return this.isDestroyed || this.isDown ? undefined : this.#alarm;
  }

  /** Reminds its replica of the standby: an alarm, which outlives the instance that has set it. */
  remind(debt: StandbyBacklog, afterMs: number): void {
    const alarm = { atMs: this.world.loop.nowMs + afterMs };
    if (this.#alarm !== undefined && this.#alarm.atMs <= alarm.atMs) return;
    this.#alarm = alarm;
    this.alarms += 1;
    this.world.checks.idle.billed(this.name, "sets an alarm");
    const ring = (): void => {
      if (this.isDestroyed || this.#alarm !== alarm) return;
      if (this.isDown) return void this.world.loop.after(ALARM_RETRY_MS, ring);
      const startMs = this.startDelayMs();
      if (startMs > 0) return void this.world.loop.after(startMs, ring);
      this.#alarm = undefined;
      const instance = this.current ?? this.#start();
      if (instance !== undefined) instance.depth = FIRST_DEPTH;
      this.lastAlarmMs = this.world.loop.nowMs;
      this.world.coverage.count("standby visited");
      instance?.enter(() => void instance.replica.syncStandby(debt).catch(() => undefined));
    };
    this.world.loop.after(afterMs, ring);
  }

  /** What it is to routers once it is retired. */
  get refusing(): RoutedReplica {
    this.world.coverage.count("object of a lost home refused a call");
    return refusingReplica(new Ownership(this.topology).wrongOwner());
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
      return frozenMs + this.world.platform.resumeMs();
    }
    if (this.slowMs === 0 || networkRandom.chance(0.5)) return 0;
    coverage.count("call held up by a slow object");
    return networkRandom.exponential(this.slowMs);
  }

  /** What its fault does to a call of `caller` that arrives now. Undefined: the call runs. */
  incomingFault(caller: string): ReplicaFault["incoming"] {
    const { incoming, overload } = this.fault ?? {};
    if (overload === undefined || overload.busyWith === caller) return incoming;
    return this.world.faultRandom.chance(overload.rejectedShare) ? "reject" : undefined;
  }

  /** Draws how long a call of `caller` waits because the replica is busy. */
  queueMs(caller: string): number {
    const overload = this.fault?.overload;
    if (overload === undefined || overload.busyWith === caller) return 0;
    return this.world.faultRandom.between(0, overload.queueMsMax);
  }

  /** Time until an instance can take a call. Begins a start if none runs. */
  startDelayMs(): number {
    return this.current === undefined ? this.residence.startDelayMs(this.fault?.slowdown) : 0;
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
    this.residence.started();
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
      this.#hibernateWhenIdle(instance);
    }
    return instance;
  }

  #hibernateWhenIdle(instance: Instance): void {
    const { loop, platform, coverage } = this.world;
    if (this.current !== instance || !platform.hibernates || platform.profile === undefined) return;
    const { hibernateAfterMs } = platform.profile;
    const leftMs = (this.residence.activeMs ?? 0) + hibernateAfterMs - loop.nowMs;
    const isBusy = instance.isInUse || instance.outgoing.open > 0 || instance.durableUnits < instance.writtenUnits;
    if (leftMs > 0 || isBusy) {
      loop.after(leftMs > 0 ? Math.ceil(leftMs) : hibernateAfterMs, () => this.#hibernateWhenIdle(instance));
      return;
    }
    coverage.count("object hibernated");
    this.world.note(instance.label, "hibernates");
    this.removed(instance);
  }

  /** Ends the instance, as `crash` does. The next one starts cold. */
  leaveHost(why: string, downMs = 0): void {
    this.crash(why, this.current, downMs);
    this.residence.leaveHost();
  }

  get isStalled(): boolean {
    return this.#stalled !== undefined;
  }

  /** From now on no write becomes durable, not even one of a later instance. */
  stall(): void {
    this.#stalled ??= [];
  }

  afterStall(flush: () => void): void {
    this.#stalled?.push(flush);
  }

  endStall(): void {
    for (const flush of this.#stalled ?? []) this.world.loop.after(0, flush);
    this.#stalled = undefined;
  }

  /** Throws production's error if a limit forbids a write. A full database refuses only writes that need new pages. */
  assertWritable(grows: boolean): void {
    const { loop, coverage } = this.world;
    if (loop.nowMs < this.limitedUntilMs.rowsWritten) {
      coverage.count("write refused for the day's quota");
      throw new StorageLimitError(PLATFORM_ERRORS.rowsWritten);
    }
    const storage = this.fault?.storage;
    if (storage === "broken") {
      coverage.count("write failed in broken storage");
      throw new StorageBrokenError("disk I/O error: SQLITE_IOERR");
    }
    const isFull = storage === "full" || loop.nowMs < this.limitedUntilMs.databaseFull;
    if (storage === "read_only" || (grows && isFull)) {
      coverage.count("write refused by a full database");
      throw new StorageLimitError(PLATFORM_ERRORS.databaseFull);
    }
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
    this.fault = undefined;
    this.endStall();
    Object.assign(this.limitedUntilMs, { databaseFull: 0, rowsWritten: 0 });
    for (const zombie of [...this.zombies]) this.removed(zombie);
  }

  /** The instance is over: it failed, or it was a zombie whose time was up. */
  removed(instance: Instance): void {
    if (this.current === instance) {
      this.onEnd?.(instance);
      this.current = undefined;
      this.unpublished = instance.unpublished;
    }
    this.zombies = this.zombies.filter((zombie) => zombie !== instance);
    instance.die();
  }
}

// Opens the replica of a Durable Object once it may run, and restarts the object when that replica must end.

import { ExpectedError } from "../../common/expected-error.ts";
import { UnsupportedFormatError } from "../../common/format.ts";
import { invariant } from "../../common/invariant.ts";
import { isExpected, markExplained } from "../../common/telemetry/error-details.ts";
import { errorLog, logIfUnexpected, redacted } from "../../common/telemetry/error-log.ts";
import { log } from "../../common/telemetry/log.ts";
import { isReadReplica } from "../../routing/topology/read-replicas.ts";
import { memberId, parseReplicaName } from "../../routing/topology/replica-name.ts";
import type { ReplicaView } from "../../routing/topology/topology-view.ts";
import { DamagedStorageError } from "../persistence/port/damage.ts";
import { isAccountFull, limitOf } from "../persistence/port/storage-limit.ts";
import { tablesWithFormat } from "../persistence/stored-format.ts";
import type { StandbyBacklog } from "../shard/host/ports.ts";
import type { ShardReplica } from "../shard/shard-replica.ts";
import { MalformedBytesError } from "../store/schema/framing.ts";
import { limitRefusal } from "../wire/limit-refusal.ts";
import { replicaErrorContext } from "./error-context.ts";
import { type ObjectParts, PAUSED_KEY, TOPOLOGY_KEY } from "./object-parts.ts";
import { type OpenReplica, openReplica } from "./open-replica.ts";
import { type RoutedReplica, refusalFor, refusingReplica } from "./refusing-replica.ts";

export class ReplicaLifecycle {
  readonly #parts: ObjectParts;
  #open: OpenReplica | undefined;
  /** The reject functions of the calls that the replica has not answered yet. */
  readonly #held = new Set<(error: unknown) => void>();
  /** Whether the object is about to restart. If so, it serves no more requests. */
  isEnding = false;

  constructor(parts: ObjectParts) {
    this.#parts = parts;
  }

  /** The running replica. Undefined if this instance of the object has not opened one. */
  get open(): OpenReplica | undefined {
    return this.#open;
  }

  /** The replica for an edge's request, or a stand-in that refuses the request. */
  async routed(name: string, epoch: number): Promise<RoutedReplica> {
    const { gate, ownership, retirement, settings, timers } = this.#parts;
    timers.noteArrival();
    if (this.#open?.isReadReplica === true) this.#noteRead();
    try {
      // Refuses after a rollback. With the successor's variables, this object can send the edge to the new home instead.
      if (settings.HALO_INCARNATION.number < (retirement.successor ?? 0)) retirement.assertNotRetired();
      if (!gate.isOpen) await gate.pass(name);
      return await this.#placed(name, epoch);
    } catch (error) {
      // An object that has never stored anything cannot start while its storage refuses writes.
      const limit = limitOf(error);
      if (limit === undefined || isAccountFull(error)) {
        const known = refusalFor(error, timers.now());
        if (known === undefined) throw error;
        return refusingReplica(known);
      }
      const hasPeers = ownership.placed(parseReplicaName(name)?.shard ?? -1).length > 1;
      const refusal = limitRefusal(limit, this.#parts.ports, timers.now());
      // If the shard has other replicas, a full database only makes this one unavailable, because they may have space.
      const isLocal = limit === "full" && hasPeers;
      return refusingReplica(isLocal ? { status: "unavailable", reason: refusal.reason, term: 0 } : refusal);
    }
  }

  #noteRead(): void {
    this.inBackground(this.#parts.idleExpiry.noteRead(this.#parts.timers.now()));
  }

  /**
   * The replica for an edge's request. If the newest topology that this object can get lists no replica here, this is a
   * stand-in that answers with that topology.
   */
  async #placed(name: string, epoch: number): Promise<RoutedReplica> {
    const { ownership, retirement, topology } = this.#parts;
    const isUnplaced = () => this.#open === undefined && this.placementOf(name) === undefined;
    if (!retirement.isRetired && isUnplaced()) await topology.heard(epoch);
    const isRemoved = retirement.isRetired || (isUnplaced() && epoch <= ownership.epoch);
    if (!isRemoved) return isUnplaced() ? this.#opened(name) : this.replica(name, topology.heardFromEdge(epoch));
    // Refreshes the topology for the refusal, because new isolates may call this object for ever. With the newest
    // topology, they need only one more call. A standby that was handed over keeps the topology of the lost home.
    if (retirement.isWiped || !retirement.isRetired) topology.suspect();
    return refusingReplica(ownership.wrongOwner());
  }

  /**
   * This object's replica, once it has a topology of `epoch` or later. Callers pass the object's name, because an
   * object of a local cluster cannot read its own.
   */
  async replica(name: string, epoch = 0): Promise<ShardReplica> {
    const { gate, ownership, retirement, standbyAlarm, standbyHolder, timers, topology, voterGate } = this.#parts;
    // Reads the clock on arrival. The call may wait for the Directory and resume in a timer's callback, where the clock
    // could otherwise show a time from before the call arrived (object-timers.ts).
    timers.noteArrival();
    if (this.#open === undefined) await standbyAlarm.load();
    retirement.assertNotRetired();
    if (!gate.isOpen) await gate.pass(name);
    const isUnplaced = this.#open === undefined && this.placementOf(name) === undefined;
    // A stored topology does not list replicas that were added later. So the object asks the Directory first.
    if (epoch > ownership.epoch || isUnplaced) await topology.refresh();
    if (this.#open === undefined && !voterGate.isOpen) await this.#register(name);
    const takingOver = this.#open === undefined ? standbyHolder.takingOver(name) : undefined;
    if (takingOver !== undefined) {
      // Keeps the takeover running in the background, because the caller may give up before a large standby arrives.
      this.inBackground(takingOver);
      return takingOver.then(() => this.replica(name, epoch));
    }
    return this.#opened(name);
  }

  #opened(name: string): ShardReplica {
    const { ports, retirement, standbyAlarm, timers } = this.#parts;
    // Checks again, because the shard may have been removed while this object waited for the Directory.
    retirement.assertNotRetired();
    if (this.isEnding) throw new ExpectedError("this replica has found its storage damaged and is about to restart");
    try {
      this.#open ??= this.#start(name);
    } catch (error) {
      throw error instanceof UnsupportedFormatError ? ports.halt(error) : error;
    }
    if (this.#open.name !== name) throw new ExpectedError(`this object is ${this.#open.name}, not ${name}`);
    this.#open.replica.noteRequest();
    this.inBackground(standbyAlarm.rearmIfOverdue(timers.now()));
    return this.#open.replica;
  }

  /**
   * Returns `reply`, but rejects if the replica halts before it has answered. A halt does not restart the object, so
   * the call would otherwise stay open, and keep the object in memory.
   */
  unlessHalted<Reply>(reply: Reply | Promise<Reply>): Reply | Promise<Reply> {
    if (!(reply instanceof Promise)) return reply;
    return new Promise((resolve, reject) => {
      this.#held.add(reject);
      reply.then(resolve, reject).finally(() => this.#held.delete(reject));
    });
  }

  inBackground(work: Promise<void> | undefined): void {
    if (work === undefined) return;
    this.#parts.ctx.waitUntil(work.catch((error) => this.backgroundFailed(error)));
  }

  backgroundFailed(error: unknown): void {
    logIfUnexpected(error, this.#errorContext("background"));
  }

  /** The object's name. In a local cluster, it is undefined until the object has opened a replica. */
  get name(): string | undefined {
    return this.#open?.name ?? this.#parts.ctx.id.name;
  }

  #errorContext(operation: string) {
    return replicaErrorContext(operation, this.name);
  }

  /** Throws unless this object has that name, and the topology lists it. */
  #locate(name: string) {
    const { ctx, ownership } = this.#parts;
    if (ctx.id.name !== undefined && ctx.id.name !== name) {
      throw new ExpectedError(`this object is ${ctx.id.name}, not ${name}`);
    }
    const identity = parseReplicaName(name);
    if (identity === undefined) throw new ExpectedError(`${name} is not the name of a replica`);
    const placement = this.placementOf(name);
    const shard = ownership.view.shard(identity.shard);
    if (placement === undefined || shard === undefined) throw new ExpectedError(`${name} is not part of the topology`);
    return { identity, placement, shard };
  }

  /**
   * Registers this object as a voter. A read replica skips this: it promises its group nothing, so it may start empty
   * at any time.
   */
  async #register(name: string): Promise<void> {
    const { placement, shard } = this.#locate(name);
    if (!isReadReplica(placement.replica)) await this.#parts.voterGate.pass(shard, placement);
  }

  #start(name: string): OpenReplica {
    const { ctx, env, ownership, ports, repairer, settings, standbyAlarm, timers, topology, voterGate } = this.#parts;
    const { identity, placement } = this.#locate(name);
    invariant(isReadReplica(identity.replica) || voterGate.isOpen, "only a registered voter runs");
    repairer.assertNoRepair();
    const storage = tablesWithFormat(ctx.storage);
    if (isReadReplica(identity.replica)) {
      // Idle expiry may have deleted the topology together with the data.
      if (ctx.storage.kv.get(TOPOLOGY_KEY) === undefined) ctx.storage.kv.put(TOPOLOGY_KEY, ownership.view.topology);
      this.#noteRead();
    }
    const host = {
      env,
      storage,
      settings,
      ownership,
      topology,
      timers,
      pausedUntilMs: ctx.storage.kv.get<number>(PAUSED_KEY),
      standbyBacklog: standbyAlarm.pending,
      restart: (error: unknown) => this.#restart(error),
      isDiskFull: ports.isDiskFull,
      volumeShare: ports.volumeShare,
      messageRefused: ports.refused,
      scheduleStandbySync: (backlog: StandbyBacklog, afterMs: number) =>
        this.inBackground(standbyAlarm.schedule({ name, ...backlog }, timers.now() + afterMs)),
    };
    const open = openReplica(host, identity, placement);
    if (!open.isReadReplica) this.#followStandbySetting(open.replica);
    return open;
  }

  /**
   * Tells the replica if HALO_STANDBY has changed. Every voter does this once for each change, because a group that has
   * hibernated has no leader.
   */
  #followStandbySetting(replica: ShardReplica): void {
    const { settings, standbyAlarm } = this.#parts;
    const setting = settings.HALO_STANDBY;
    if (standbyAlarm.isNew(setting) && !replica.standbyChanged()) standbyAlarm.noteActedOn(setting);
  }

  placementOf(name: string): ReplicaView | undefined {
    const identity = parseReplicaName(name);
    const placement = identity && this.#parts.ownership.peer(identity.shard, memberId(identity));
    return this.#parts.gate.isOpen && placement?.name === name ? placement : undefined;
  }

  /** Restarts the object as soon as all writes are stored. */
  end(message: string): void {
    this.isEnding = true;
    const end = (): void => this.#parts.ctx.abort(message);
    this.#parts.ctx.storage.sync().then(end, end);
  }

  #restart(error: unknown): void {
    if (this.isEnding) return;
    // Malformed bytes count as an unsupported format. Their checksum has matched, so another release has written them.
    if (error instanceof UnsupportedFormatError || error instanceof MalformedBytesError) {
      const cause = this.#parts.ports.halt(new UnsupportedFormatError(error.message));
      for (const reject of this.#held) reject(cause);
      markExplained(error);
      return;
    }
    if (error instanceof DamagedStorageError) {
      log.error("replica_damaged", { replica: this.#open?.name, message: error.message });
      // The record that the data is damaged must be durable before the object restarts.
      this.end(error.message);
      return;
    }
    const id = errorLog.record(error, this.#errorContext("replication"), "replica_restart");
    // Calls in progress fail with this message. An expected error keeps its text, so that their callers can still
    // recognize an error of the platform.
    this.#parts.ctx.abort((isExpected(error) ? (error as Error) : redacted(error, id)).message);
  }
}

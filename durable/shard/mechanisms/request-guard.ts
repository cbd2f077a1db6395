// Decides whether this replica may serve a request, from the topology and from the slots in its own log. Also describes
// the replica in each reply. Platform-free.

import { slotOf } from "../../../routing/slots.ts";
import { slotsOfShard } from "../../../routing/topology/topology.ts";
import { isMembershipOf } from "../../raft/membership-plan.ts";
import type { RaftNode } from "../../raft/raft-node.ts";
import type { Mutation } from "../../store/command.ts";
import { slotBitmap } from "../../store/state/slots.ts";
import type { Store } from "../../store/store.ts";
import type { MovedSlot, Refusal, RequestHeader, ServedBy, ShardHeader } from "../../wire/protocol.ts";
import { placedIn } from "../host/ownership.ts";
import type { ShardReplicaOptions, ShardReplicaPorts } from "../host/replica-options.ts";
import { damageRefusal } from "./damage-guard.ts";
import type { Leadership } from "./leadership.ts";
import { roleOf } from "./leadership.ts";

/**
 * Minimum time between two calls that wake the source of a slot. Clients may often ask for a slot that is still on its
 * way here.
 */
export const WAKE_EVERY_MS = 1_000;

interface RequestGuardDeps {
  readonly options: Pick<ShardReplicaOptions, "name" | "replica" | "shard">;
  readonly ports: Pick<ShardReplicaPorts, "ownership" | "timers" | "topologySuspected" | "wakeUp">;
  readonly isReadReplica: boolean;
  readonly core: RaftNode;
  readonly store: Store;
  readonly leadership: Leadership;
}

export class RequestGuard {
  readonly #deps: RequestGuardDeps;
  #wokenMs = Number.NEGATIVE_INFINITY;
  /** The slot for which this follower last refused a request, because it had not applied the slot's arrival. */
  #awaitedSlot: number | undefined;

  constructor(deps: RequestGuardDeps) {
    this.#deps = deps;
  }

  /** Returns why this replica refuses the request, or undefined if it may serve it. */
  headerRefusal(header: RequestHeader, key: string): Refusal | undefined {
    return this.shardRefusal(header) ?? this.slotRefusal(header.slot, key);
  }

  shardRefusal(header: ShardHeader): Refusal | undefined {
    if (header.to !== this.#deps.options.name)
      return { status: "invalid", reason: `this is ${this.#deps.options.name}, not ${header.to}` };
    return this.#placementRefusal(header.epoch);
  }

  slotRefusal(slot: number, key: string): Refusal | undefined {
    if (slotOf(key) !== slot) return { status: "invalid", reason: `slot ${slot} is not the slot of the key` };
    // A read replica may have been idle for a long time. It first gets the newest log, and then checks the owner as it
    // answers.
    return this.#deps.isReadReplica ? undefined : this.ownerRefusal(slot);
  }

  /**
   * Returns why this replica does not serve the slot at this moment, or undefined if it does. The applied log decides,
   * not the topology.
   *
   * A slot may leave this shard and come back, and a follower that has applied neither move still returns old values.
   * That is safe: its data is as old as its log, and each consistency level checks the age of the log.
   */
  ownerRefusal(slot: number): Refusal | undefined {
    const { core, options, ports, store } = this.#deps;
    const { ownership } = ports;
    const { slots } = store.shardMetadata;
    const isListed = ownership.lists(options.shard, slot);
    const movedAt = ownership.view.movedAt(slot);
    const isOwned = slots.isBootstrapped ? slots.owns(slot) : isListed;
    if (isOwned && slots.ownedSince(slot) >= movedAt) return undefined;
    const hasLeft = this.#unrecordedMove(slot) !== undefined;
    if (hasLeft || (!isListed && !slots.isArriving(slot))) return this.#wrongOwner();
    if (core.status.role !== "leader") {
      this.#awaitedSlot = slot;
      return this.#deps.leadership.notLeader();
    }
    this.#wakeSourceOf(slot);
    return this.#deps.leadership.unavailable("the slot is on its way to this shard");
  }

  /**
   * Whether this follower has yet to apply the arrival of `slot`, or of the slot for which it last refused a request.
   * The refused slot is remembered because it may be any slot of a batch, a scan or a transaction. This call forgets
   * it.
   */
  awaitsArrival(slot: number | undefined): boolean {
    const isAwaited = [slot, this.#awaitedSlot].some(
      (one) => one !== undefined && this.ownerRefusal(one)?.status === "not_leader",
    );
    this.#awaitedSlot = undefined;
    return isAwaited;
  }

  /** The refusal of a write whose slot has moved. The slot may have come back since. */
  movedRefusal(slot: number): Refusal {
    return this.ownerRefusal(slot) ?? this.#deps.leadership.unavailable("a slot has moved just now");
  }

  /** Names every slot that has left. Otherwise a scan or a batch would start again once for each of them. */
  #wrongOwner(): Refusal {
    const { ports, store } = this.#deps;
    const records = [...store.shardMetadata.slots.records()];
    return ports.ownership.wrongOwner(records.flatMap(({ slot }) => this.#unrecordedMove(slot) ?? []));
  }

  /** Returns the slot's move if this shard's log has completed it, but the topology does not record it yet. */
  #unrecordedMove(slot: number): MovedSlot | undefined {
    const moved = this.movedSlot(slot);
    return moved !== undefined && moved.epoch > this.#deps.ports.ownership.view.movedAt(slot) ? moved : undefined;
  }

  #wakeSourceOf(slot: number): void {
    const nowMs = this.#deps.ports.timers.now();
    const source = this.#deps.store.shardMetadata.slots.record(slot)?.peer;
    if (source === undefined || nowMs < this.#wokenMs + WAKE_EVERY_MS) return;
    this.#wokenMs = nowMs;
    this.#deps.ports.wakeUp?.(source);
    // Also asks for the newest topology. The move may have been cancelled while this shard was down, and the edge's
    // topology may be even older than this replica's.
    this.#deps.ports.topologySuspected?.();
  }

  /** Where the slot has moved, by this shard's log. */
  movedSlot(slot: number): MovedSlot | undefined {
    const record = this.#deps.store.shardMetadata.slots.record(slot);
    if (record?.state !== "moved") return undefined;
    return { slot, shard: record.peer, epoch: record.move };
  }

  /**
   * Returns where the slot has moved, if an edge that routes by `epoch` can follow it without a newer topology. A scan
   * or batch then serves its other slots. If the whole request were refused, more slots might move before a distant
   * edge could ask again.
   */
  followableMove(slot: number, epoch: number): MovedSlot | undefined {
    const moved = this.movedSlot(slot);
    if (moved === undefined || moved.epoch > epoch) return undefined;
    const { view } = this.#deps.ports.ownership;
    // This replica may not have applied a later move that has brought the slot back.
    const isMovingAgain = view.topology.moves?.some((later) => later.slot === slot && later.epoch > moved.epoch);
    return isMovingAgain === true || view.movedAt(slot) > moved.epoch ? undefined : moved;
  }

  /** Returns why an edge that routes by `epoch` should call another replica, or undefined if this one may answer. */
  #placementRefusal(epoch: number): Refusal | undefined {
    const { core, options, ports } = this.#deps;
    const { members, since } = ports.ownership.listed(options.shard);
    if (this.#deps.isReadReplica) return members.length === 0 ? ports.ownership.wrongOwner() : undefined;
    const leads = core.status.role === "leader";
    // Refuses if the topology no longer lists this replica. An unlisted leader keeps serving until it has transferred
    // its leadership, because no other replica could serve in its place.
    if (!leads && !members.includes(core.status.id)) return ports.ownership.wrongOwner();
    if (epoch < since) {
      // While members change, edges with an older topology still find replicas that they know. They get the new
      // topology when the change is over, or if the leader was added after their epoch.
      const isOver = core.status.isMembershipCommitted && isMembershipOf(members, core.status.membership);
      const isLeaderNew = core.status.leader !== undefined && placedIn(core.status.leader) > epoch;
      if (isOver || (isLeaderNew && !leads)) return ports.ownership.wrongOwner();
    }
    const { isVoter, lost, membership } = core.status;
    // A shard's only replica refuses all keys after a loss: no leader can restore the data, and any key may depend on
    // it.
    if (lost !== undefined && isVoter && membership.voters.length === 1 && members.length === 1)
      return damageRefusal(options.shard, "data that all its slots need is damaged");
    // A learner redirects to the leader, because it may lack most of the data. So does a replica that has lost data.
    return isVoter && lost === undefined ? undefined : this.#deps.leadership.notLeader();
  }

  /** Describes which replica answers, and how much of the log it has applied. */
  servedBy(): ServedBy {
    const { core, options } = this.#deps;
    const { term, appliedIndex } = core.status;
    return {
      shard: options.shard,
      replica: options.replica,
      role: roleOf(core.status),
      term,
      index: appliedIndex,
    };
  }

  /**
   * Prepends a mutation that writes the topology's list of this shard's slots into the log, if the log has none. That
   * is the case until the shard's first step of a move.
   */
  withBootstrap(mutations: readonly Mutation[]): readonly Mutation[] {
    const { options, ports, store } = this.#deps;
    if (store.shardMetadata.slots.isBootstrapped) return mutations;
    const own = slotsOfShard(ports.ownership.view.topology, options.shard);
    return [{ kind: "bootstrap_slots", slots: slotBitmap(own) }, ...mutations];
  }
}

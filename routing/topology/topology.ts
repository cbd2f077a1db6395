// Pure. The topology document: which shard owns each slot, and where each shard's replicas are. It is the only
// configuration that the cluster shares: plain JSON, ordered by `epoch`, and small enough to be sent in a reply.

import type { Home } from "../regions/homes.ts";
import type { Region } from "../regions/region.ts";
import type { ClusterConfig } from "./cluster-config.ts";
import { firstEpochOf } from "./incarnation.ts";
import { placeSlots } from "./placement.ts";

export interface ReplicaPlacement {
  /** Number of the replica in its shard, from 0. It stays the same when the replica is placed elsewhere. */
  readonly replica: number;
  readonly region: Region;
  /**
   * Number of the replica's object. An object never moves. To place the replica elsewhere, a new object with a later
   * generation, or a candidate (candidate.ts), replaces it.
   */
  readonly generation: number;
}

export interface ShardPlacement {
  readonly shard: number;
  readonly replicas: readonly ReplicaPlacement[];
  /**
   * Epoch in which the shard got its current replicas. Absent: epoch 0. Callers with an older epoch do not know all of
   * them.
   */
  readonly since?: number | undefined;
  /**
   * Replicas of earlier epochs, the latest last. The shard's log may still list them as members, so the group must be
   * able to find them. Edges do not call them. A replica leaves this list once a health check has wiped it.
   */
  readonly former?: readonly ReplicaPlacement[] | undefined;
  /** Epoch in which the shard was added. Absent: epoch 0. The replicas placed in this epoch bootstrap its group. */
  readonly createdIn?: number | undefined;
}

/**
 * A planned move of a slot, identified by its slot and the epoch in which it was planned. The log of the shard `from`
 * decides whether the move happens; the document only requests and records it.
 */
export interface SlotMove {
  readonly slot: number;
  readonly from: number;
  readonly to: number;
  readonly epoch: number;
}

/** A removed shard, with those of its objects that still hold data. */
export interface RetiredShard {
  readonly shard: number;
  /** Epoch in which the shard was removed. */
  readonly epoch: number;
  readonly replicas: readonly ReplicaPlacement[];
}

/** Slots whose latest moves were planned in the same epoch. */
export interface MovedSlots {
  readonly epoch: number;
  readonly slots: readonly number[];
}

export interface Topology {
  readonly cluster: string;
  /** Number of this document. The Directory computes epoch 0 from its variables. Every published change adds 1. */
  readonly epoch: number;
  /** The name of the deployment's main home (main-home.ts). Absent: this is a guess, which no Directory has published. */
  readonly mainHome?: Home | undefined;
  /** Number of shards in epoch 0, from which their first slots follow. Absent after a recovery. */
  readonly firstShards?: number | undefined;
  /** Each shard owns a slot, or is the target of a move. */
  readonly shards: readonly ShardPlacement[];
  /** `slots[slot]` is the number of the shard that owns the slot. Has SLOT_COUNT elements. */
  readonly slots: readonly number[];
  /** Pending moves, at most one per slot. Until a move is completed, `slots[slot]` is its `from`. */
  readonly moves?: readonly SlotMove[] | undefined;
  /**
   * Cancelled moves whose source has not reported their outcome. Its log may have completed a move before it learned of
   * the cancellation. Each move stays in this list until the leader of `from` reports it as moved (`completeMoves`) or
   * cancelled in its log (`settleCancelled`). While a move is in this list, its target cannot be removed, and its slot
   * cannot move again.
   */
  readonly cancelled?: readonly SlotMove[] | undefined;
  /**
   * For slots that have moved, the epoch of the latest move, with one item per epoch. All other slots are where epoch 0
   * put them.
   */
  readonly movedAt?: readonly MovedSlots[] | undefined;
  /**
   * Number of the next shard to be added. Absent: one more than the highest number. Numbers of removed shards are not
   * reused.
   */
  readonly nextShard?: number | undefined;
  /** Removed shards that the next health checks wipe. Absent: none. */
  readonly retired?: readonly RetiredShard[] | undefined;
}

/** Generation of every replica in epoch 0. */
export const FIRST_GENERATION = 1;

/**
 * Generation of a replica that is placed in `epoch`. Epochs only rise, so no pair of replica and generation is used
 * twice, however often a shard grows and shrinks. The name of a removed object never refers to a new replica.
 */
export function generationIn(epoch: number): number {
  return FIRST_GENERATION + epoch;
}

/**
 * Builds the first topology of an incarnation. Its epoch is 0, unless the cluster has lost a home. The same config
 * always gives the same result.
 * Replica i of shard s is placed in regions[(i + s) mod n]. This rotation spreads the preferred leaders (see
 * `preferredLeader`) over the regions. With `leadsFromFirst`, there is no rotation.
 */
export function buildTopology(config: ClusterConfig): Topology {
  const epoch = firstEpochOf(config.incarnation ?? 1);
  const shards = Array.from({ length: config.shards }, (_, shard) => ({
    shard,
    replicas: Array.from({ length: config.replicas }, (_, replica) => ({
      replica,
      region: rotatedRegion(config.regions, replica + (config.leadsFromFirst === true ? 0 : shard)),
      generation: generationIn(epoch),
    })),
    // After a recovery, `since` marks the replicas as newer than their shard. So they do not bootstrap an empty shard,
    // and the first replica restores it from the standby.
    ...(epoch === 0 ? {} : { since: epoch }),
  }));
  const first = epoch === 0 ? { firstShards: shards.length } : {};
  return { cluster: config.cluster, epoch, ...first, shards, slots: placeSlots(config.shards) };
}

/** Number of the next shard to be added. */
export function nextShardNumber({ shards, nextShard }: Topology): number {
  return Math.max(nextShard ?? 0, ...shards.map(({ shard }) => shard + 1));
}

/** The slots that the topology gives to the shard, in ascending order. */
export function slotsOfShard({ slots }: Pick<Topology, "slots">, shard: number): readonly number[] {
  return slots.flatMap((owner, slot) => (owner === shard ? [slot] : []));
}

/** Number of the replica that normally leads: the first to be asked and the first to campaign. */
export function preferredLeader(shard: ShardPlacement): number {
  const [first] = shard.replicas;
  if (first === undefined) throw new Error(`shard ${shard.shard} has no replicas`);
  return first.replica;
}

function rotatedRegion(regions: readonly Region[], turn: number): Region {
  const region = regions[turn % regions.length];
  if (region === undefined) throw new Error("a cluster config must have at least one region");
  return region;
}

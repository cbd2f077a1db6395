// Pure. The topology in the form that requests need: from slot to shard to replicas with the objects'
// names precomputed. A view never changes; a new epoch gets a new one.

import { replicaName } from "./replica-name.ts";
import type { ReplicaPlacement, ShardPlacement, SlotMove, Topology } from "./topology.ts";

export interface ReplicaView extends ReplicaPlacement {
  /** Name of the replica's object. */
  readonly name: string;
}

export interface ShardView extends ShardPlacement {
  readonly replicas: readonly ReplicaView[];
  readonly former?: readonly ReplicaView[] | undefined;
}

export class TopologyView {
  readonly topology: Topology;
  /** The topology's fingerprint if it is guessed from the variables. Undefined if the Directory has published it. */
  readonly guess: number | undefined;
  readonly shards: readonly ShardView[];
  readonly #byNumber: ReadonlyMap<number, ShardView>;
  /** For each slot that has moved, the epoch of its latest move. Computed at its first use. */
  #movedAt: ReadonlyMap<number, number> | undefined;
  /** The pending and cancelled moves, by slot. Computed at its first use. */
  #openMoves: ReadonlyMap<number, SlotMove> | undefined;

  constructor(topology: Topology, guess?: number) {
    const { cluster } = topology;
    this.topology = topology;
    this.guess = guess;
    this.shards = topology.shards.map(({ former, ...placement }) => {
      const named = (placed: ReplicaPlacement): ReplicaView => ({
        ...placed,
        name: replicaName({ cluster, shard: placement.shard, replica: placed.replica, generation: placed.generation }),
      });
      return {
        ...placement,
        replicas: placement.replicas.map(named),
        ...(former === undefined ? {} : { former: former.map(named) }),
      };
    });
    this.#byNumber = new Map(this.shards.map((view) => [view.shard, view]));
  }

  get epoch(): number {
    return this.topology.epoch;
  }

  /** Whether a published topology of `epoch` takes the place of this one. It also replaces a guess of the same epoch. */
  isReplacedBy(epoch: number): boolean {
    return epoch > this.epoch || (epoch === this.epoch && this.guess !== undefined);
  }

  /** The shard that owns the slot. Throws if the slot does not exist. */
  ownerOf(slot: number): ShardView {
    const shard = this.shard(this.topology.slots[slot] ?? -1);
    if (shard === undefined) throw new Error(`epoch ${this.epoch} of the topology has no owner for slot ${slot}`);
    return shard;
  }

  /** Returns the shard with this number. Undefined if this epoch has no such shard. */
  shard(shard: number): ShardView | undefined {
    return this.#byNumber.get(shard);
  }

  /** Pending moves of slots away from this shard. */
  movesFrom(shard: number): readonly SlotMove[] {
    return (this.topology.moves ?? []).filter(({ from }) => from === shard);
  }

  /**
   * Moves from this shard that were cancelled. The shard cancels them in its log too, unless the log has already
   * completed them.
   */
  cancelledFrom(shard: number): readonly SlotMove[] {
    return (this.topology.cancelled ?? []).filter(({ from }) => from === shard);
  }

  /** Returns the slot's pending or cancelled move, or undefined if the outcome of all its moves has been reported. */
  openMove(slot: number): SlotMove | undefined {
    const { moves = [], cancelled = [] } = this.topology;
    this.#openMoves ??= new Map([...moves, ...cancelled].map((move) => [move.slot, move]));
    return this.#openMoves.get(slot);
  }

  /** Epoch of the slot's latest move. 0 if the slot has never moved. */
  movedAt(slot: number): number {
    this.#movedAt ??= new Map(
      (this.topology.movedAt ?? []).flatMap(({ epoch, slots }) => slots.map((moved) => [moved, epoch] as const)),
    );
    return this.#movedAt.get(slot) ?? 0;
  }
}

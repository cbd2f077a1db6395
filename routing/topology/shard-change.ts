// Pure. Computes the next topology document when a shard is added, drained or removed, gets another weight, or when
// slots are rebalanced. The document only plans the moves (rebalance.ts). A slot changes its owner once the logs have
// decided it (slot-moves.ts). Only one change at a time: a plan must not build on moves that may still fail or be
// cancelled.

import type { Region } from "../regions/region.ts";
import { SLOT_COUNT } from "../slots.ts";
import { SHARDS_MAX, WEIGHT_MAX } from "./cluster-config.ts";
import { chosenMoves, type MovePlan, planMoves } from "./rebalance.ts";
import { RETIRED_SHARDS_MAX, retiredWith } from "./retired-shards.ts";
import { movedEpochs, withLists } from "./slot-moves.ts";
import type { ShardPlacement, SlotMove, Topology } from "./topology.ts";
import { SHARD_NUMBER_MAX } from "./topology-parser.ts";

export type ShardChange =
  | {
      readonly kind: "add_shard";
      /** The number of replicas: 1, 3 or 5. */
      readonly replicas: number;
      /** One region per replica, or one for all of them. Default: placed like the other shards. */
      readonly regions?: readonly Region[] | undefined;
      /** Default: 1. */
      readonly weight?: number | undefined;
    }
  /** Sets the weight to 0 and moves all slots away. */
  | { readonly kind: "drain_shard"; readonly shard: number }
  /** Allowed only if the shard owns no slots. */
  | { readonly kind: "remove_shard"; readonly shard: number }
  | { readonly kind: "set_weight"; readonly shard: number; readonly weight: number }
  /** Gives every shard its exact share. Other changes do so only for the shards that they change. */
  | { readonly kind: "rebalance" }
  /** Moves exactly these slots, regardless of the shares. A later plan may move them again. */
  | { readonly kind: "move_slots"; readonly to: number; readonly slots: readonly number[] }
  /** Cancels these moves. Absent: all pending moves. */
  | { readonly kind: "cancel_moves"; readonly moves?: readonly MoveId[] | undefined };

export interface MoveId {
  readonly slot: number;
  readonly epoch: number;
}

export type ChangeRefusalCode =
  /** A field is missing or out of range. */
  | "invalid"
  | "unknown_shard"
  | "unknown_region"
  /**
   * Earlier moves are still pending, or their source shards have not yet confirmed that they are cancelled. Wait, or
   * cancel the pending moves.
   */
  | "moves_pending"
  /** No shard with a positive weight would be left to own the slots. */
  | "last_shard"
  | "shard_not_empty"
  /** The shard has weight 0, so it gets no slots. */
  | "shard_draining"
  | "move_finished"
  | "nothing_to_change";

export interface ChangeRefusal {
  readonly ok: false;
  readonly code: ChangeRefusalCode;
  readonly problem: string;
}

export type ChangeResult =
  /** `plan`: the planned moves. Absent if the change moves no slots. */
  { readonly ok: true; readonly topology: Topology; readonly plan?: MovePlan | undefined } | ChangeRefusal;

export function refused(code: ChangeRefusalCode, problem: string): ChangeRefusal {
  return { ok: false, code, problem };
}

export function changedShards(
  topology: Topology,
  change: Exclude<ShardChange, { kind: "add_shard" }> | AddedShard,
): ChangeResult {
  if (change.kind === "cancel_moves") return withCancelled(topology, change.moves);
  const pending = topology.moves?.length ?? 0;
  const cancelled = topology.cancelled?.length ?? 0;
  if (pending + cancelled > 0) {
    const counts = `${pending} move(s) are pending and ${cancelled} cancelled but not yet confirmed by their sources`;
    return refused("moves_pending", `${counts}: wait until they are done, or cancel them`);
  }
  switch (change.kind) {
    case "add_shard":
      return withAdded(topology, change.placement);
    case "drain_shard":
      return withWeight(topology, change.shard, 0);
    case "set_weight":
      return withWeight(topology, change.shard, change.weight);
    case "remove_shard":
      return withRemoved(topology, change.shard);
    case "rebalance":
      return levelled(topology, topology.shards, topology.shards);
    case "move_slots":
      return withChosen(topology, change.to, change.slots);
  }
}

/** `add_shard` after its replicas have been placed. */
export interface AddedShard {
  readonly kind: "add_shard";
  readonly placement: ShardPlacement;
}

/** Number of the next shard to be added. */
export function nextShardNumber({ shards, nextShard }: Topology): number {
  return Math.max(nextShard ?? 0, ...shards.map(({ shard }) => shard + 1));
}

function withAdded(topology: Topology, placement: ShardPlacement): ChangeResult {
  if (topology.shards.length >= SHARDS_MAX)
    return refused("invalid", `there are already ${SHARDS_MAX} shards, the maximum`);
  if (placement.shard > SHARD_NUMBER_MAX)
    return refused("invalid", "all shard numbers are used up: no further shard can be added");
  const problem = weightProblem(placement.weight);
  if (problem !== undefined) return refused("invalid", problem);
  const grown = { ...topology, nextShard: placement.shard + 1 };
  return levelled(grown, [...topology.shards, placement], [placement]);
}

function withWeight(topology: Topology, shard: number, weight: number): ChangeResult {
  const problem = weightProblem(weight);
  if (problem !== undefined) return refused("invalid", problem);
  const shards = topology.shards.map((placement) => (placement.shard === shard ? { ...placement, weight } : placement));
  if (shards.every((placement) => placement.weight === 0)) {
    return refused(
      "last_shard",
      `shard ${shard} is the last one with a weight: no shard would be left to own the slots`,
    );
  }
  const changing = shards.filter((placement) => placement.shard === shard);
  const isSame = topology.shards.some((placement) => placement.shard === shard && placement.weight === weight);
  const result = levelled(topology, shards, changing);
  if (!isSame || !result.ok || result.plan?.moves.length !== 0) return result;
  return refused("nothing_to_change", `shard ${shard} already has weight ${weight} and its share of the slots`);
}

function withRemoved(topology: Topology, shard: number): ChangeResult {
  if (topology.shards.length === 1) return refused("last_shard", `shard ${shard} is the only one`);
  const owned = topology.slots.filter((owner) => owner === shard).length;
  if (owned > 0) return refused("shard_not_empty", `shard ${shard} owns ${owned} slots: drain it first`);
  const shards = topology.shards.filter((placement) => placement.shard !== shard);
  if (shards.every(({ weight }) => weight === 0)) {
    return refused("last_shard", `shard ${shard} is the last one with a weight`);
  }
  if ((topology.retired?.length ?? 0) >= RETIRED_SHARDS_MAX) {
    return refused(
      "invalid",
      `${RETIRED_SHARDS_MAX} removed shards are waiting to be wiped, the maximum: retry after the next health check`,
    );
  }
  const removed = topology.shards.filter((placement) => placement.shard === shard);
  const retired = retiredWith(topology, removed);
  const epoch = topology.epoch + 1;
  return { ok: true, topology: { ...topology, epoch, shards, nextShard: nextShardNumber(topology), retired } };
}

function levelled(
  topology: Topology,
  shards: readonly ShardPlacement[],
  changing: readonly ShardPlacement[],
): ChangeResult {
  const plan = planMoves(shards, topology.slots, new Set(changing.map(({ shard }) => shard)));
  if (shards === topology.shards && plan.moves.length === 0) {
    return refused("nothing_to_change", "every shard already has its share of the slots");
  }
  return planned(topology, shards, plan);
}

function planned(topology: Topology, shards: readonly ShardPlacement[], plan: MovePlan): ChangeResult {
  const epoch = topology.epoch + 1;
  const moves = plan.moves.map(({ slot, from, to }): SlotMove => ({ slot, from, to, epoch }));
  return { ok: true, topology: { ...withLists(topology, moves, []), shards }, plan };
}

/** The maximum number of slots that an error message names. */
const NAMED_SLOTS_MAX = 8;

/**
 * Plans to move all chosen slots to the shard `to`. If this shard already owns one of them, the change is refused as a
 * whole, because the operator has an outdated view of the cluster.
 */
function withChosen(topology: Topology, to: number, chosen: readonly number[]): ChangeResult {
  const { shards, slots } = topology;
  const target = shards.find(({ shard }) => shard === to);
  if (target === undefined) return refused("unknown_shard", `to: there is no shard ${to}`);
  const unknown = chosen.find((slot) => slots[slot] === undefined);
  if (unknown !== undefined) {
    return refused("invalid", `slots: expected numbers from 0 to ${SLOT_COUNT - 1}, got ${unknown}`);
  }
  if (chosen.length === 0) return refused("invalid", "slots: expected at least one");
  if (new Set(chosen).size < chosen.length) return refused("invalid", "slots: expected no duplicates");
  if (target.weight === 0) {
    return refused("shard_draining", `shard ${to} has weight 0: give it a weight first, or choose another`);
  }
  const there = chosen.filter((slot) => slots[slot] === to);
  if (there.length > 0) {
    const named = `${there.slice(0, NAMED_SLOTS_MAX).join(", ")}${there.length > NAMED_SLOTS_MAX ? ", …" : ""}`;
    return refused("nothing_to_change", `slots: shard ${to} already owns ${named}`);
  }
  return planned(topology, shards, chosenMoves(shards, slots, to, chosen));
}

function withCancelled(topology: Topology, ids: readonly MoveId[] | undefined): ChangeResult {
  const { moves = [], cancelled = [] } = topology;
  const isNamed = (move: SlotMove) => ids === undefined || ids.some((id) => isMoveOf(move, id));
  for (const id of ids ?? []) {
    if ([...moves, ...cancelled].some((move) => isMoveOf(move, id))) continue;
    if ((movedEpochs(topology).get(id.slot) ?? 0) >= id.epoch) {
      return refused(
        "move_finished",
        `slot ${id.slot} has already moved, by the move of epoch ${id.epoch} or a later one`,
      );
    }
    return refused("invalid", `no move of slot ${id.slot} was planned in epoch ${id.epoch}`);
  }
  const dropped = moves.filter(isNamed);
  if (dropped.length === 0) return refused("nothing_to_change", "none of these moves is pending");
  const kept = moves.filter((move) => !dropped.includes(move));
  return { ok: true, topology: withLists(topology, kept, [...cancelled, ...dropped]) };
}

function isMoveOf(move: SlotMove, { slot, epoch }: MoveId): boolean {
  return move.slot === slot && move.epoch === epoch;
}

function weightProblem(weight: number): string | undefined {
  if (weight >= 0 && weight <= WEIGHT_MAX) return undefined;
  return `weight: expected a number from 0 to ${WEIGHT_MAX}, got ${weight}`;
}

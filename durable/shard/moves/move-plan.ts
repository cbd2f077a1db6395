// Pure. Finds the tasks of a shard's leader for slots that should leave the shard. For this, it compares what the
// topology wants with what the shard's log has decided. It keeps no state, so every new leader finds the same tasks.
//
//   Directory      pending ─ cancelled ──────── not listed
//   source's log                        cancel
//   target's log                                            drop, whenever it learns of that topology
//
// A cancellation needs nothing from the target. It is safe because of three invariants:
// 1. The source's log has `out` or `cancel` for a move, never both. After `cancel`, it never begins that move again.
// 2. The topology lists a move until the source reports `cancel` in its own log, or `own` in the target's. For a
//    decided move, that holds even if the Directory loses its storage (plan-quorum.ts).
// 3. The target drops an import only by a topology that is as new as the move, and no longer lists it.

import type { SlotMove } from "../../../routing/topology/topology.ts";
import type { TopologyView } from "../../../routing/topology/topology-view.ts";
import type { SlotTable } from "../../store/state/slots.ts";

export type MoveTask =
  /**
   * Copy the slot, decide the move, and make the target the owner. If an earlier leader has begun this, it starts
   * again.
   */
  | { readonly kind: "give"; readonly move: SlotMove }
  /**
   * Unfreeze a slot that an earlier attempt has left frozen. A new attempt may have to wait for other moves or for
   * the end of a pause, and writes to the slot must not wait that long.
   */
  | { readonly kind: "thaw"; readonly move: SlotMove }
  /** The move is decided: tell the target until it owns the slot, and then tell the Directory. */
  | { readonly kind: "finish"; readonly move: SlotMove }
  /** The move was cancelled before it was decided. Write into the log that the slot will never make this move. */
  | { readonly kind: "cancel"; readonly move: SlotMove }
  /** This shard is the target of a move that its source has cancelled. Discard the rows that have arrived. */
  | { readonly kind: "drop"; readonly move: SlotMove };

/**
 * All tasks of the shard's leader. Tasks for decided moves come first: no shard serves such a slot until the target
 * owns it.
 */
export function moveTasks(shard: number, view: TopologyView, slots: SlotTable): readonly MoveTask[] {
  const finish: MoveTask[] = [];
  const others: MoveTask[] = [];
  const listed = new Set<number>();
  const isDecided = ({ slot, epoch }: SlotMove) => {
    const record = slots.record(slot);
    return record?.state === "moved" && record.move === epoch;
  };
  for (const move of view.cancelledFrom(shard)) {
    listed.add(move.slot);
    if (isDecided(move)) finish.push({ kind: "finish", move });
    else others.push({ kind: "cancel", move });
  }
  for (const move of view.movesFrom(shard)) {
    listed.add(move.slot);
    if (isDecided(move)) finish.push({ kind: "finish", move });
    else if (slots.record(move.slot)?.state === "frozen") finish.push({ kind: "thaw", move });
    else if (!slots.isBootstrapped || slots.owns(move.slot)) others.push({ kind: "give", move });
  }
  for (const { slot, state, move: epoch, peer } of slots.records()) {
    if (listed.has(slot)) continue;
    const move: SlotMove = { slot, from: shard, to: peer, epoch };
    // A topology that is older than the move cannot show that the move is finished, so the move still needs a task.
    if (state === "moved" && view.epoch < epoch) finish.push({ kind: "finish", move });
    if (view.epoch >= epoch && (state === "copying" || state === "frozen")) others.push({ kind: "cancel", move });
    // A shard that the topology has removed drops nothing. It cannot commit, and is wiped as a whole.
    if (slots.isArriving(slot) && view.shard(shard) !== undefined && isAbandoned(view, { slot, to: shard, epoch }))
      others.push({ kind: "drop", move: { slot, from: peer, to: shard, epoch } });
  }
  return [...finish, ...others];
}

/**
 * Whether the move will never bring its slot to the target. Two cases do not count, because the target may have the
 * only copy of the slot:
 * - The move is listed as cancelled. It may have been decided before the cancellation.
 * - The topology gives the slot to the target. A new leader of the target may not have applied `own` yet.
 */
export function isAbandoned(view: TopologyView, { slot, to, epoch }: Omit<SlotMove, "from">): boolean {
  return view.epoch >= epoch && view.openMove(slot)?.epoch !== epoch && view.topology.slots[slot] !== to;
}

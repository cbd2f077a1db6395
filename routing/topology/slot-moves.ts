// Pure. Updates the moves in a topology document when the logs of their source shards report them as completed or
// cancelled, and checks how a published document changes them. resize.ts plans the moves. A shard that is left without
// slots is removed in the same epoch.

import { withoutEmptyShards } from "./retired-shards.ts";
import type { MovedSlots, SlotMove, Topology } from "./topology.ts";
import type { TopologyResult } from "./topology-parser.ts";

/**
 * Returns the document in which the slots of these moves belong to their targets. Moves that the document records
 * already are skipped. If there are no others, returns the same document, so a repeated report changes nothing. The
 * source's log is the authority: a move counts even if it was cancelled in the meantime or is no longer listed.
 */
export function withCompleted(topology: Topology, completed: readonly SlotMove[]): TopologyResult {
  const movedAt = movedEpochs(topology);
  const slots = [...topology.slots];
  const made = new Set<number>();
  for (const move of completed) {
    const { slot, from, to, epoch } = move;
    if ((movedAt.get(slot) ?? 0) >= epoch) continue;
    if (slots[slot] !== from) return refuse(move, `the slot belongs to shard ${slots[slot]}`);
    if (epoch > topology.epoch) return refuse(move, `the current epoch is only ${topology.epoch}`);
    if (!topology.shards.some(({ shard }) => shard === to)) return refuse(move, `there is no shard ${to}`);
    slots[slot] = to;
    movedAt.set(slot, epoch);
    made.add(slot);
  }
  if (made.size === 0) return { ok: true, topology };
  const isOpen = ({ slot }: SlotMove) => !made.has(slot);
  return {
    ok: true,
    topology: withoutEmptyShards({
      ...withLists(topology, (topology.moves ?? []).filter(isOpen), (topology.cancelled ?? []).filter(isOpen)),
      slots,
      movedAt: compactEpochs(movedAt),
    }),
  };
}

/** Why a source gives up moves: their target is full, or has taken no slot for too long. */
export type CancelCause = "no_room" | "no_progress";

/** Cancels those of the `refused` moves that are pending. Returns the same document if none is. */
export function withCancelled(topology: Topology, refused: readonly SlotMove[]): TopologyResult {
  const { moves = [], cancelled = [] } = topology;
  const { kept = [], dropped } = Object.groupBy(moves, (move) =>
    refused.some((other) => isSameMove(move, other)) ? "dropped" : "kept",
  );
  return { ok: true, topology: dropped ? withLists(topology, kept, [...cancelled, ...dropped]) : topology };
}

/**
 * Removes the cancelled moves that the log of their source has confirmed. Returns the same document if it lists none of
 * them.
 */
export function withSettled(topology: Topology, settled: readonly SlotMove[]): TopologyResult {
  const { moves = [], cancelled = [] } = topology;
  const stillPending = settled.find((move) => moves.some((pending) => isSameMove(pending, move)));
  if (stillPending !== undefined) return refuse(stillPending, "the move is pending, not cancelled");
  const left = cancelled.filter((move) => !settled.some((other) => isSameMove(move, other)));
  if (left.length === cancelled.length) return { ok: true, topology };
  return { ok: true, topology: withoutEmptyShards(withLists(topology, moves, left)) };
}

/** Returns the document of the next epoch, with these lists of pending and cancelled moves. */
export function withLists(topology: Topology, moves: readonly SlotMove[], cancelled: readonly SlotMove[]): Topology {
  const { moves: _moves, cancelled: _cancelled, ...rest } = topology;
  return {
    ...rest,
    epoch: topology.epoch + 1,
    ...(moves.length === 0 ? {} : { moves }),
    ...(cancelled.length === 0 ? {} : { cancelled }),
  };
}

/**
 * Returns why the moves in an operator's document are wrong, or undefined if they are right. Only a report from the
 * source's log changes a slot's owner. If a document could change it, the new owner would lack the data, or the slot
 * would have two owners.
 */
export function movesSuccessorProblem(current: Topology, next: Topology): string | undefined {
  const slot = next.slots.findIndex((owner, index) => owner !== current.slots[index]);
  if (slot !== -1) return `slots.${slot}: expected shard ${current.slots[slot]}: only completed moves change owners`;
  if (!isSameRecord(current.movedAt ?? [], next.movedAt ?? [])) return "movedAt: only completed moves change it";
  const { moves = [], cancelled = [] } = current;
  const planned = (next.moves ?? []).filter((move) => !moves.some((pending) => isSameMove(pending, move)));
  const hasOpen = moves.length + cancelled.length > 0;
  if (planned.length > 0 && hasOpen)
    return "moves: earlier moves are still pending, or cancelled but not confirmed by their source shards";
  if (planned.some(({ epoch }) => epoch !== next.epoch)) return `moves: expected new ones to have epoch ${next.epoch}`;
  const dropped = moves.filter((move) => !(next.moves ?? []).some((kept) => isSameMove(kept, move)));
  if (!isSameList([...cancelled, ...dropped], next.cancelled ?? [])) {
    return "cancelled: expected the current list plus the pending moves that this document drops";
  }
  return undefined;
}

function isSameMove(one: SlotMove, other: SlotMove): boolean {
  return one.slot === other.slot && one.epoch === other.epoch && one.from === other.from && one.to === other.to;
}

/** For each slot that has moved, the epoch of its latest move. */
export function movedEpochs({ movedAt = [] }: Topology): Map<number, number> {
  return new Map(movedAt.flatMap(({ epoch, slots }) => slots.map((slot) => [slot, epoch] as const)));
}

function compactEpochs(epochs: ReadonlyMap<number, number>): readonly MovedSlots[] {
  const slotsIn = new Map<number, number[]>();
  for (const [slot, epoch] of [...epochs].sort(([one], [other]) => one - other)) {
    slotsIn.set(epoch, [...(slotsIn.get(epoch) ?? []), slot]);
  }
  return [...slotsIn].map(([epoch, slots]) => ({ epoch, slots })).sort((one, other) => one.epoch - other.epoch);
}

function isSameList(one: readonly SlotMove[], other: readonly SlotMove[]): boolean {
  return one.length === other.length && one.every((move) => other.some((candidate) => isSameMove(candidate, move)));
}

function isSameRecord(one: readonly MovedSlots[], other: readonly MovedSlots[]): boolean {
  return (
    one.length === other.length &&
    one.every(({ epoch, slots }, index) => {
      const record = other[index];
      return record?.epoch === epoch && slots.join() === record.slots.join();
    })
  );
}

function refuse({ slot, from, to, epoch }: SlotMove, problem: string): TopologyResult {
  return { ok: false, problem: `slot ${slot} from shard ${from} to ${to}, planned in epoch ${epoch}: ${problem}` };
}

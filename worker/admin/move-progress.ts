// Pure. The progress of slot moves, as the admin routes report it.

import type { SlotMove, Topology } from "../../routing/topology/topology.ts";
import type { ClusterView, MovePair } from "./admin-schemas.ts";

/** Counts the slots that are still to move, by pair of shards. */
export function progressOf({ moves = [], cancelled = [] }: Topology): ClusterView["moves"] {
  return { pending: countPairs(moves), cancelled: countPairs(cancelled) };
}

function countPairs(moves: readonly SlotMove[]): MovePair[] {
  const pairs = new Map<string, MovePair>();
  for (const { from, to, epoch } of moves) {
    const name = `${from} ${to} ${epoch}`;
    const pair = pairs.get(name) ?? { from, to, epoch, slots: 0 };
    pair.slots += 1;
    pairs.set(name, pair);
  }
  return [...pairs.values()];
}

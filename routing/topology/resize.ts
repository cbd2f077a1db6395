// Pure. Computes the topology document that gives the cluster another number of shards, in one epoch. The document only
// plans the moves (resize-plan.ts). A slot changes its owner once the logs have decided it, and a shard is removed when
// its last slot has left (slot-moves.ts). One resize runs at a time: a plan must not build on moves that may still be
// cancelled.

import { regionsOfNew } from "../regions/home.ts";
import { isCandidateIn } from "./candidate.ts";
import { type ChangeResult, refused } from "./change-result.ts";
import { SHARDS_MAX } from "./cluster-config.ts";
import { loadBound } from "./placement.ts";
import { planOwners } from "./resize-plan.ts";
import { RETIRED_SHARDS_MAX } from "./retired-shards.ts";
import { withLists } from "./slot-moves.ts";
import {
  generationIn,
  nextShardNumber,
  type ReplicaPlacement,
  type ShardPlacement,
  type SlotMove,
  type Topology,
} from "./topology.ts";
import { SHARD_NUMBER_MAX } from "./topology-parser.ts";

export interface Resize {
  readonly kind: "resize";
  /** The number of shards after the resize. The newest shards are the first to be removed. */
  readonly shards: number;
  /** Candidates that become replicas of the shards of `shardsToAdd`. The other replicas get new objects. */
  readonly candidates?: readonly ChosenReplica[] | undefined;
}

/** A candidate (candidate.ts) for a replica of a new shard. */
export interface ChosenReplica extends Pick<ReplicaPlacement, "replica" | "generation"> {
  readonly shard: number;
}

/** Whether the moves of a resize are still pending, or cancelled but not yet confirmed by their source shards. */
export function isResizing({ moves = [], cancelled = [] }: Topology): boolean {
  return moves.length + cancelled.length > 0;
}

/** Whether a shard has more slots than a resize leaves it. A resize to the present number of shards corrects that. */
export function isUneven({ slots, shards }: Topology): boolean {
  return [...Map.groupBy(slots, (owner) => owner).values()].some(({ length }) => length > loadBound(shards.length));
}

/** The shards that own slots once the pending moves are done, in ascending order. The others are draining. */
export function remainingShards({ slots, moves = [] }: Topology): readonly number[] {
  const owners = [...slots];
  for (const { slot, to } of moves) owners[slot] = to;
  return [...new Set(owners)].sort((one, other) => one - other);
}

/**
 * The shards that a resize to `count` shards adds. Each has as many replicas as the first shard, and they are placed
 * like those of the other shards.
 */
export function shardsToAdd(topology: Topology, count: number): readonly ShardPlacement[] {
  const { shards } = topology;
  const epoch = topology.epoch + 1;
  const first = nextShardNumber(topology);
  const regions = regionsOfNew(shards, [], shards[0]?.replicas.length ?? 1);
  const replicas = regions.map((region, replica) => ({ replica, region, generation: generationIn(epoch) }));
  return Array.from({ length: Math.max(0, count - shards.length) }, (_, at) => ({
    shard: first + at,
    replicas,
    since: epoch,
    createdIn: epoch,
  }));
}

export function resized(topology: Topology, { shards: count, candidates = [] }: Resize): ChangeResult {
  const refusal = resizeRefusal(topology, count);
  if (refusal !== undefined) return refusal;
  const epoch = topology.epoch + 1;
  const added = withCandidates(shardsToAdd(topology, count), candidates, epoch);
  if (added === undefined) {
    return refused("invalid", "candidates: expected at most one for each replica of a new shard, created before it");
  }
  const shards = [...topology.shards, ...added];
  const numbers = shards.map(({ shard }) => shard).sort((one, other) => one - other);
  const moves = planOwners(topology.slots, numbers.slice(0, count)).flatMap((to, slot): SlotMove[] => {
    const from = topology.slots[slot] ?? to;
    return from === to ? [] : [{ slot, from, to, epoch }];
  });
  const nextShard = nextShardNumber(topology) + added.length;
  return { ok: true, topology: { ...withLists(topology, moves, []), shards, nextShard } };
}

function resizeRefusal(topology: Topology, count: number): ChangeResult | undefined {
  const { shards, moves = [], cancelled = [], retired = [] } = topology;
  if (!Number.isInteger(count) || count < 1 || count > SHARDS_MAX) {
    return refused("invalid", `shards: expected a whole number from 1 to ${SHARDS_MAX}, got ${count}`);
  }
  if (isResizing(topology)) {
    const left = moves.length + cancelled.length;
    return refused("moves_pending", `a resize is in progress, with ${left} slot move(s) left: retry when it is done`);
  }
  if (count === shards.length && !isUneven(topology))
    return refused("nothing_to_change", `the number of shards already is ${count}`);
  if (nextShardNumber(topology) + count - shards.length > SHARD_NUMBER_MAX + 1) {
    return refused("invalid", "all shard numbers are used up: no further shard can be added");
  }
  // Shards that the resize adds count towards the limit too, because they are removed if all their moves are cancelled.
  if (retired.length + Math.abs(shards.length - count) > RETIRED_SHARDS_MAX) {
    const problem = `${retired.length} removed shards are waiting to be wiped: retry after the next health checks`;
    return refused("invalid", problem);
  }
  return undefined;
}

/**
 * Makes the candidates replicas of the `added` shards. Returns undefined if a candidate is invalid, matches no replica,
 * or is not the only candidate for its replica.
 */
function withCandidates(
  added: readonly ShardPlacement[],
  candidates: readonly ChosenReplica[],
  epoch: number,
): readonly ShardPlacement[] | undefined {
  let used = 0;
  const shards = added.map((placement) => ({
    ...placement,
    replicas: placement.replicas.map((placed) => {
      const chosen = candidates.find(({ shard, replica }) => shard === placement.shard && replica === placed.replica);
      if (chosen === undefined || !isCandidateIn(chosen.generation, epoch)) return placed;
      used++;
      return { ...placed, generation: chosen.generation };
    }),
  }));
  return used === candidates.length ? shards : undefined;
}

// Pure. Removed shards whose objects still hold data. The topology document lists them until they are wiped. Numbers
// and generations are never reused, so the names of these objects never refer to anything else.

import * as z from "zod/mini";
import { SHARDS_MAX } from "./cluster-config.ts";
import {
  nextShardNumber,
  type ReplicaPlacement,
  type RetiredShard,
  type ShardPlacement,
  type Topology,
} from "./topology.ts";

/**
 * The maximum number of removed shards that may wait to be wiped. A resize that would exceed it is refused. The
 * limit exists because every copy of the document lists these shards.
 */
export const RETIRED_SHARDS_MAX = SHARDS_MAX;

/** Identifies one object of a removed shard. */
export interface RetiredReplica extends Pick<ReplicaPlacement, "replica" | "generation"> {
  readonly shard: number;
}

/**
 * Removes the shards that own no slot and are the target of no move, without a new epoch. Lists all their objects to be
 * wiped, including replicas that were replaced earlier. Keeps the target of a cancelled move, because the source may
 * have completed that move before it learned of the cancellation.
 */
export function withoutEmptyShards(topology: Topology): Topology {
  const { epoch, slots, moves = [], cancelled = [], retired = [] } = topology;
  const needed = new Set([...slots, ...[...moves, ...cancelled].map(({ to }) => to)]);
  const { kept = [], empty } = Object.groupBy(topology.shards, ({ shard }) => (needed.has(shard) ? "kept" : "empty"));
  if (empty === undefined) return topology;
  const removed = empty.map(({ shard, replicas, former = [] }) => ({
    shard,
    epoch,
    replicas: [...replicas, ...former],
  }));
  return { ...topology, shards: kept, nextShard: nextShardNumber(topology), retired: [...retired, ...removed] };
}

/** Whether the document lists this object to be wiped, and does not also list it as a replica in use. */
export function isRetired({ retired = [], shards }: Topology, object: RetiredReplica): boolean {
  const isIn = (replicas: readonly ReplicaPlacement[]) => replicas.some((placed) => isObject(placed, object));
  const listed = shards.find(({ shard }) => shard === object.shard);
  if (listed !== undefined && (isIn(listed.replicas) || isIn(listed.former ?? []))) return false;
  return retired.some(({ shard, replicas }) => shard === object.shard && isIn(replicas));
}

/**
 * Removes these wiped objects from the document: from the removed shards, and from the former replicas of the others.
 * If it has none of them, returns the same document, so a repeated report changes nothing.
 */
export function withWiped(topology: Topology, wiped: readonly RetiredReplica[]): Topology {
  const { retired = [], ...rest } = topology;
  const unwiped = (shard: number, replicas: readonly ReplicaPlacement[]) =>
    replicas.filter((placed) => !wiped.some((object) => object.shard === shard && isObject(placed, object)));
  const left = retired.flatMap(({ replicas, ...shard }): RetiredShard[] => {
    const kept = unwiped(shard.shard, replicas);
    return kept.length === 0 ? [] : [{ ...shard, replicas: kept }];
  });
  const shards = topology.shards.map(({ former = [], ...shard }): ShardPlacement => {
    const kept = unwiped(shard.shard, former);
    return kept.length === 0 ? shard : { ...shard, former: kept };
  });
  const next = { ...rest, epoch: topology.epoch + 1, shards, ...(left.length === 0 ? {} : { retired: left }) };
  return countUnwiped(next) === countUnwiped(topology) ? topology : next;
}

function countUnwiped({ retired = [], shards }: Topology): number {
  return retired.flatMap(({ replicas }) => replicas).length + shards.flatMap(({ former = [] }) => former).length;
}

/**
 * Returns why a published document must not follow `current`, or undefined if it may. A document must not remove a
 * shard or change the list of removed shards. Only reports of finished moves and wipes do that.
 */
export function retiredSuccessorProblem(current: Topology, next: Topology): string | undefined {
  const gone = current.shards.find(({ shard }) => !next.shards.some((kept) => kept.shard === shard));
  if (gone !== undefined) return `shards: expected shard ${gone.shard}: a shard is removed when its last slot has left`;
  const isSame = JSON.stringify(shapeOf(current.retired)) === JSON.stringify(shapeOf(next.retired));
  return isSame ? undefined : "retired: expected the current list";
}

function shapeOf(retired: readonly RetiredShard[] = []) {
  return retired.map(({ shard, epoch, replicas }) => [
    shard,
    epoch,
    replicas.map(({ replica, region, generation }) => [replica, region, generation]),
  ]);
}

const reportSchema = z.lazy(() =>
  z
    .array(
      z.object({
        shard: z.int().check(z.minimum(0)),
        replica: z.int().check(z.minimum(0)),
        generation: z.int().check(z.minimum(1)),
      }),
    )
    .check(z.maxLength(RETIRED_SHARDS_MAX * 64)),
);

/** Reads a report of wiped objects. Undefined if it is malformed. */
export function parseWiped(report: unknown): readonly RetiredReplica[] | undefined {
  const parsed = reportSchema.safeParse(report);
  return parsed.success ? parsed.data : undefined;
}

function isObject(placed: ReplicaPlacement, { replica, generation }: RetiredReplica): boolean {
  return placed.replica === replica && placed.generation === generation;
}

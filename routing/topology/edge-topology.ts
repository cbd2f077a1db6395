// Pure. The part of the topology that edges route by. Replicas send only this part to edges, because the list of moves
// alone has about 40 kB during a resize.

import type { Topology } from "./topology.ts";

/** The shards that take part in pending moves. */
export interface MovingShards {
  readonly sources: readonly number[];
  /** Includes the targets of cancelled moves, which a log may still complete. */
  readonly targets: readonly number[];
}

/** A whole topology is also valid as this type. */
export interface EdgeTopology extends Topology {
  /** A summary that replaces `moves` and `cancelled`. Absent if the document has those lists, or nothing is moving. */
  readonly moving?: MovingShards | undefined;
}

export function edgeTopologyOf(topology: EdgeTopology): EdgeTopology {
  const { cluster, epoch, mainHome, slots, movedAt } = topology;
  const shards = topology.shards.map(({ shard, replicas }) => ({ shard, replicas }));
  const moving = movingShardsOf(topology);
  return { cluster, epoch, mainHome, shards, slots, movedAt, moving: moving.targets.length === 0 ? undefined : moving };
}

export function movingShardsOf({ moving, moves = [], cancelled = [] }: EdgeTopology): MovingShards {
  return (
    moving ?? {
      sources: [...new Set(moves.map(({ from }) => from))],
      targets: [...new Set([...moves, ...cancelled].map(({ to }) => to))],
    }
  );
}

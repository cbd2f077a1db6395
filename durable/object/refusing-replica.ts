// Answers edges in place of a replica that must not serve them, always with the same refusal. There are two reasons for
// this. The first: the topology no longer lists a replica here. The refusal then carries the newer topology. This
// happens often, because isolates start with epoch 0. The second: the deployment's variables were edited after the
// cluster was bootstrapped. Platform-free.

import type { ShardReplica } from "../shard/shard-replica.ts";
import type { EdgeCall, Refusal } from "../wire/protocol.ts";

/** The calls that edges and other shards make. */
export type RoutedReplica = Pick<ShardReplica, EdgeCall | "readTogether" | "transact">;

export function refusingReplica(refusal: Refusal): RoutedReplica {
  const refuse = () => refusal;
  const refuseLater = async () => refusal;
  return {
    read: refuse,
    quorumRead: refuse,
    readTogether: (requests) => requests.map(refuse),
    write: refuseLater,
    batch: refuseLater,
    fill: refuseLater,
    scan: refuse,
    purge: refuseLater,
    part: refuse,
    transact: refuseLater,
  };
}

// Pure. Says in a few words what is wrong with a home.

import type { ClusterView } from "../../worker/admin/admin-schemas.ts";
import { problemOf } from "../../worker/admin/faults.ts";
import { shardStatus } from "../../worker/admin/shard-status.ts";
import { plural } from "./format.ts";

/** Returns the worst problem. Undefined: the home is healthy. */
export function troubleOf({ shards, underReplicated }: ClusterView): string | undefined {
  const down = shards.filter(
    (shard) => shard.slots > 0 && (shard.cannotCommit !== undefined || shardStatus(shard) === "no leader"),
  );
  if (down.length > 0) return `${plural(down.length, "shard is", "shards are")} unavailable`;
  const failing = shards.flatMap(({ replicas }) => replicas).filter((replica) => problemOf(replica) !== undefined);
  if (failing.length > 0) return `${plural(failing.length, "replica is", "replicas are")} unreachable or faulty`;
  if (underReplicated.length > 0) return `${plural(underReplicated.length, "shard is", "shards are")} under-replicated`;
  return undefined;
}

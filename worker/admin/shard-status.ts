// Pure. Names the state of a shard's replica group, for the command line and the console.

import type { ShardView } from "./admin-schemas.ts";

/**
 * `active`: a leader serves requests. `quiescent`: the shard is healthy and has no requests, so it needs no leader; the
 * next request wakes it. `no leader`: an election is in progress, or too few replicas answer to hold one.
 */
export type ShardStatus = "active" | "quiescent" | "no leader";

export function shardStatus({ leader, replicas }: Pick<ShardView, "leader" | "replicas">): ShardStatus {
  if (leader !== null) return "active";
  const answering = replicas.filter(({ error }) => error === null);
  return hasMajority({ replicas }) && answering.every(({ quiesced }) => quiesced !== false) ? "quiescent" : "no leader";
}

/** Whether no replica of the shard has answered. Its keys and size are then unknown, although the view has 0 for them. */
export function isSilent({ replicas }: Pick<ShardView, "replicas">): boolean {
  return replicas.every(({ error }) => error !== null);
}

/** Whether more than half of the shard's replicas have answered. */
export function hasMajority({ replicas }: Pick<ShardView, "replicas">): boolean {
  return replicas.filter(({ error }) => error === null).length > replicas.length / 2;
}

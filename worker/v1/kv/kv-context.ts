// What the handlers of /v1 share: their dependencies, and the session's bookmark.

import type { ConsistencyLevel } from "../../../common/keys/consistency-level.ts";
import type { MemoryBudget } from "../../../common/memory-budget.ts";
import type { Provenance, ReplicaRole } from "../../../durable/wire/protocol.ts";
import type { Settings } from "../../../settings/read.ts";
import { advanceFrom, type Bookmark, decodeBookmark, encodeBookmark, withEpoch } from "../../http/bookmark.ts";
import type { RequestMemory } from "../../memory/request-memory.ts";
import { orThrow } from "../../router/replies.ts";
import type { ShardClient } from "../../shards/operations.ts";
import type { Timers } from "../../shards/ports.ts";
import type { TopologyHolder } from "../../shards/topology-holder.ts";

export interface KvDeps {
  /** Reserves memory for the values that it returns. */
  readonly client: ShardClient;
  readonly memory: RequestMemory;
  readonly settings: Settings;
  readonly topology: Pick<TopologyHolder, "view">;
  /** The tag of this cluster, from `clusterTag()`. */
  readonly bookmarkTag: string;
  readonly timers: Timers;
  /** Returns a random number in [0, 1). */
  random(): number;
}

/** The dependencies that all requests of an isolate share. Each request adds its part of the budget. */
export type Shared<Deps extends KvDeps> = Omit<Deps, "memory"> & { readonly budget: MemoryBudget };

/** What a handler reports about its request to the telemetry. */
export interface RequestNote {
  /** The consistency level that the request asks for. Undefined: the operation has none. */
  level?: ConsistencyLevel | undefined;
  /** The role of the replica that answered. Undefined: no replica answered. */
  role?: ReplicaRole | undefined;
  /**
   * The milliseconds that the replica took, from the request's arrival to its answer. Undefined: the replica did not
   * say.
   */
  replicaMs?: number | undefined;
  /** Whether the near cache has answered. */
  isNearCacheHit?: boolean | undefined;
}

/** Keeps the isolate working on a promise after the client has gone. */
export type WaitUntil = (promise: Promise<unknown>) => void;

export function readBookmark({ bookmarkTag }: KvDeps, headers: Headers): Bookmark | undefined {
  const text = headers.get("Halo-Bookmark");
  return text === null ? undefined : orThrow(decodeBookmark(bookmarkTag, text));
}

export function bookmarkAfter(deps: KvDeps, bookmark: Bookmark | undefined, from: Provenance): string {
  return encodeBookmark(deps.bookmarkTag, advanceFrom(seenSoFar(deps, bookmark), from));
}

/**
 * Returns what the session has seen before this reply, including the epoch of this isolate's topology. The session's
 * next request may pass an isolate with an older topology, which sends it to the former owner of a slot. The epoch
 * prevents an answer from a follower there that has not heard of the move.
 */
export function seenSoFar({ topology }: KvDeps, bookmark: Bookmark | undefined): Bookmark {
  return withEpoch(bookmark ?? new Map(), topology.view.epoch);
}

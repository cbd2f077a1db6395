// What requests on many keys have in common: their namespace and consistency level, the renewal of sliding lifetimes
// that they read, and the headers that sum up the answers of several shards.

import type { ConsistencyLevel } from "../../common/keys/consistency-level.ts";
import { parseBalance } from "../http/balance.ts";
import { parseNamespace } from "../http/namespace.ts";
import { parseUrgency } from "../http/priority.ts";
import type { KvDeps, WaitUntil } from "../router/context.ts";
import { orThrow, type ReplyHeaders } from "../router/replies.ts";
import type { BatchOperation, ShardCallOptions } from "../shards/operations.ts";
import { readConsistency, readHeader } from "./kv/key-request.ts";

export interface ManyRequest {
  readonly namespace: string;
  readonly options: ShardCallOptions;
}

export function readMany(deps: KvDeps, headers: Headers): ManyRequest {
  const namespace = orThrow(parseNamespace(headers.get("Halo-Namespace")));
  const consistency = readConsistency(deps, headers);
  const balance = readHeader(headers, "Halo-Balance", parseBalance);
  const urgency = parseUrgency(headers.get("Priority"));
  const options = { ...consistency, balance, urgency };
  return { namespace, options };
}

/** States the weakest consistency level that the shards have met. `level` undefined: no shard has answered. */
export function manyHeaders(level: ConsistencyLevel | undefined): ReplyHeaders {
  return level === undefined ? {} : { "Halo-Consistency": level };
}

/**
 * Renews the sliding lifetime of each key whose read has reported that a renewal is due. The reply does not wait for
 * it.
 */
export function extendAccessed(
  { client }: KvDeps,
  operations: readonly BatchOperation[],
  areDue: readonly (boolean | undefined)[],
  waitUntil: WaitUntil,
): void {
  const accesses = operations
    .filter((_, at) => areDue[at])
    .map(({ slot, key }): BatchOperation => ({ kind: "touch", slot, key, isAccess: true }));
  if (accesses.length > 0) waitUntil(client.batch(accesses, { level: "strong" }));
}

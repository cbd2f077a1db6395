// What requests on many keys have in common: their namespace, how fresh their reads must be, and the headers that sum
// up the answers of several shards.

import type { ConsistencyLevel } from "../../common/keys/consistency-level.ts";
import { parseBalance } from "../http/balance.ts";
import { parseNamespace } from "../http/namespace.ts";
import { parseUrgency } from "../http/priority.ts";
import type { KvDeps } from "../router/context.ts";
import { orThrow, type ReplyHeaders } from "../router/replies.ts";
import type { ShardCallOptions } from "../shards/operations.ts";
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

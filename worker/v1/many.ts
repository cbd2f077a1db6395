// What requests on many keys have in common: their namespace, how fresh their reads must be, and the headers that sum
// up the answers of several shards.

import { parseConsistency } from "../../common/http/consistency.ts";
import { type Parsed, parsed } from "../../common/http/problem.ts";
import type { ConsistencyLevel } from "../../common/keys/consistency-level.ts";
import type { Provenance } from "../../durable/wire/protocol.ts";
import { parseBalance } from "../http/balance.ts";
import { advanceFrom, type Bookmark, encodeBookmark } from "../http/bookmark.ts";
import { parseNamespace } from "../http/namespace.ts";
import { parseUrgency } from "../http/priority.ts";
import type { ReplyHeaders } from "../router/replies.ts";
import type { ShardCallOptions } from "../shards/operations.ts";
import { type KvDeps, readBookmark, seenSoFar } from "./kv/kv-context.ts";

export interface ManyRequest {
  readonly namespace: string;
  readonly wanted: ShardCallOptions;
  readonly bookmark: Bookmark | undefined;
}

export function readMany(deps: KvDeps, headers: Headers): Parsed<ManyRequest> {
  const namespace = parseNamespace(headers.get("Halo-Namespace"));
  if (!namespace.ok) return namespace;
  const level = headers.get("Halo-Consistency");
  const consistency = level === null ? parsed(deps.settings.HALO_DEFAULT_CONSISTENCY) : parseConsistency(level);
  if (!consistency.ok) return consistency;
  const balance = parseBalance(headers.get("Halo-Balance"));
  if (!balance.ok) return balance;
  const bookmark = readBookmark(deps, headers);
  if (!bookmark.ok) return bookmark;
  const wanted = {
    ...consistency.value,
    after: bookmark.value,
    balance: balance.value,
    urgency: parseUrgency(headers.get("Priority")),
  };
  return parsed({ namespace: namespace.value, wanted, bookmark: bookmark.value });
}

/**
 * Returns the headers that sum up several shards: the weakest consistency level that was met, and a bookmark of
 * everything that the shards have shown.
 */
export function manyHeaders(
  deps: KvDeps,
  { bookmark, wanted }: ManyRequest,
  from: readonly Provenance[],
  level: ConsistencyLevel | undefined,
  hasWritten = false,
): ReplyHeaders {
  const headers: ReplyHeaders = level === undefined ? {} : { "Halo-Consistency": level };
  if (!hasWritten && bookmark === undefined && wanted.level !== "session") return headers;
  let seen = seenSoFar(deps, bookmark);
  for (const one of from) seen = advanceFrom(seen, one);
  if (seen.size > 0) headers["Halo-Bookmark"] = encodeBookmark(deps.bookmarkTag, seen);
  return headers;
}

// Pure. The headers that describe the entry in a reply, for the client and for caches on the way.

import { entityTag } from "../../common/http/entity-tag.ts";
import { formatHttpDate } from "../../common/http/http-date.ts";
import type { ConsistencyLevel } from "../../common/keys/consistency-level.ts";
import { metadataField } from "../../common/keys/metadata.ts";
import type { ReadEntry, ReadOk } from "../../durable/wire/protocol.ts";
import { ageSeconds, replyCacheControl } from "./age.ts";
import { SERVED_BY, servedBy } from "./served-by.ts";

/**
 * The request headers that decide the reply. A cache, such as the browser's, must not reuse the reply for another token
 * or namespace (RFC 9110, 12.5.5).
 */
const REQUEST_HEADERS_OF_THE_VALUE = "Authorization, Halo-Namespace";

/**
 * The answer that the headers describe. `nearCacheAgeMs`: the age of the copy at the edge that has answered. Absent: a
 * replica has answered.
 */
export interface FoundAnswer extends Pick<ReadOk, "entry" | "level" | "clockMs" | "from"> {
  readonly nearCacheAgeMs?: number | undefined;
}

export function entryHeaders(answer: FoundAnswer): Record<string, string> {
  const { entry, level } = answer;
  return { ...commonHeaders(level, entry), ...ownHeaders(answer), ...extrasHeaders(entry?.extras, entry?.stale) };
}

/**
 * Returns the headers for extras, which most entries lack. Replies to plain reads of such entries are made without this
 * function (routes/whole-value.ts).
 */
function extrasHeaders(extras: ReadEntry["extras"], stale: ReadEntry["stale"]): Record<string, string> {
  const headers: Record<string, string> = {};
  const { tags, metadata, sourceVersion } = extras ?? {};
  if (tags !== undefined) headers["Cache-Tag"] = tags.join(", ");
  if (metadata !== undefined) headers["Halo-Metadata"] = metadataField(metadata);
  if (sourceVersion !== undefined) headers["Halo-Source-Version"] = String(sourceVersion);
  if (stale !== undefined) headers["Halo-Stale"] = stale;
  return headers;
}

/** Returns the headers that many replies share. `ownHeaders` has the others. */
export function commonHeaders(level: ConsistencyLevel, entry: ReadEntry | undefined): Record<string, string> {
  if (entry === undefined) return { "Halo-Consistency": level };
  return {
    "Content-Type": entry.contentType,
    "Cache-Control": replyCacheControl(entry),
    // The writer chooses the bytes and their type, so a browser must not guess another type.
    "X-Content-Type-Options": "nosniff",
    Vary: REQUEST_HEADERS_OF_THE_VALUE,
    "Halo-Consistency": level,
  };
}

/** Returns the headers that differ from reply to reply, without those for extras. */
export function ownHeaders({ entry, clockMs, from, nearCacheAgeMs }: FoundAnswer): Record<string, string> {
  const by = nearCacheAgeMs === undefined ? servedBy(from) : `${servedBy(from)}, nearCache=${nearCacheAgeMs}`;
  if (entry === undefined) return { [SERVED_BY]: by };
  return {
    ETag: entityTag(entry.version),
    "Last-Modified": formatHttpDate(entry.modifiedMs),
    // The age of the copy is rounded up, so that a cache never counts the value as fresh for too long.
    Age: String(ageSeconds(entry, clockMs) + Math.ceil((nearCacheAgeMs ?? 0) / 1_000)),
    [SERVED_BY]: by,
  };
}

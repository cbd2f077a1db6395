// Reads of /v1/kv/{key}, with the semantics of RFC 9110 and 9111. Writes are in kv-write.ts, fills in kv-fill.ts,
// values in parts in large-value.ts.
//
// The reply has a Halo-Bookmark if the request asks for the level `session` or has a bookmark. For session guarantees,
// a client sends back the last bookmark that it has seen.

import { parseMaxStaleMs } from "../../../common/http/cache-control.ts";
import { evaluateRead, type ReadConditions } from "../../../common/http/conditional.ts";
import { type Consistency, parseConsistency } from "../../../common/http/consistency.ts";
import { type Parsed, parsed, problem } from "../../../common/http/problem.ts";
import { type ByteRange, contentRange, isRangeWanted, parseRange } from "../../../common/http/range.ts";
import type { ReadEntry } from "../../../durable/wire/protocol.ts";
import type { BalancePolicy } from "../../../routing/balancing/balance-policy.ts";
import { parseBalance } from "../../http/balance.ts";
import type { Bookmark } from "../../http/bookmark.ts";
import { entryHeaders, type FoundAnswer } from "../../http/entry-headers.ts";
import type { KeyTarget } from "../../http/key-target.ts";
import { parseUrgency } from "../../http/priority.ts";
import { PlainRequest } from "../../router/plain-request.ts";
import { problemReply, type ReplyHeaders, refusalReply } from "../../router/replies.ts";
import type { ClientRead, ReadResult } from "../../shards/operations.ts";
import { readReadConditions, readTarget, UNCONDITIONAL } from "./key-request.ts";
import { bookmarkAfter, type KvDeps, type RequestNote, readBookmark, type WaitUntil } from "./kv-context.ts";
import { handleFill } from "./kv-fill.ts";
import { streamParts } from "./large-value.ts";
import { preconditionFailed } from "./outcomes.ts";
import { wholeValueReply } from "./whole-value.ts";

/** Headers that describe the value. Replies without the value leave them out. */
const HEADERS_OF_THE_VALUE = ["Content-Type", "Content-Length", "X-Content-Type-Options"];
const HEADERS_OF_ITS_AGE = ["Age", "Cache-Control"];

/** A parsed request for one key. */
interface KvRead extends KeyTarget {
  readonly consistency: Consistency;
  readonly conditions: ReadConditions;
  /** The session's bookmark. Undefined: the request has none. */
  readonly bookmark: Bookmark | undefined;
  readonly maxStaleMs: number | undefined;
  readonly range: string | null;
  readonly ifRange: string | null;
  readonly balance: BalancePolicy | undefined;
  readonly urgency: number | undefined;
  /** Whether the request is a plain object. The reply to it should be one too. */
  readonly isPlain: boolean;
}

/** Handles GET and HEAD. */
export function handleRead(
  deps: KvDeps,
  request: Request,
  waitUntil: WaitUntil,
  note: RequestNote,
): Response | Promise<Response> {
  const isHead = request.method === "HEAD";
  const fill = isHead ? null : request.headers.get("Halo-Fill");
  return fill === null
    ? handlePlainRead(deps, request, isHead, waitUntil, note)
    : handleFill(deps, request, fill, waitUntil);
}

/**
 * Handles a read without a fill. If a copy in NearCache has the answer, returns the reply itself instead of a promise. The
 * reply then leaves in the same turn of the event loop.
 */
function handlePlainRead(
  deps: KvDeps,
  request: Request,
  isHead: boolean,
  waitUntil: WaitUntil,
  note: RequestNote,
): Response | Promise<Response> {
  const read = readRequest(deps, request);
  if (!read.ok) return problemReply(read.problem);
  note.level = read.value.consistency.level;
  const reply = (result: ReadResult) => {
    if (result.status !== "ok") return refusalReply(result);
    note.role = result.from.role;
    note.isCopy = result.nearCacheAgeMs !== undefined;
    note.replicaMs = result.tookMs;
    return readReply(deps, read.value, result, isHead, waitUntil);
  };
  const result = deps.client.read(clientRead(read.value, isHead));
  return result instanceof Promise ? result.then(reply) : reply(result);
}

function readRequest(deps: KvDeps, request: Request): Parsed<KvRead> {
  const { headers } = request;
  const target = readTarget(request);
  if (!target.ok) return target;
  const level = headers.get("Halo-Consistency");
  const consistency = level === null ? parsed(deps.settings.HALO_DEFAULT_CONSISTENCY) : parseConsistency(level);
  if (!consistency.ok) return consistency;
  const bookmark = readBookmark(deps, headers);
  if (!bookmark.ok) return bookmark;
  const conditions = readReadConditions(headers);
  if (!conditions.ok) return conditions;
  const cacheControl = headers.get("Cache-Control");
  const maxStaleMs = cacheControl === null ? parsed(undefined) : parseMaxStaleMs(cacheControl);
  if (!maxStaleMs.ok) return maxStaleMs;
  const balance = parseBalance(headers.get("Halo-Balance"));
  if (!balance.ok) return balance;
  const range = headers.get("Range");
  return parsed({
    ...target.value,
    consistency: consistency.value,
    conditions: conditions.value,
    bookmark: bookmark.value,
    maxStaleMs: maxStaleMs.value,
    range,
    // Without a Range header, If-Range has no effect (RFC 9110, section 13.1.5).
    ifRange: range === null ? null : headers.get("If-Range"),
    balance: balance.value,
    // Replicas use the priority only if they have a limit. Without a limit, the edge does not read the header.
    urgency: Number.isFinite(deps.settings.HALO_REPLICA_REQUESTS_PER_SECOND)
      ? parseUrgency(headers.get("Priority"))
      : undefined,
    isPlain: request instanceof PlainRequest,
  });
}

function clientRead(read: KvRead, isHead: boolean): ClientRead {
  const { key, slot, consistency, conditions, bookmark, maxStaleMs, balance, urgency } = read;
  const { level, boundMs } = consistency;
  const { ifNoneMatch } = conditions;
  return {
    key,
    slot,
    level,
    boundMs,
    maxStaleMs,
    balance,
    urgency,
    // A read replica may answer a strong read, and must not be behind what the session has seen at other levels.
    after: level === "session" || level === "strong" ? bookmark : undefined,
    // `If-None-Match: *` answers 304 for every existing entry, so its value is not needed.
    omitValue: isHead || ifNoneMatch === "any" ? true : undefined,
    omitValueOfVersions: ifNoneMatch === "any" ? undefined : ifNoneMatch,
  };
}

function readReply(
  deps: KvDeps,
  read: KvRead,
  answer: FoundAnswer,
  isHead: boolean,
  waitUntil: WaitUntil,
): Response | Promise<Response> {
  const { entry } = answer;
  const { slot, key } = read;
  if (entry?.isAccessDue === true) waitUntil(deps.client.write({ kind: "touch", slot, key, isAccess: true }));
  const wantsBookmark = read.bookmark !== undefined || read.consistency.level === "session";
  const isPlain = read.conditions === UNCONDITIONAL && read.range === null && !wantsBookmark && !isHead;
  if (isPlain && entry !== undefined && entry.extras === undefined) return wholeValueReply(answer, entry, read.isPlain);

  const headers: ReplyHeaders = entryHeaders(answer);
  if (wantsBookmark) headers["Halo-Bookmark"] = bookmarkAfter(deps, read.bookmark, answer.from);
  if (entry === undefined) return problemReply(problem("not-found", "the key does not exist or has expired"), headers);
  const decision = evaluateRead(read.conditions, entry);
  if (decision === "send") {
    const range = read.ifRange === null || isRangeWanted(read.ifRange, entry, Date.now()) ? read.range : null;
    return valueReply(deps, { ...read, range }, entry, headers, isHead);
  }
  for (const name of HEADERS_OF_THE_VALUE) delete headers[name];
  if (decision === "not_modified") return new Response(null, { status: 304, headers });
  for (const name of HEADERS_OF_ITS_AGE) delete headers[name];
  return problemReply(preconditionFailed(entry.version).problem, headers);
}

async function valueReply(
  { client }: KvDeps,
  { slot, key, range: wanted }: KvRead,
  { size, value, extras }: ReadEntry,
  headers: ReplyHeaders,
  isHead: boolean,
): Promise<Response> {
  headers["Accept-Ranges"] = "bytes";
  headers["Content-Length"] = String(size);
  if (isHead) return new Response(null, { headers });
  const range = wanted === null ? undefined : parseRange(wanted, size);
  if (range === "unsatisfiable") {
    for (const name of [...HEADERS_OF_THE_VALUE, ...HEADERS_OF_ITS_AGE]) delete headers[name];
    headers["Content-Range"] = `bytes */${size}`;
    return problemReply(problem("range-not-satisfiable", `the value has ${size} bytes`), headers);
  }
  const { first, last }: ByteRange = range ?? { first: 0, last: size - 1 };
  if (range !== undefined) headers["Content-Range"] = contentRange(range, size);
  headers["Content-Length"] = String(last - first + 1);
  const status = range === undefined ? 200 : 206;
  if (extras?.parts === undefined) return new Response(value?.subarray(first, last + 1) ?? null, { status, headers });
  const body = await streamParts(client, { slot, key }, extras.parts, { first, last });
  if (body instanceof ReadableStream) return new Response(body, { status, headers });
  return body === undefined
    ? problemReply(problem("unavailable", "the value was replaced while it was being read; read it again"))
    : refusalReply(body);
}

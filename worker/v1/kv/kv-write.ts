// PUT and DELETE on /v1/kv/{key}. PUT answers 201 (created) or 204 (replaced). DELETE answers 204 even if there was no
// value, so that it can be repeated; Halo-Existed tells the difference. With `Halo-Return: previous`, both answer 200
// with the old value, if there was one.

import { parseConsistency } from "../../../common/http/consistency.ts";
import { entityTag } from "../../../common/http/entity-tag.ts";
import { type Parsed, parsed, refused } from "../../../common/http/problem.ts";
import { parseTags } from "../../../common/http/tags.ts";
import { METADATA_BYTES_MAX } from "../../../common/keys/limits.ts";
import { metadataField, metadataOf } from "../../../common/keys/metadata.ts";
import type { KeyMutation, PutMutation, ReturnedValue } from "../../../durable/wire/commands.ts";
import { parseBalance } from "../../http/balance.ts";
import type { KeyTarget } from "../../http/key-target.ts";
import { parseUrgency } from "../../http/priority.ts";
import { problemReply, type ReplyHeaders } from "../../router/replies.ts";
import { writePatiently } from "../../shards/retrying-write.ts";
import { withIdempotency } from "./idempotency.ts";
import { readConditions, readLifetime, readTarget } from "./key-request.ts";
import { type KvDeps, readBookmark, type WaitUntil } from "./kv-context.ts";
import { parseFillToken } from "./kv-fill.ts";
import { receiveValue } from "./large-value.ts";
import { endingRefusedFill } from "./refused-fill.ts";
import { type WriteOk, writeReply } from "./write-reply.ts";

export const DEFAULT_CONTENT_TYPE = "application/octet-stream";
/** The longest content type. It is stored with every entry. Usual content types have fewer than 100 characters. */
export const CONTENT_TYPE_CHARS_MAX = 255;
/** The smallest value that waits for room in a busy shard. Sending such a value again would be expensive. */
export const LARGE_BYTES_MIN = 256 * 1024;
const CONTENT_TYPE = /^[!#$%&'*+.^_`|~0-9A-Za-z-]+\/[!#$%&'*+.^_`|~0-9A-Za-z-]+[ \t]*(?:;.*)?$/;

export async function handleWrite(deps: KvDeps, request: Request, waitUntil: WaitUntil): Promise<Response> {
  const reply = await write(deps, request, waitUntil);
  return request.headers.has("Halo-Fill-Token") ? endingRefusedFill(deps.client, request, waitUntil, reply) : reply;
}

async function write(deps: KvDeps, request: Request, waitUntil: WaitUntil): Promise<Response> {
  const target = readTarget(request);
  if (!target.ok) return problemReply(target.problem);
  // A write always reaches a majority, so the level has no effect. An invalid level is still refused, because the
  // client meant to say something else.
  const level = request.headers.get("Halo-Consistency");
  const consistency = level === null ? undefined : parseConsistency(level);
  if (consistency?.ok === false) return problemReply(consistency.problem);
  const balance = parseBalance(request.headers.get("Halo-Balance"));
  if (!balance.ok) return problemReply(balance.problem);
  const bookmark = readBookmark(deps, request.headers);
  if (!bookmark.ok) return problemReply(bookmark.problem);
  const mutation = await mutationOf(deps, target.value, request);
  if (!mutation.ok) return problemReply(mutation.problem);
  const options = { balance: balance.value, urgency: parseUrgency(request.headers.get("Priority")) };
  const written = isLarge(mutation.value)
    ? writePatiently(deps, mutation.value, options)
    : deps.client.write(mutation.value, options);
  // The write must finish even if the client disconnects.
  waitUntil(written);
  return writeReply(deps, bookmark.value, await written, outcomeReply);
}

function isLarge(mutation: KeyMutation): boolean {
  return mutation.kind === "put" && (mutation.parts?.bytes ?? mutation.value.byteLength) >= LARGE_BYTES_MIN;
}

async function mutationOf(deps: KvDeps, target: KeyTarget, request: Request): Promise<Parsed<KeyMutation>> {
  const { headers, method } = request;
  const conditions = readConditions(headers);
  if (!conditions.ok) return conditions;
  const returns = parseReturn(headers.get("Halo-Return"));
  if (!returns.ok) return returns;
  const shared = { ...target, ...conditions.value, ...(returns.value ? { returnPrevious: true } : {}) };
  if (method === "DELETE") return withIdempotency({ kind: "delete", ...shared }, headers);
  const options = putOptions(headers);
  if (!options.ok) return options;
  // Reads the body last. If the value is large, its first parts are stored while the body still arrives.
  const received = await receiveValue(deps, target, request);
  if (!received.ok) return received;
  const { digest, ...value } = received.value;
  return withIdempotency({ kind: "put", ...shared, ...options.value, ...value }, headers, digest);
}

/** Reads the headers of a PUT that describe its value. */
function putOptions(headers: Headers): Parsed<Omit<PutMutation, "kind" | "slot" | "key" | "value" | "parts">> {
  const contentType = parseContentType(headers);
  if (!contentType.ok) return contentType;
  const lifetime = readLifetime(headers);
  if (!lifetime.ok) return lifetime;
  const tags = parseTags(headers.get("Cache-Tag"));
  if (!tags.ok) return tags;
  const metadata = parseMetadata(headers.get("Halo-Metadata"));
  if (!metadata.ok) return metadata;
  const fillToken = parseFillToken(headers.get("Halo-Fill-Token"));
  if (!fillToken.ok) return fillToken;
  return parsed({
    contentType: contentType.value,
    ...lifetime.value,
    ...(tags.value === undefined ? {} : { tags: tags.value }),
    ...(metadata.value === undefined ? {} : { metadata: metadata.value }),
    ...(fillToken.value === undefined ? {} : { fillToken: fillToken.value }),
  });
}

export function parseContentType(headers: Headers): Parsed<string> {
  if (headers.get("Content-Range") !== null) {
    // RFC 9110 section 14.5: a server without partial PUTs must not store the part as the whole value.
    return refused("partial-put", "Content-Range is not supported on PUT; expected the whole value");
  }
  const encoding = headers.get("Content-Encoding");
  if (encoding !== null && encoding.toLowerCase() !== "identity") {
    return refused(
      "unsupported-encoding",
      "Content-Encoding would be lost; expected the value without a content coding",
    );
  }
  const contentType = headers.get("Content-Type") ?? DEFAULT_CONTENT_TYPE;
  if (contentType.length <= CONTENT_TYPE_CHARS_MAX && CONTENT_TYPE.test(contentType)) return parsed(contentType);
  return refused(
    "malformed-content-type",
    `Content-Type: expected type/subtype with at most ${CONTENT_TYPE_CHARS_MAX} characters`,
  );
}

/**
 * Parses the header with the metadata. An empty header counts as absent, because runtimes differ in whether they report
 * it.
 */
function parseMetadata(header: string | null): Parsed<string | undefined> {
  if (header === null || header === "") return parsed(undefined);
  const metadata = metadataOf(header);
  if (metadata === undefined) {
    return refused(
      "malformed-metadata",
      'Halo-Metadata: expected visible ASCII, or a display string of RFC 9651 for any other text, as in %"Zo%c3%ab"',
    );
  }
  if (metadataField(metadata).length <= METADATA_BYTES_MAX) return parsed(metadata);
  return refused("malformed-metadata", `Halo-Metadata: expected at most ${METADATA_BYTES_MAX} characters`);
}

function parseReturn(header: string | null): Parsed<boolean> {
  if (header === null || header === "previous") return parsed(header !== null);
  return refused("malformed-condition", 'Halo-Return: expected "previous"');
}

function outcomeReply({ outcome }: WriteOk, headers: ReplyHeaders): Response | undefined {
  switch (outcome.kind) {
    case "stored":
      headers.ETag = entityTag(outcome.version);
      if (outcome.previous !== undefined) return previousReply(outcome.previous, headers);
      return new Response(null, { status: outcome.created ? 201 : 204, headers });
    case "deleted":
      headers["Halo-Existed"] = String(outcome.existed);
      if (outcome.previous !== undefined) return previousReply(outcome.previous, headers);
      return new Response(null, { status: 204, headers });
    default:
      return undefined;
  }
}

/** Replies with the old value. ETag is the new version, Halo-Previous-Version the old one. */
function previousReply({ value, contentType, version }: ReturnedValue, headers: ReplyHeaders): Response {
  headers["Content-Type"] = contentType;
  headers["Content-Length"] = String(value.byteLength);
  headers["Cache-Control"] = "no-store";
  headers["X-Content-Type-Options"] = "nosniff";
  headers["Halo-Previous-Version"] = entityTag(version);
  return new Response(value, { headers });
}

// POST /v1/append/{key}: adds bytes to the end of a value. The result must fit into one row.

import { entityTag } from "../../common/http/entity-tag.ts";
import { VALUE_BYTES_MAX } from "../../common/keys/limits.ts";
import { problemReply } from "../router/replies.ts";
import { readConditions, readLifetime, readTarget } from "./kv/key-request.ts";
import type { KvDeps, WaitUntil } from "./kv/kv-context.ts";
import { parseContentType } from "./kv/kv-write.ts";
import { change } from "./kv/write-reply.ts";
import { readBytes } from "./schemas/request-body.ts";

export const APPEND_PATH = "/v1/append/";

export async function handleAppend(deps: KvDeps, request: Request, waitUntil: WaitUntil): Promise<Response> {
  const target = readTarget(request, APPEND_PATH);
  if (!target.ok) return problemReply(target.problem);
  const conditions = readConditions(request.headers);
  if (!conditions.ok) return problemReply(conditions.problem);
  const lifetime = readLifetime(request.headers);
  if (!lifetime.ok) return problemReply(lifetime.problem);
  const contentType = parseContentType(request.headers);
  if (!contentType.ok) return problemReply(contentType.problem);
  const value = await readBytes(deps, request, VALUE_BYTES_MAX, "value-too-large");
  if (!value.ok) return problemReply(value.problem);
  const mutation = {
    kind: "append",
    ...target.value,
    ...conditions.value,
    ...lifetime.value,
    value: value.value,
    contentType: contentType.value,
  } as const;
  return change(deps, request, waitUntil, mutation, ({ outcome }, headers) => {
    if (outcome.kind !== "stored") return undefined;
    const status = outcome.created ? 201 : 204;
    return new Response(null, { status, headers: { ...headers, ETag: entityTag(outcome.version) } });
  });
}

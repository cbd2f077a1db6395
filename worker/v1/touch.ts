// POST /v1/touch/{key}: changes the lifetime of a value.

import { entityTag } from "../../common/http/entity-tag.ts";
import { problemReply } from "../router/replies.ts";
import { readConditions, readLifetime, readTarget } from "./kv/key-request.ts";
import type { KvDeps, WaitUntil } from "./kv/kv-context.ts";
import { change } from "./kv/write-reply.ts";

export const TOUCH_PATH = "/v1/touch/";

export async function handleTouch(deps: KvDeps, request: Request, waitUntil: WaitUntil): Promise<Response> {
  const target = readTarget(request, TOUCH_PATH);
  if (!target.ok) return problemReply(target.problem);
  const conditions = readConditions(request.headers);
  if (!conditions.ok) return problemReply(conditions.problem);
  const lifetime = readLifetime(request.headers);
  if (!lifetime.ok) return problemReply(lifetime.problem);
  const mutation = { kind: "touch", ...target.value, ...conditions.value, ...lifetime.value } as const;
  return change(deps, request, waitUntil, mutation, ({ outcome }, headers) => {
    if (outcome.kind !== "touched") return undefined;
    return new Response(null, { status: 204, headers: { ...headers, ETag: entityTag(outcome.version) } });
  });
}

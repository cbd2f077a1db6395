// POST /v1/counters/{key}: adds to a number that is stored as decimal text, and returns the sum.

import { entityTag } from "../../common/http/entity-tag.ts";
import { jsonReply, problemReply } from "../router/replies.ts";
import { readConditions, readLifetime, readTarget } from "./kv/key-request.ts";
import type { KvDeps, WaitUntil } from "./kv/kv-context.ts";
import { change } from "./kv/write-reply.ts";
import { mutationProblem, trimmed } from "./schemas/mutations.ts";
import { counterOf } from "./schemas/operations.ts";
import { readJson, SMALL_BODY_BYTES_MAX } from "./schemas/request-body.ts";
import { counterSchema } from "./schemas/schemas.ts";

export const COUNTERS_PATH = "/v1/counters/";

export async function handleCounter(deps: KvDeps, request: Request, waitUntil: WaitUntil): Promise<Response> {
  const target = readTarget(request, COUNTERS_PATH);
  if (!target.ok) return problemReply(target.problem);
  const conditions = readConditions(request.headers);
  if (!conditions.ok) return problemReply(conditions.problem);
  const lifetime = readLifetime(request.headers);
  if (!lifetime.ok) return problemReply(lifetime.problem);
  const counter = await readJson(deps, request, counterSchema, SMALL_BODY_BYTES_MAX, {});
  if (!counter.ok) return problemReply(counter.problem);
  const mutation = trimmed({
    kind: "increment" as const,
    ...target.value,
    ...conditions.value,
    ...lifetime.value,
    ...counterOf(counter.value),
  });
  const refused = mutationProblem(mutation);
  if (refused !== undefined) return problemReply(refused);
  return change(deps, request, waitUntil, mutation, ({ outcome }, headers) => {
    if (outcome.kind !== "number") return undefined;
    const { value, version, created, expiresMs } = outcome;
    return jsonReply({ value, version, created, expiresMs }, { ...headers, ETag: entityTag(version) });
  });
}

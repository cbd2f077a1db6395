// POST /v1/limits/{name}: takes a cost out of a budget, or says when the budget will suffice, in one round trip.

import { jsonReply, problemReply } from "../router/replies.ts";
import { readSystemTarget } from "./kv/key-request.ts";
import type { KvDeps, WaitUntil } from "./kv/kv-context.ts";
import { change } from "./kv/write-reply.ts";
import { mutationProblem } from "./schemas/mutations.ts";
import { readJson, SMALL_BODY_BYTES_MAX } from "./schemas/request-body.ts";
import { limitSchema } from "./schemas/schemas.ts";

export const LIMITS_PATH = "/v1/limits/";

export async function handleLimit(deps: KvDeps, request: Request, waitUntil: WaitUntil): Promise<Response> {
  const target = readSystemTarget(request, LIMITS_PATH, "limit");
  if (!target.ok) return problemReply(target.problem);
  const body = await readJson(deps, request, limitSchema, SMALL_BODY_BYTES_MAX);
  if (!body.ok) return problemReply(body.problem);
  const { limit, windowMs, cost = 1, algorithm = "sliding_window" } = body.value;
  const mutation = { kind: "limit", ...target.value, limit, windowMs, cost, algorithm } as const;
  const refused = mutationProblem(mutation);
  if (refused !== undefined) return problemReply(refused);
  return change(deps, request, waitUntil, mutation, ({ outcome, clockMs }, headers) => {
    if (outcome.kind !== "limited") return undefined;
    const { isAllowed, remaining, resetMs } = outcome;
    // Says when to try again. A cost above the whole limit never fits, so it gets no Retry-After.
    if (!isAllowed && cost <= limit) {
      headers["Retry-After"] = String(Math.max(1, Math.ceil((resetMs - clockMs) / 1_000)));
    }
    return jsonReply({ allowed: isAllowed, remaining, resetMs }, headers);
  });
}

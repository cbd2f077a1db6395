// POST /v1/limits/{name}: takes a cost out of a budget, or says when the budget will suffice, in one round trip.

import * as z from "zod/mini";
import { LIMIT_MAX, LIMIT_WINDOW_MS_MAX } from "../../common/keys/limits.ts";
import { jsonReply, problemReply } from "../router/replies.ts";
import { route } from "../router/route.ts";
import { PROVENANCE, WRITE } from "../router/route-headers.ts";
import { WRITE_PROBLEMS } from "../router/route-problems.ts";
import { readSystemTarget } from "./kv/key-request.ts";
import { change } from "./kv/write-reply.ts";
import { mutationProblem } from "./schemas/mutations.ts";
import { count, named, time } from "./schemas/schema-parts.ts";

const limitSchema = named(
  "LimitRequest",
  z.strictObject({
    limit: count(1, LIMIT_MAX),
    windowMs: count(1, LIMIT_WINDOW_MS_MAX),
    cost: z.optional(count(0, LIMIT_MAX)),
    algorithm: z.optional(z.enum(["fixed_window", "sliding_window"])),
  }),
);
const limitReplySchema = named(
  "LimitReply",
  z.strictObject({ allowed: z.boolean(), remaining: z.int(), resetMs: time }),
);

export const limitRoutes = [
  route({
    method: "POST",
    path: "/v1/limits/{name}",
    id: "takeFromLimit",
    summary: "Checks a rate limit, and consumes the cost if it is allowed.",
    scope: "write",
    headers: WRITE,
    body: { schema: limitSchema },
    responses: {
      200: {
        description: "The body says whether the request is within the limit.",
        body: limitReplySchema,
        headers: [...PROVENANCE, "Retry-After"],
      },
    },
    problems: WRITE_PROBLEMS,
    handler(c) {
      const target = readSystemTarget(c.req.raw, "limit");
      const { limit, windowMs, cost = 1, algorithm = "sliding_window" } = c.req.valid("json");
      const mutation = { kind: "limit", ...target, limit, windowMs, cost, algorithm } as const;
      const refused = mutationProblem(mutation);
      if (refused !== undefined) return problemReply(refused);
      return change(c, mutation, ({ outcome, clockMs }, headers) => {
        const { isAllowed, remaining, resetMs } = outcome;
        // Says when to try again. A cost above the whole limit never fits, so it gets no Retry-After.
        if (!isAllowed && cost <= limit) {
          headers["Retry-After"] = String(Math.max(1, Math.ceil((resetMs - clockMs) / 1_000)));
        }
        return jsonReply({ allowed: isAllowed, remaining, resetMs }, headers);
      });
    },
  }),
];

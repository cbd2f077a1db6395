// POST /v1/limits/{name}: takes a cost out of a budget, or says when the budget will suffice, in one round trip. It
// also refunds a cost, or resets the budget.

import * as z from "zod/mini";
import { LIMIT_MAX, LIMIT_WINDOW_MS_MAX } from "../../common/keys/limits.ts";
import { jsonReply, problemReply } from "../router/replies.ts";
import { route } from "../router/route.ts";
import { SERVED_BY_HEADERS, WRITE } from "../router/route-headers.ts";
import { WRITE_PROBLEMS } from "../router/route-problems.ts";
import { readSystemTarget } from "./kv/key-request.ts";
import { change } from "./kv/write-reply.ts";
import { mutationProblem } from "./schemas/mutations.ts";
import { count, named, time } from "./schemas/schema-parts.ts";

const REFUND_ALL = Number.MAX_SAFE_INTEGER;

const limitSchema = named("LimitRequest", () =>
  z.strictObject({
    limit: count(1, LIMIT_MAX),
    windowMs: count(1, LIMIT_WINDOW_MS_MAX),
    cost: z.optional(count(0, LIMIT_MAX)),
    algorithm: z.optional(z.enum(["fixed_window", "sliding_window", "token_bucket"])),
    action: z.optional(z.enum(["take", "refund", "reset"])),
  }),
);
const limitReplySchema = named("LimitReply", () =>
  z.strictObject({ allowed: z.boolean(), remaining: z.int(), resetAt: time }),
);

export const limitRoutes = [
  route({
    method: "POST",
    path: "/v1/limits/{name}",
    id: "takeFromLimit",
    summary: "Checks a rate limit, and consumes the cost if it is allowed. Also refunds and resets.",
    scope: "write",
    headers: WRITE,
    body: { schema: limitSchema },
    responses: {
      200: {
        description: "The body says whether the request is within the limit.",
        body: limitReplySchema,
        headers: [...SERVED_BY_HEADERS, "Halo-Clock", "Retry-After"],
      },
    },
    problems: WRITE_PROBLEMS,
    handler(c) {
      const target = readSystemTarget(c.req.raw, "limit");
      const { limit, windowMs, cost = 1, algorithm = "sliding_window", action = "take" } = c.req.valid("json");
      const amounts = action === "take" ? { cost } : { cost: 0, refund: action === "reset" ? REFUND_ALL : cost };
      const mutation = { kind: "limit", ...target, limit, windowMs, algorithm, ...amounts } as const;
      const refused = mutationProblem(mutation);
      if (refused !== undefined) return problemReply(refused);
      return change(c, mutation, ({ outcome, clockMs }, headers) => {
        const { isAllowed, remaining, resetMs } = outcome;
        // Says when to try again. A cost above the whole limit never fits, so it gets no Retry-After.
        if (!isAllowed && mutation.cost <= limit) {
          headers["Retry-After"] = String(Math.max(1, Math.ceil((resetMs - clockMs) / 1_000)));
        }
        return jsonReply(
          { allowed: isAllowed, remaining, resetAt: resetMs },
          { ...headers, "Halo-Clock": String(clockMs) },
        );
      });
    },
  }),
];

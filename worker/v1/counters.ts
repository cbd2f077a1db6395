// POST /v1/counters/{key}: adds to a number that is stored as decimal text, and returns the sum.

import * as z from "zod/mini";
import { defined } from "../../client/wire/given.ts";
import { entityTag } from "../../common/http/entity-tag.ts";
import { jsonReply, orThrow, problemReply, untransformed } from "../router/replies.ts";
import { route } from "../router/route.ts";
import { CONDITIONS, LIFETIME, SERVED_BY_HEADERS, WRITE } from "../router/route-headers.ts";
import { WRITE_PROBLEMS } from "../router/route-problems.ts";
import { readConditions, readLifetime, readTarget } from "./kv/key-request.ts";
import { change } from "./kv/write-reply.ts";
import { mutationProblem } from "./schemas/mutations.ts";
import { counterFields, counterOf } from "./schemas/operations.ts";
import { lifetime as lifetimeFields, named, time, version } from "./schemas/schema-parts.ts";

const counterSchema = named("CounterRequest", () =>
  z.strictObject({ ...counterFields(), ttlMs: lifetimeFields().ttlMs }),
);
const counterReplySchema = named("CounterReply", () =>
  z.strictObject({ value: z.string(), version, created: z.boolean(), expiresAt: z.optional(time) }),
);

export const counterRoutes = [
  route({
    method: "POST",
    path: "/v1/counters/{key}",
    id: "increment",
    summary: "Adds to a stored number atomically. Integers are exact to 64 bits.",
    scope: "write",
    headers: [...WRITE, ...CONDITIONS, ...LIFETIME],
    body: { schema: counterSchema, isOptional: true },
    responses: {
      200: {
        description: "The counter was updated. The body contains its new value.",
        body: counterReplySchema,
        headers: [...SERVED_BY_HEADERS, "Halo-Clock"],
      },
    },
    problems: [...WRITE_PROBLEMS, "not-a-number", "out-of-range"],
    handler(c) {
      const target = orThrow(readTarget(c.req.raw));
      const conditions = readConditions(c.req.raw.headers);
      const lifetime = readLifetime(c.req.raw.headers);
      const counter = c.req.valid("json");
      const mutation = defined({
        kind: "increment" as const,
        ...target,
        ...conditions,
        ...lifetime,
        ttlMs: counter.ttlMs ?? lifetime.ttlMs,
        ...counterOf(counter),
      });
      const refused = mutationProblem(mutation);
      if (refused !== undefined) return problemReply(refused);
      return change(c, mutation, ({ outcome, clockMs }, headers) => {
        const { value, version, created, expiresMs } = outcome;
        const own = { ETag: entityTag(version), "Halo-Clock": String(clockMs) };
        return untransformed(jsonReply({ value, version, created, expiresAt: expiresMs }, { ...headers, ...own }));
      });
    },
  }),
];

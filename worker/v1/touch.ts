// POST /v1/touch/{key}: changes the lifetime of a value.

import { entityTag } from "../../common/http/entity-tag.ts";
import { orThrow } from "../router/replies.ts";
import { route } from "../router/route.ts";
import { CONDITIONS, LIFETIME, SERVED_BY_HEADERS, WRITE } from "../router/route-headers.ts";
import { WRITE_PROBLEMS } from "../router/route-problems.ts";
import { readConditions, readLifetime, readTarget } from "./kv/key-request.ts";
import { change } from "./kv/write-reply.ts";

export const touchRoutes = [
  route({
    method: "POST",
    path: "/v1/touch/{key}",
    id: "touchValue",
    summary: "Sets a new lifetime for a value. Without lifetime headers, the value never expires.",
    scope: "write",
    headers: [...WRITE, ...CONDITIONS, ...LIFETIME],
    responses: { 204: { description: "The lifetime was updated.", headers: SERVED_BY_HEADERS } },
    problems: [...WRITE_PROBLEMS, "not-found"],
    handler(c) {
      const target = orThrow(readTarget(c.req.raw));
      const conditions = readConditions(c.req.raw.headers);
      const lifetime = readLifetime(c.req.raw.headers);
      const mutation = { kind: "touch", ...target, ...conditions, ...lifetime } as const;
      return change(c, mutation, ({ outcome }, headers) => {
        return new Response(null, { status: 204, headers: { ...headers, ETag: entityTag(outcome.version) } });
      });
    },
  }),
];

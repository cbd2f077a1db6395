// POST /v1/append/{key}: adds bytes to the end of a value. The result must fit into one row.

import { entityTag } from "../../common/http/entity-tag.ts";
import { VALUE_BYTES_MAX } from "../../common/keys/limits.ts";
import { orThrow } from "../router/replies.ts";
import { route } from "../router/route.ts";
import { CONDITIONS, LIFETIME, SERVED_BY_HEADERS, WRITE } from "../router/route-headers.ts";
import { WRITE_PROBLEMS } from "../router/route-problems.ts";
import { readConditions, readLifetime, readTarget } from "./kv/key-request.ts";
import { parseContentType } from "./kv/kv-write.ts";
import { change } from "./kv/write-reply.ts";
import { readBytes } from "./schemas/request-body.ts";

export const appendRoutes = [
  route({
    method: "POST",
    path: "/v1/append/{key}",
    id: "appendValue",
    summary: "Appends bytes to a value. The result may have up to 1 MiB.",
    scope: "write",
    headers: [...WRITE, ...CONDITIONS, ...LIFETIME],
    body: { schema: "bytes" },
    responses: {
      201: { description: "The key did not exist and was created.", headers: SERVED_BY_HEADERS },
      204: { description: "The bytes were appended.", headers: SERVED_BY_HEADERS },
    },
    problems: WRITE_PROBLEMS,
    async handler(c) {
      const { deps } = c.var;
      const target = orThrow(readTarget(c.req.raw));
      const conditions = readConditions(c.req.raw.headers);
      const lifetime = readLifetime(c.req.raw.headers);
      const contentType = orThrow(parseContentType(c.req.raw.headers));
      const value = orThrow(await readBytes(deps, c.req.raw, VALUE_BYTES_MAX, "value-too-large"));
      const mutation = {
        kind: "append",
        ...target,
        ...conditions,
        ...lifetime,
        value,
        contentType,
      } as const;
      return change(c, mutation, ({ outcome }, headers) => {
        const status = outcome.created ? 201 : 204;
        return new Response(null, { status, headers: { ...headers, ETag: entityTag(outcome.version) } });
      });
    },
  }),
];

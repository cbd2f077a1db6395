// Validates a request against its route. hono/validator does not fit: it reads a body without a size limit or a memory
// reservation, and corrects malformed percent-encoding in a query.

import { createMiddleware } from "hono/factory";
import type { EdgeEnv } from "../router/context.ts";
import { methodNotAllowed, orThrow, problemReply } from "../router/replies.ts";
import { KEY_PARAMETER, type Route } from "../router/route.ts";
import { unknownHeaderIn } from "../router/unknown-headers.ts";
import { readTarget } from "../v1/kv/key-request.ts";
import { readJson, readQuery, SMALL_BODY_BYTES_MAX } from "../v1/schemas/request-body.ts";
import { noQuerySchema } from "../v1/schemas/schema-parts.ts";

/** Answers other methods with 405. Unlike hono/method-not-allowed, this allows HEAD only where a route declares it. */
export const allowMethods = (methods: readonly string[]) =>
  createMiddleware<EdgeEnv>(async (c, next) =>
    methods.includes(c.req.method) ? next() : methodNotAllowed(c.req.method, methods.join(", ")),
  );

/** Refuses unknown headers and parameters, and provides `c.req.valid("query")` and `c.req.valid("json")`. */
export function validate({ path, query, body }: Route) {
  const hasKey = KEY_PARAMETER.test(path);
  return createMiddleware<EdgeEnv>(async (c, next) => {
    const unknown = unknownHeaderIn(c.req.raw.headers);
    if (unknown !== undefined) return problemReply(unknown);
    // A route with a key and no query schema skips this check. `readTarget` refuses its query, and says how to encode
    // "?" in a key.
    if (query !== undefined || !hasKey) {
      c.req.addValidatedData("query", orThrow(readQuery(c.req.url, query ?? noQuerySchema)) as object);
    }
    if (body !== undefined && typeof body.schema !== "string") {
      // A malformed key is refused before the body is read.
      if (hasKey) orThrow(readTarget(c.req.raw));
      const { schema, bytesMax = SMALL_BODY_BYTES_MAX, isOptional } = body;
      const json = await readJson(c.get("deps"), c.req.raw, schema, bytesMax, isOptional ? {} : undefined);
      if (json.given !== undefined) await body.onInvalid?.(c, json.given);
      c.req.addValidatedData("json", orThrow(json) as object);
    }
    return next();
  });
}

// GET /v1/scan lists the keys of a namespace that start with a prefix, a page at a time. GET /v1/count counts them.

import * as z from "zod/mini";
import { parsed } from "../../common/http/problem.ts";
import { userKey } from "../../common/keys/keyspace.ts";
import type { ScanItem } from "../../durable/wire/protocol.ts";
import { jsonListReply, jsonReply, orThrow, refusalReply } from "../router/replies.ts";
import { route } from "../router/route.ts";
import { MANY } from "../router/route-headers.ts";
import { SHARD_PROBLEMS } from "../router/route-problems.ts";
import { manyHeaders, readMany } from "./many.ts";
import { type CursorScope, decodeCursor, encodeCursor } from "./schemas/cursor.ts";
import { fieldsOfEntry } from "./schemas/results.ts";
import { named, queryFlag, queryNumber } from "./schemas/schema-parts.ts";
import { type ApiScanItem, scanReplySchema } from "./schemas/schemas.ts";

/** The most items in one page of a scan. */
export const SCAN_LIMIT_MAX = 1_000;
const SCAN_LIMIT_DEFAULT = 100;
const prefixSchema = z.string().check(z.refine((text) => text.isWellFormed(), "expected well-formed Unicode text"));
const countQuerySchema = z.strictObject({ prefix: z.optional(prefixSchema) });
const scanQuerySchema = z.strictObject({
  prefix: z.optional(prefixSchema),
  limit: z.optional(queryNumber(1, SCAN_LIMIT_MAX)),
  cursor: z.optional(z.string()),
  values: z.optional(queryFlag),
});
const countReplySchema = named("CountReply", z.strictObject({ count: z.int() }));

export const scanRoutes = [
  route({
    method: "GET",
    path: "/v1/scan",
    id: "scan",
    summary: "Lists the keys that start with a prefix, one page at a time.",
    scope: "read",
    headers: MANY,
    query: scanQuerySchema,
    responses: {
      200: { description: "The body contains one page of keys. The last page has no cursor.", body: scanReplySchema },
    },
    problems: [...SHARD_PROBLEMS, "malformed-cursor"],
    async handler(c) {
      const { deps } = c.var;
      const many = readMany(deps, c.req.raw.headers);
      const { prefix = "", limit, cursor, values } = c.req.valid("query");
      const { namespace, options } = many;
      const scope: CursorScope = { cluster: deps.bookmarkTag, namespace, prefix };
      const start = orThrow(cursor === undefined ? parsed(undefined) : decodeCursor(scope, cursor));
      const page = await deps.client.scan({
        ...options,
        namespace,
        prefix,
        start,
        limit: limit === undefined ? SCAN_LIMIT_DEFAULT : Number(limit),
        withValues: values === "true",
      });
      if (page.status !== "ok") return refusalReply(page);
      const { items, next, from, level } = page;
      return jsonListReply(
        deps.memory,
        { name: "items", list: [...items], jsonOf: itemOf },
        { cursor: next === undefined ? undefined : encodeCursor(scope, next) },
        manyHeaders(deps, many, from, level),
      );
    },
  }),
  route({
    method: "GET",
    path: "/v1/count",
    id: "count",
    summary: "Counts the keys that start with a prefix.",
    scope: "read",
    headers: MANY,
    query: countQuerySchema,
    responses: { 200: { description: "The body contains the number of matching keys.", body: countReplySchema } },
    problems: SHARD_PROBLEMS,
    async handler(c) {
      const { deps } = c.var;
      const many = readMany(deps, c.req.raw.headers);
      const query = c.req.valid("query");
      const { namespace, options } = many;
      const count = await deps.client.count({ ...options, namespace, prefix: query.prefix ?? "" });
      return typeof count === "number" ? jsonReply({ count }, {}) : refusalReply(count);
    },
  }),
];

function itemOf(item: ScanItem): ApiScanItem {
  return { key: userKey(item.key).key, ...fieldsOfEntry(item) };
}

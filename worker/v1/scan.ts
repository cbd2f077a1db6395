// GET /v1/scan lists keys in the order of their UTF-8 bytes, a page at a time. GET /v1/count counts them.

import * as z from "zod/mini";
import { userKey } from "../../common/keys/keyspace.ts";
import { SCAN_LIMIT_MAX } from "../../common/keys/limits.ts";
import type { ScanItem } from "../../durable/wire/protocol.ts";
import { jsonListReply, jsonReply, orThrow, refusalReply } from "../router/replies.ts";
import { route } from "../router/route.ts";
import { MANY } from "../router/route-headers.ts";
import { SHARD_PROBLEMS } from "../router/route-problems.ts";
import { manyHeaders, readMany } from "./many.ts";
import { type CursorScope, decodeCursor, encodeCursor } from "./schemas/cursor.ts";
import { fieldsOfEntry } from "./schemas/results.ts";
import { keyText, named, queryFlag, queryNumber } from "./schemas/schema-parts.ts";
import { type ApiScanItem, scanReplySchema } from "./schemas/schemas.ts";

const SCAN_LIMIT_DEFAULT = 100;

const range = {
  prefix: keyText("Only keys that start with this text."),
  start: keyText("The lowest key, inclusive."),
  end: keyText("The highest key, exclusive."),
};
const countQuerySchema = z.strictObject(range);
const scanQuerySchema = z.strictObject({
  ...range,
  reverse: z.optional(queryFlag),
  limit: z.optional(queryNumber(1, SCAN_LIMIT_MAX)),
  cursor: z.optional(z.string()),
  values: z.optional(queryFlag),
});
const countReplySchema = named("CountReply", () => z.strictObject({ count: z.int() }));

export const scanRoutes = [
  route({
    method: "GET",
    path: "/v1/scan",
    id: "scan",
    summary: "Lists keys in UTF-8 byte order, one page at a time.",
    scope: "read",
    headers: MANY,
    query: scanQuerySchema,
    responses: {
      200: {
        description: "The body contains one page of keys. Only the last page has no cursor; others may be short.",
        body: scanReplySchema,
        headers: ["Halo-Consistency"],
      },
    },
    problems: [...SHARD_PROBLEMS, "malformed-cursor"],
    async handler(c) {
      const { deps } = c.var;
      const many = readMany(deps, c.req.raw.headers);
      const { prefix = "", start, end, reverse, limit, cursor, values } = c.req.valid("query");
      const listing = { namespace: many.namespace, prefix, start, end, reverse: reverse === "true" };
      const scope: CursorScope = { cluster: deps.clusterTag, ...listing };
      const page = await deps.client.scan({
        ...many.options,
        ...listing,
        position: orThrow(decodeCursor(scope, cursor)),
        limit: limit === undefined ? SCAN_LIMIT_DEFAULT : Number(limit),
        withValues: values === "true",
      });
      if (page.status !== "ok") return refusalReply(page);
      const { items, next, level } = page;
      return jsonListReply(
        deps.memory,
        { name: "items", list: [...items], jsonOf: itemOf },
        { cursor: next === undefined ? undefined : encodeCursor(scope, next) },
        manyHeaders(level),
      );
    },
  }),
  route({
    method: "GET",
    path: "/v1/count",
    id: "count",
    summary: "Counts the keys of a prefix or range.",
    scope: "read",
    headers: MANY,
    query: countQuerySchema,
    responses: { 200: { description: "The body contains the number of matching keys.", body: countReplySchema } },
    problems: SHARD_PROBLEMS,
    async handler(c) {
      const { deps } = c.var;
      const many = readMany(deps, c.req.raw.headers);
      const { prefix = "", start, end } = c.req.valid("query");
      const { namespace, options } = many;
      const count = await deps.client.count({ ...options, namespace, prefix, start, end });
      return typeof count === "number" ? jsonReply({ count }, {}) : refusalReply(count);
    },
  }),
];

function itemOf(item: ScanItem): ApiScanItem {
  return { key: userKey(item.key).key, ...fieldsOfEntry(item) };
}

// Response schemas that several routes share, or whose types the console uses. Other schemas are beside their routes.

import * as z from "zod/mini";
import { PRINCIPAL_KINDS, SCOPES } from "../../../settings/principal.ts";
import { named, time, version } from "./schema-parts.ts";
import { readValueSchema } from "./values.ts";

const retryable = () =>
  z
    .optional(z.boolean())
    .check(z.describe("False if `unavailable` or `purge-incomplete` lasts until an operator acts."));

// The OpenAPI document refers to this schema only by its name.
named("Problem", () =>
  z
    .looseObject({ type: z.string(), title: z.string(), status: z.int(), detail: z.string(), retryable: retryable() })
    .check(z.describe("An error in the format of RFC 9457. `type` is /problems/<slug>.")),
);

const previous = z.lazy(() => z.strictObject({ version, value: readValueSchema, contentType: z.string() }));

const staleAt = () => z.optional(time).check(z.describe("The start of the stale windows. `expiresAt` is their end."));

const evictable = () => z.optional(z.literal(true)).check(z.describe("Present if the value was written as evictable."));

export const resultSchema = named("Result", () =>
  z.strictObject({
    status: z.int(),
    version: z.optional(version),
    value: z.optional(
      z
        .union([readValueSchema, z.string()])
        .check(z.describe("The value that `get` has read, or the result of `increment` as decimal text.")),
    ),
    size: z.optional(z.int()),
    contentType: z.optional(z.string()),
    modifiedAt: z.optional(time),
    expiresAt: z.optional(time),
    tags: z.optional(z.array(z.string())),
    tagsIgnoreCase: z
      .optional(z.literal(true))
      .check(z.describe("Present if the value is kept, and its tags ignore case. Pass it on if you write them back.")),
    metadata: z.optional(z.string()),
    evictable: evictable(),
    sourceVersion: z.optional(z.int()),
    staleAt: staleAt(),
    staleWhileRevalidateMs: z.optional(z.int()),
    staleIfErrorMs: z.optional(z.int()),
    slidingMs: z.optional(z.int()),
    stale: z.optional(z.enum(["revalidate", "accepted"])),
    tier: z.optional(z.enum(["isolate", "data-centre"])).check(z.describe("Where a local hit was served.")),
    created: z.optional(z.boolean()),
    existed: z.optional(z.boolean()),
    previous: z.optional(previous),
    problem: z.optional(z.string()),
    detail: z.optional(z.string()),
    retryable: retryable(),
  }),
);
export type ApiResult = z.infer<typeof resultSchema>;

export const scanReplySchema = named("ScanReply", () =>
  z.strictObject({
    items: z.array(
      z.strictObject({
        key: z.string(),
        version,
        size: z.int(),
        contentType: z.string(),
        modifiedAt: time,
        expiresAt: z.optional(time),
        staleAt: staleAt(),
        tags: z.optional(z.array(z.string())),
        metadata: z.optional(z.string()),
        evictable: evictable(),
        value: z.optional(readValueSchema),
      }),
    ),
    cursor: z.optional(z.string()),
  }),
);
export type ApiScanItem = z.infer<typeof scanReplySchema>["items"][number];
export const whoAmISchema = named("WhoAmI", () =>
  z.object({
    id: z.string().check(z.describe("The caller's ID, as it appears in audit events.")),
    kind: z.enum(PRINCIPAL_KINDS),
    scopes: z.array(z.enum(SCOPES)),
    cluster: z.string(),
  }),
);

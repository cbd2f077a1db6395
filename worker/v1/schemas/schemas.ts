// Schemas of the API's bodies, queries and replies. The same schema checks a request and describes it in /openapi.json,
// so no schema transforms its input. Unknown fields are refused: a misspelt condition must not become an unconditional
// write.

import * as z from "zod";
import {
  LIMIT_MAX,
  LIMIT_WINDOW_MS_MAX,
  PURGE_SCOPES_MAX,
  TRANSACTION_OPERATIONS_MAX,
} from "../../../common/keys/limits.ts";
import { BATCH_OPERATIONS_MAX } from "../../../durable/wire/protocol.ts";
import { SLOT_COUNT } from "../../../routing/slots.ts";
import { PRINCIPAL_KINDS, SCOPES } from "../../../settings/principal.ts";
import { counterFields, operationSchema, transactionOperationSchema } from "./operations.ts";
import { conditions, count, flag, keySchema, named, queryFlag, queryNumber, tag, version } from "./schema-parts.ts";
import { readValueSchema } from "./values.ts";

/** The most items in one page of a scan. */
export const SCAN_LIMIT_MAX = 1_000;
export const SCAN_LIMIT_DEFAULT = 100;
/** The most keys in one purge. They are sent as one batch of deletions. */
export const PURGE_KEYS_MAX = BATCH_OPERATIONS_MAX;
/** The longest lease of a lock: one day. The holder can renew it. */
export const LOCK_TTL_MS_MAX = 24 * 60 * 60 * 1_000;

export const batchSchema = named(
  "BatchRequest",
  z.strictObject({ operations: z.array(operationSchema).min(1).max(BATCH_OPERATIONS_MAX) }),
);

export const comparisonSchema = named("Comparison", z.strictObject({ key: keySchema, ...conditions }));

/** The route checks this limit, because its error names the first item beyond it. */
const listLimit = { maxItems: TRANSACTION_OPERATIONS_MAX };
const branch = z.array(transactionOperationSchema).meta(listLimit).optional();
export const transactionSchema = named(
  "TransactionRequest",
  z.strictObject({
    compare: z.array(comparisonSchema).meta(listLimit).optional(),
    // biome-ignore lint/suspicious/noThenProperty: a list, which no `await` takes for a promise
    then: branch,
    else: branch,
  }),
);

export const counterSchema = named("CounterRequest", z.strictObject(counterFields));

export const purgeSchema = named(
  "PurgeRequest",
  z
    .strictObject({
      keys: z.array(keySchema).min(1).max(PURGE_KEYS_MAX).optional(),
      tags: z.array(tag).min(1).max(PURGE_SCOPES_MAX).optional(),
      prefixes: z.array(z.string().min(1)).min(1).max(PURGE_SCOPES_MAX).optional(),
      all: flag.optional(),
      locksAndLimits: flag
        .optional()
        .describe("Also frees all locks and resets all rate limits of the namespace. Needs the scope admin."),
      soft: z.boolean().optional(),
    })
    // Empty tags are skipped, so a list with only empty tags names nothing to purge.
    .refine(
      ({ keys, tags, prefixes, all, locksAndLimits }) =>
        [keys, tags?.find(Boolean), prefixes, all, locksAndLimits].some(Boolean),
      {
        error: "expected keys, tags, prefixes, all or locksAndLimits",
      },
    )
    .refine(({ locksAndLimits, soft }) => !(locksAndLimits && soft), {
      error: "expected no soft beside locksAndLimits",
    })
    .refine(
      ({ tags = [], prefixes = [], all, locksAndLimits }) =>
        tags.length + prefixes.length + (all ? 1 : 0) + (locksAndLimits ? 1 : 0) <= PURGE_SCOPES_MAX,
      {
        error: `expected at most ${PURGE_SCOPES_MAX} tags and prefixes together`,
      },
    ),
);

export const lockSchema = named("LockRequest", z.strictObject({ ttlMs: count(1, LOCK_TTL_MS_MAX) }));
export const lockRenewalSchema = named(
  "LockRenewal",
  z.strictObject({ token: count(1, Number.MAX_SAFE_INTEGER), ttlMs: count(1, LOCK_TTL_MS_MAX) }),
);
export const limitSchema = named(
  "LimitRequest",
  z.strictObject({
    limit: count(1, LIMIT_MAX),
    windowMs: count(1, LIMIT_WINDOW_MS_MAX),
    cost: count(0, LIMIT_MAX).optional(),
    algorithm: z.enum(["fixed_window", "sliding_window"]).optional(),
  }),
);

// --- queries: every value is text ---

const prefix = z.string().refine((text) => text.isWellFormed(), "expected well-formed Unicode text");

export const metricsQuerySchema = z.strictObject({ replicas: z.enum(["all", "none"]).optional() });
export const countQuerySchema = z.strictObject({ prefix: prefix.optional() });
export const scanQuerySchema = z.strictObject({
  prefix: prefix.optional(),
  limit: queryNumber(1, SCAN_LIMIT_MAX).optional(),
  cursor: z.string().optional(),
  values: queryFlag.optional(),
});

// --- the cluster's shape ---

const shardNumber = z.int().min(0);
/** Accepts any text, because the topology change itself checks which regions exist. */
const region = z.string().max(32);
const replicas = z.int();
const slot = z
  .int()
  .min(0)
  .max(SLOT_COUNT - 1);
const weight = z.number();

export const topologyChangeSchema = named(
  "TopologyChange",
  z
    .discriminatedUnion("kind", [
      change("add_shard", { replicas, regions: z.array(region).max(16).optional(), weight: weight.optional() }),
      change("drain_shard", { shard: shardNumber }),
      change("remove_shard", { shard: shardNumber }),
      change("set_weight", { shard: shardNumber, weight }),
      change("rebalance", {}),
      change("move_slots", {
        to: shardNumber,
        slots: z.array(slot).max(SLOT_COUNT).optional(),
        key: z.string().optional().meta({ description: "In place of slots: its slot" }),
      }).refine(
        ({ slots, key }) => (slots === undefined) !== (key === undefined),
        "expected slots or key, one of them",
      ),
      change("cancel_moves", {
        moves: z
          .array(z.strictObject({ slot: z.int().min(0), epoch: z.int().min(0) }))
          .min(1)
          .max(SLOT_COUNT)
          .optional(),
      }),
      change("set_replicas", {
        shard: shardNumber.optional(),
        replicas,
        regions: z.array(region).max(16).optional(),
      }),
      change("replace_replica", { shard: shardNumber, replica: z.int().min(0), region }),
    ])
    .meta({ description: "`epoch`: of the topology for which it was decided" }),
);

function change<Kind extends string, Shape extends z.ZodRawShape>(kind: Kind, shape: Shape) {
  return z.strictObject({ kind: z.literal(kind), epoch: z.int().min(0), ...shape });
}

export const changeQuerySchema = z.strictObject({ dry_run: queryFlag.optional() });
export const epochQuerySchema = z.strictObject({
  epoch: queryNumber(0, Number.MAX_SAFE_INTEGER),
});

// --- replies ---

const time = z.int().meta({ description: "Milliseconds since the Unix epoch, on the shard's clock" });

export const problemSchema = named(
  "Problem",
  z.looseObject({ type: z.string(), title: z.string(), status: z.int(), detail: z.string() }).meta({
    description: "RFC 9457; `type` is /problems/<slug>",
  }),
);

const previous = z.strictObject({ version, value: readValueSchema, contentType: z.string() });

export const resultSchema = named(
  "Result",
  z.strictObject({
    status: z.int(),
    version: version.optional(),
    value: z
      .union([readValueSchema, z.string()])
      .meta({ description: "What get has read; of increment the number as decimal text" })
      .optional(),
    size: z.int().optional(),
    contentType: z.string().optional(),
    modifiedMs: time.optional(),
    expiresMs: time.optional(),
    tags: z.array(z.string()).optional(),
    metadata: z.string().optional(),
    sourceVersion: z.int().optional(),
    stale: z.enum(["revalidate", "accepted"]).optional(),
    created: z.boolean().optional(),
    existed: z.boolean().optional(),
    previous: previous.optional(),
    problem: z.string().optional(),
    detail: z.string().optional(),
  }),
);
export type ApiResult = z.infer<typeof resultSchema>;

export const batchReplySchema = named("BatchReply", z.strictObject({ results: z.array(resultSchema) }));
export const transactionReplySchema = named(
  "TransactionReply",
  z.strictObject({ succeeded: z.boolean(), results: z.array(resultSchema) }),
);
export const counterReplySchema = named(
  "CounterReply",
  z.strictObject({ value: z.string(), version, created: z.boolean(), expiresMs: time.optional() }),
);
export const scanReplySchema = named(
  "ScanReply",
  z.strictObject({
    items: z.array(
      z.strictObject({
        key: z.string(),
        version,
        size: z.int(),
        contentType: z.string(),
        modifiedMs: time,
        expiresMs: time.optional(),
        tags: z.array(z.string()).optional(),
        metadata: z.string().optional(),
        value: readValueSchema.optional(),
      }),
    ),
    cursor: z.string().optional(),
  }),
);
export type ApiScanItem = z.infer<typeof scanReplySchema>["items"][number];
export const countReplySchema = named("CountReply", z.strictObject({ count: z.int() }));
export const purgeReplySchema = named(
  "PurgeReply",
  z.strictObject({
    shards: z.array(z.strictObject({ shard: shardNumber, status: z.string(), detail: z.string().optional() })),
  }),
);
export const lockReplySchema = named("LockReply", z.strictObject({ token: version, expiresMs: time }));
export const limitReplySchema = named(
  "LimitReply",
  z.strictObject({ allowed: z.boolean(), remaining: z.int(), resetMs: time }),
);
export const whoAmISchema = named(
  "WhoAmI",
  z.object({
    id: z.string().meta({ description: "As the audit log has it" }),
    kind: z.enum(PRINCIPAL_KINDS),
    scopes: z.array(z.enum(SCOPES)),
    cluster: z.string(),
  }),
);

export const statusReplySchema = named(
  "StatusReply",
  z.looseObject({
    cluster: z.string(),
    epoch: z.int(),
    health: z.looseObject({ healthCheck: z.looseObject({ atMs: z.number() }).optional() }).nullable(),
    shards: z.array(z.looseObject({ shard: shardNumber })),
  }),
);

const slotMoves = z.array(
  z.strictObject({
    from: shardNumber,
    to: shardNumber,
    epoch: z.int(),
    slots: z.int().meta({ description: "How many" }),
  }),
);
export const topologyReplySchema = named(
  "TopologyReply",
  z.strictObject({
    topology: z.looseObject({
      cluster: z.string(),
      epoch: z.int(),
      shards: z.array(z.looseObject({ shard: shardNumber })),
    }),
    progress: z.strictObject({ pending: slotMoves, cancelled: slotMoves }),
  }),
);
export const changeReplySchema = named(
  "TopologyChangeReply",
  z.strictObject({
    dryRun: z.boolean(),
    epoch: z.int().meta({ description: "Of the topology with the change" }),
    plan: z.strictObject({
      movedSlots: z.int(),
      idealSlots: z.number().meta({ description: "With fewer the changed shards cannot come to their shares" }),
      moves: z.array(
        z.strictObject({
          from: shardNumber,
          to: shardNumber,
          reason: z.enum(["drained", "above_bound", "above_share", "below_share", "chosen"]),
          slots: z.array(z.int()),
        }),
      ),
      shards: z.array(
        z.strictObject({
          shard: shardNumber,
          weight,
          share: z.number().meta({ description: "Slots by weight" }),
          slotsBefore: z.int(),
          slotsAfter: z.int(),
        }),
      ),
    }),
    unreachable: z
      .array(z.string())
      .meta({ description: "Replicas that have not answered; they hear of it from the others" })
      .optional(),
  }),
);

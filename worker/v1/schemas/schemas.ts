// Schemas of the API's bodies, queries and replies. The same schema checks a request and describes it in /openapi.json,
// so no schema transforms its input. Unknown fields are refused: a misspelt condition must not become an unconditional
// write.

import * as z from "zod/mini";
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
  z.strictObject({ operations: z.array(operationSchema).check(z.minLength(1), z.maxLength(BATCH_OPERATIONS_MAX)) }),
);

export const comparisonSchema = named("Comparison", z.strictObject({ key: keySchema, ...conditions }));

/** The route checks this limit, because its error names the first item beyond it. */
const listLimit = { maxItems: TRANSACTION_OPERATIONS_MAX };
const branch = z.optional(z.array(transactionOperationSchema).check(z.meta(listLimit)));
export const transactionSchema = named(
  "TransactionRequest",
  z.strictObject({
    compare: z.optional(z.array(comparisonSchema).check(z.meta(listLimit))),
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
      keys: z.optional(z.array(keySchema).check(z.minLength(1), z.maxLength(PURGE_KEYS_MAX))),
      tags: z.optional(z.array(tag).check(z.minLength(1), z.maxLength(PURGE_SCOPES_MAX))),
      prefixes: z.optional(
        z.array(z.string().check(z.minLength(1))).check(z.minLength(1), z.maxLength(PURGE_SCOPES_MAX)),
      ),
      all: z.optional(flag),
      locksAndLimits: z
        .optional(flag)
        .check(z.describe("Also frees all locks and resets all rate limits of the namespace. Needs the scope admin.")),
      soft: z.optional(z.boolean()),
    })
    .check(
      z.refine(
        ({ keys, tags, prefixes, all, locksAndLimits }) =>
          [keys, tags?.find(Boolean), prefixes, all, locksAndLimits].some(Boolean),
        {
          error: "expected keys, tags, prefixes, all or locksAndLimits",
        },
      ),
      z.refine(({ locksAndLimits, soft }) => !(locksAndLimits && soft), {
        error: "expected no soft beside locksAndLimits",
      }),
      z.refine(
        ({ tags = [], prefixes = [], all, locksAndLimits }) =>
          tags.length + prefixes.length + (all ? 1 : 0) + (locksAndLimits ? 1 : 0) <= PURGE_SCOPES_MAX,
        {
          error: `expected at most ${PURGE_SCOPES_MAX} tags and prefixes together`,
        },
      ),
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
    cost: z.optional(count(0, LIMIT_MAX)),
    algorithm: z.optional(z.enum(["fixed_window", "sliding_window"])),
  }),
);

// --- queries: every value is text ---

const prefix = z.string().check(z.refine((text) => text.isWellFormed(), "expected well-formed Unicode text"));

export const metricsQuerySchema = z.strictObject({ replicas: z.optional(z.enum(["all", "none"])) });
export const countQuerySchema = z.strictObject({ prefix: z.optional(prefix) });
export const scanQuerySchema = z.strictObject({
  prefix: z.optional(prefix),
  limit: z.optional(queryNumber(1, SCAN_LIMIT_MAX)),
  cursor: z.optional(z.string()),
  values: z.optional(queryFlag),
});

// --- the cluster's shape ---

const shardNumber = z.int().check(z.minimum(0));
/** Accepts any text, because the topology change itself checks which regions exist. */
const region = z.string().check(z.maxLength(32));
const replicas = z.int();
const slot = z.int().check(z.minimum(0), z.maximum(SLOT_COUNT - 1));
const weight = z.number();

export const topologyChangeSchema = named(
  "TopologyChange",
  z
    .discriminatedUnion("kind", [
      change("add_shard", {
        replicas,
        regions: z.optional(z.array(region).check(z.maxLength(16))),
        weight: z.optional(weight),
      }),
      change("drain_shard", { shard: shardNumber }),
      change("remove_shard", { shard: shardNumber }),
      change("set_weight", { shard: shardNumber, weight }),
      change("rebalance", {}),
      change("move_slots", {
        to: shardNumber,
        slots: z.optional(z.array(slot).check(z.maxLength(SLOT_COUNT))),
        key: z.optional(z.string()).check(z.meta({ description: "In place of slots: its slot" })),
      }).check(
        z.refine(
          ({ slots, key }) => (slots === undefined) !== (key === undefined),
          "expected slots or key, one of them",
        ),
      ),
      change("cancel_moves", {
        moves: z.optional(
          z
            .array(z.strictObject({ slot: z.int().check(z.minimum(0)), epoch: z.int().check(z.minimum(0)) }))
            .check(z.minLength(1), z.maxLength(SLOT_COUNT)),
        ),
      }),
      change("set_replicas", {
        shard: z.optional(shardNumber),
        replicas,
        regions: z.optional(z.array(region).check(z.maxLength(16))),
      }),
      change("replace_replica", { shard: shardNumber, replica: z.int().check(z.minimum(0)), region }),
    ])
    .check(z.meta({ description: "`epoch`: of the topology for which it was decided" })),
);

function change<Kind extends string, Shape extends z.core.$ZodShape>(kind: Kind, shape: Shape) {
  return z.strictObject({ kind: z.literal(kind), epoch: z.int().check(z.minimum(0)), ...shape });
}

export const changeQuerySchema = z.strictObject({ dry_run: z.optional(queryFlag) });
export const epochQuerySchema = z.strictObject({
  epoch: queryNumber(0, Number.MAX_SAFE_INTEGER),
});

// --- replies ---

const time = z.int().check(z.meta({ description: "Milliseconds since the Unix epoch, on the shard's clock" }));

export const problemSchema = named(
  "Problem",
  z.looseObject({ type: z.string(), title: z.string(), status: z.int(), detail: z.string() }).check(
    z.meta({
      description: "RFC 9457; `type` is /problems/<slug>",
    }),
  ),
);

const previous = z.strictObject({ version, value: readValueSchema, contentType: z.string() });

export const resultSchema = named(
  "Result",
  z.strictObject({
    status: z.int(),
    version: z.optional(version),
    value: z.optional(
      z
        .union([readValueSchema, z.string()])
        .check(z.meta({ description: "What get has read; of increment the number as decimal text" })),
    ),
    size: z.optional(z.int()),
    contentType: z.optional(z.string()),
    modifiedMs: z.optional(time),
    expiresMs: z.optional(time),
    tags: z.optional(z.array(z.string())),
    metadata: z.optional(z.string()),
    sourceVersion: z.optional(z.int()),
    stale: z.optional(z.enum(["revalidate", "accepted"])),
    created: z.optional(z.boolean()),
    existed: z.optional(z.boolean()),
    previous: z.optional(previous),
    problem: z.optional(z.string()),
    detail: z.optional(z.string()),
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
  z.strictObject({ value: z.string(), version, created: z.boolean(), expiresMs: z.optional(time) }),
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
        expiresMs: z.optional(time),
        tags: z.optional(z.array(z.string())),
        metadata: z.optional(z.string()),
        value: z.optional(readValueSchema),
      }),
    ),
    cursor: z.optional(z.string()),
  }),
);
export type ApiScanItem = z.infer<typeof scanReplySchema>["items"][number];
export const countReplySchema = named("CountReply", z.strictObject({ count: z.int() }));
export const purgeReplySchema = named(
  "PurgeReply",
  z.strictObject({
    shards: z.array(z.strictObject({ shard: shardNumber, status: z.string(), detail: z.optional(z.string()) })),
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
    id: z.string().check(z.meta({ description: "As the audit log has it" })),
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
    health: z.nullable(z.looseObject({ healthCheck: z.optional(z.looseObject({ atMs: z.number() })) })),
    shards: z.array(z.looseObject({ shard: shardNumber })),
  }),
);

const slotMoves = z.array(
  z.strictObject({
    from: shardNumber,
    to: shardNumber,
    epoch: z.int(),
    slots: z.int().check(z.meta({ description: "How many" })),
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
    epoch: z.int().check(z.meta({ description: "Of the topology with the change" })),
    plan: z.strictObject({
      movedSlots: z.int(),
      idealSlots: z
        .number()
        .check(z.meta({ description: "With fewer the changed shards cannot come to their shares" })),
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
          share: z.number().check(z.meta({ description: "Slots by weight" })),
          slotsBefore: z.int(),
          slotsAfter: z.int(),
        }),
      ),
    }),
    unreachable: z.optional(
      z
        .array(z.string())
        .check(z.meta({ description: "Replicas that have not answered; they hear of it from the others" })),
    ),
  }),
);

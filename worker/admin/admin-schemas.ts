// Schemas of the administrative routes' bodies, queries and replies, as in schemas.ts. The console and the CLI take
// their types from here. They must ignore unknown fields in replies.

import * as z from "zod/mini";
import { STANDBY_REGIONS } from "../../routing/regions/standby.ts";
import { named, queryFlag, queryNumber } from "../v1/schemas/schema-parts.ts";
import { readValueSchema } from "../v1/schemas/values.ts";
import { EVENTS_INTERVAL_MS_MAX, EVENTS_INTERVAL_MS_MIN } from "./event-interval.ts";

export * from "./event-interval.ts";

const shardNumber = z.int().check(z.minimum(0));
const replicaNumber = z.int().check(z.minimum(0));
const time = z
  .int()
  .check(z.meta({ description: "Milliseconds since the Unix epoch, on the clock of the edge that was asked" }));
const known = <T extends z.ZodMiniType>(schema: T) => z.nullable(schema);

// --- the cluster ---

export const replicaViewSchema = named(
  "ReplicaView",
  z
    .object({
      name: z.string(),
      shard: shardNumber,
      replica: replicaNumber,
      generation: z.int(),
      region: z.string().check(z.meta({ description: "The region where it was placed" })),
      colo: known(z.string()).check(z.meta({ description: "Code of the data centre where it runs; null: unknown" })),
      isolate: known(z.string()).check(
        z.meta({ description: "Replicas with the same one die together; null: unknown" }),
      ),
      health: z.enum(["alive", "suspect", "dead"]).check(
        z.meta({
          description: "suspect: the replica did not answer. dead: it did not answer the last health check either.",
        }),
      ),
      error: known(z.string()).check(z.meta({ description: "It did not answer; the rest is null then" })),
      role: known(z.enum(["leader", "follower", "candidate", "learner"])),
      term: known(z.int()),
      firstIndex: known(z.int()),
      lastIndex: known(z.int()),
      commitIndex: known(z.int()),
      appliedIndex: known(z.int()),
      checkpointIndex: known(z.int()),
      lag: known(z.int()).check(
        z.meta({ description: "Entries that the leader has committed and this one has not applied" }),
      ),
      keys: known(z.int()),
      transactions: z
        .optional(z.object({ intents: z.int(), records: z.int() }))
        .check(z.meta({ description: "Of transactions over several shards that have not ended" })),
      logBytes: known(z.int()),
      bytes: known(z.int()).check(z.meta({ description: "Of all values, keys and what is kept with them" })),
      quiesced: known(z.boolean()).check(z.meta({ description: "Whether the replica runs no timers until a request" })),
      leaseRemainingMs: known(z.number()),
      counters: known(z.record(z.string(), z.number())).check(z.meta({ description: "Since the object woke" })),
    })
    .check(z.meta({ description: "What a replica says of itself, and what is known of it" })),
);
export type ReplicaView = z.infer<typeof replicaViewSchema>;

const standbySchema = z
  .object({
    name: z.string(),
    region: z.string(),
    behindMs: z
      .number()
      .check(z.meta({ description: "How long ago the oldest write was made that it may lack; 0: none" })),
    behindMsMax: z.number().check(z.meta({ description: "What that may be at most, by HALO_STANDBY_SECONDS" })),
  })
  .check(z.meta({ description: "The copy of the shard that survives the loss of its home; absent: there is none" }));

export const shardViewSchema = named(
  "ShardView",
  z.object({
    shard: shardNumber,
    weight: z.number(),
    slots: z.int(),
    state: z.enum(["active", "draining", "empty"]).check(
      z.meta({
        description: "draining: of weight 0, and still the owner of slots; empty: owns none",
      }),
    ),
    leader: known(z.string()).check(z.meta({ description: "A replica's name; null: none says that it leads" })),
    term: known(z.int()),
    keys: z.int(),
    bytes: z.int(),
    standby: z.optional(standbySchema),
    replicas: z.array(replicaViewSchema),
  }),
);
export type ShardView = z.infer<typeof shardViewSchema>;

const movePairSchema = z.object({
  from: shardNumber,
  to: shardNumber,
  epoch: z.int(),
  slots: z.int().check(z.meta({ description: "How many are left" })),
});
export type MovePair = z.infer<typeof movePairSchema>;

export const clusterViewSchema = named(
  "ClusterView",
  z.object({
    cluster: z.string(),
    version: z.string(),
    epoch: z.int(),
    atMs: time,
    defaults: z.object({ consistency: z.string(), balance: z.string() }),
    moves: z.object({
      pending: z.array(movePairSchema),
      cancelled: z.array(movePairSchema),
      waiting: z.optional(
        z
          .array(z.object({ slot: z.int(), from: shardNumber, to: shardNumber, reason: z.string() }))
          .check(
            z.meta({ description: "Some of the pending ones whose targets have no room; absent: none has said so" }),
          ),
      ),
    }),
    underReplicated: z.array(z.object({ shard: shardNumber, missing: z.readonly(z.array(z.string())) })).check(
      z.meta({
        description: "Shards with listed replicas that do not answer or do not vote",
      }),
    ),
    ownership: z.optional(
      z
        .object({
          unowned: z
            .array(z.int())
            .check(z.meta({ description: "Slots that the log of their listed shard does not own" })),
          conflicting: z.array(z.int()).check(z.meta({ description: "Slots that the log of another shard owns" })),
        })
        .check(
          z.meta({ description: "Where the shards' logs contradict the topology, apart from moves; absent: nowhere" }),
        ),
    ),
    background: z.object({
      paused: z.boolean(),
      untilMs: known(z.int()).check(z.meta({ description: "When it goes on by itself" })),
    }),
    hits: z
      .array(
        z.object({
          namespace: z.string().check(z.meta({ description: "Empty: the default one" })),
          reads: z.int(),
          hits: z.int().check(z.meta({ description: "Reads that found a value" })),
          copied: z.int().check(z.meta({ description: "Reads that edges answered from their copies of hot keys" })),
        }),
      )
      .check(
        z.meta({
          description: "Reads of the last five to ten minutes; the 64 most read namespaces, the most read first",
        }),
      ),
    shards: z.array(shardViewSchema),
  }),
);
export type ClusterView = z.infer<typeof clusterViewSchema>;

export const slotsViewSchema = named(
  "SlotsView",
  z.object({
    epoch: z.int(),
    owners: z.array(shardNumber).check(z.meta({ description: "Of each of the 1,024 slots" })),
    moving: z.array(z.object({ slot: z.int(), from: shardNumber, to: shardNumber })),
  }),
);
export type SlotsView = z.infer<typeof slotsViewSchema>;

// --- events ---

export const eventsQuerySchema = z.strictObject({
  interval_ms: z.optional(queryNumber(EVENTS_INTERVAL_MS_MIN, EVENTS_INTERVAL_MS_MAX)),
});

/** The data of a `change` event. */
export const clusterChangeSchema = named(
  "ClusterChange",
  z.object({
    atMs: time,
    kind: z.enum(["leader", "epoch", "health", "move", "replica"]),
    shard: z.optional(shardNumber),
    replica: z.optional(replicaNumber),
    text: z.string(),
  }),
);
export type ClusterChange = z.infer<typeof clusterChangeSchema>;

/** The data of an `end` event. */
export const eventsEndSchema = named("EventsEnd", z.object({ atMs: time, reason: z.string() }));
export type EventsEnd = z.infer<typeof eventsEndSchema>;

// --- shards and replicas ---

export const transferSchema = named(
  "TransferRequest",
  z.strictObject({ to: replicaNumber.check(z.meta({ description: "Number of the replica that is to lead" })) }),
);
export const transferReplySchema = named("TransferReply", z.object({ leader: z.string(), term: z.int() }));
export type TransferReply = z.infer<typeof transferReplySchema>;

/** The body of a request to replace a replica. The reply is a `TopologyChangeReply`. */
export const replaceSchema = named(
  "ReplaceRequest",
  z.strictObject({
    epoch: z.int().check(z.minimum(0), z.meta({ description: "Of the topology for which it was decided" })),
    region: z
      .optional(z.string().check(z.maxLength(32)))
      .check(z.meta({ description: "Absent: where the replica is now" })),
  }),
);

// --- keys ---

export const inspectQuerySchema = z.strictObject({ value: z.optional(queryFlag) });

export const keyViewSchema = named(
  "KeyView",
  z.object({
    key: z.string(),
    namespace: z.string(),
    slot: z.int(),
    shard: shardNumber,
    entry: known(
      z.object({
        version: z.int(),
        size: z.int(),
        contentType: z.string(),
        modifiedMs: z.int(),
        expiresMs: known(z.int()),
        staleMs: known(z.int()).check(z.meta({ description: "Since when, or from when on, it is stale" })),
        stale: z.boolean(),
        tags: z.array(z.string()),
        metadata: known(z.string()),
        sourceVersion: known(z.int()),
        value: z.optional(readValueSchema).check(z.meta({ description: "If it was asked for, and is not in parts" })),
      }),
    ).check(z.meta({ description: "As the leader has it; null: there is none" })),
    replicas: z.array(
      z.object({
        name: z.string(),
        role: known(z.enum(["leader", "follower", "candidate", "learner"])),
        appliedIndex: known(z.int()),
        version: known(z.int()).check(z.meta({ description: "null: it has no such key, or did not answer" })),
        error: known(z.string()),
      }),
    ),
  }),
);
export type KeyView = z.infer<typeof keyViewSchema>;

export const hotKeysReplySchema = named(
  "HotKeysReply",
  z.object({
    keys: z
      .array(
        z.object({
          key: z.string(),
          namespace: z.string(),
          kind: z.enum(["value", "lock", "limit", "audit", "quota"]),
          shard: shardNumber,
          replica: replicaNumber,
          perSecond: z.int(),
          readsPerSecond: z.int(),
          writesPerSecond: z.int(),
        }),
      )
      .check(
        z.meta({ description: "The hottest first; rates are estimates from a sample. A key is in it once a replica" }),
      ),
  }),
);
export type HotKeysReply = z.infer<typeof hotKeysReplySchema>;

// --- background work ---

/** The longest pause of background work. It is bounded so that a forgotten pause ends by itself. */
export const PAUSE_MS_MAX = 24 * 60 * 60_000;
export const PAUSE_MS_DEFAULT = 60 * 60_000;

export const backgroundSchema = named(
  "BackgroundRequest",
  z.strictObject({
    paused: z.boolean(),
    forMs: z
      .optional(z.int().check(z.minimum(1_000), z.maximum(PAUSE_MS_MAX)))
      .check(z.meta({ description: "How long it is paused at most; absent: an hour" })),
  }),
);
export const backgroundReplySchema = named(
  "BackgroundReply",
  z.object({
    paused: z.boolean(),
    untilMs: known(z.int()),
    unreachable: z
      .array(z.string())
      .check(z.meta({ description: "Replicas that did not answer, and go on as before" })),
  }),
);
export type BackgroundReply = z.infer<typeof backgroundReplySchema>;

// --- export and import: the lines of the file are in ../transfer/ ---

export const IMPORT_MODES = ["if-absent", "if-newer", "overwrite"] as const;
export type ImportMode = (typeof IMPORT_MODES)[number];

export const exportQuerySchema = z.strictObject({ namespace: z.optional(z.string()), cursor: z.optional(z.string()) });
export const importQuerySchema = z.strictObject({
  mode: z.optional(z.enum(IMPORT_MODES)),
  resume: z.optional(z.string()),
});

export const importReplySchema = named(
  "ImportReply",
  z.object({
    complete: z
      .boolean()
      .check(z.meta({ description: "false: the file says that there is more, in a segment of its own" })),
    start: known(z.string()).check(
      z.meta({ description: "The cursor at which the file begins; null: it has the start" }),
    ),
    entries: z.int().check(z.meta({ description: "In the file" })),
    stored: z.int(),
    skipped: z.int().check(z.meta({ description: "What is there was kept" })),
    expired: z.int(),
    resumed: z.int().check(z.meta({ description: "Passed over, up to where it was resumed" })),
  }),
);
export type ImportReply = z.infer<typeof importReplySchema>;

// --- slow log and cost ---

const SLOW_LOG_LIMIT_MAX = 1_000;
export const slowLogQuerySchema = z.strictObject({
  limit: z.optional(queryNumber(1, SLOW_LOG_LIMIT_MAX)),
});

export const slowLogSchema = named(
  "SlowLog",
  z.object({
    entries: z.array(
      z.object({
        atMs: time,
        ms: z.number(),
        operation: z.string(),
        namespace: known(z.string()),
        key: known(z.string()),
        shard: known(shardNumber),
        replica: z.string().check(z.meta({ description: "Who measured: the name of a replica, or edge" })),
        level: known(z.string()),
        status: z.string(),
        traceId: known(z.string()),
      }),
    ),
    unanswered: z.array(z.string()).check(z.meta({ description: "Replicas that have not answered" })),
  }),
);
export type SlowLogView = z.infer<typeof slowLogSchema>;

export const standbysQuerySchema = z.strictObject({ region: z.enum(STANDBY_REGIONS) });

export const standbysSchema = named(
  "Standbys",
  z.object({
    atMs: time,
    incarnation: z
      .int()
      .check(z.meta({ description: "The cluster's era; `npx halo-cache recover` begins the next one" })),
    epoch: z.int().check(z.meta({ description: "The newest topology that the copies or this edge know" })),
    slotsAtRisk: z.array(z.object({ slot: z.int(), owner: shardNumber })).check(
      z.meta({
        description: "Slots that moved shortly before the loss and may lack data, each with its owner after a recovery",
      }),
    ),
    copies: z.array(
      z.object({
        shard: shardNumber,
        index: z.int().check(z.meta({ description: "The last log position that is stored there; 0: nothing is" })),
        writtenMs: time.check(z.meta({ description: "When the last stored write was made; later writes are missing" })),
        keys: z.int(),
      }),
    ),
  }),
);
export type StandbysView = z.infer<typeof standbysSchema>;

const dollars = z.number().check(z.meta({ description: "US dollars at list prices" }));
export const costSchema = named(
  "Cost",
  z.object({
    today: dollars.check(z.meta({ description: "US dollars since midnight UTC, at the present rate" })),
    month: dollars.check(z.meta({ description: "US dollars for 30 days, at the present rate" })),
    causes: z
      .array(z.object({ what: z.string(), share: z.number(), advice: z.string() }))
      .check(z.meta({ description: "The three dearest parts of the cost, and what would make them cheaper" })),
    sinceMs: known(time).check(z.meta({ description: "Since when the replica that was loaded first has counted" })),
    perDay: z.object({
      worker_requests: dollars,
      worker_cpu: dollars,
      object_requests: dollars,
      object_duration: dollars,
      rows_read: dollars,
      rows_written: dollars,
      storage: dollars,
      total: dollars,
    }),
    perMillion: known(dollars).check(z.meta({ description: "Of requests of clients, at the present mix" })),
    requestsPerDay: z.number(),
    lines: z.array(z.object({ what: z.string(), units: z.number(), unit: z.string(), usd: dollars })),
    prices: z.object({ asOf: z.string(), plan: z.string(), sources: z.array(z.string()) }),
    unanswered: z
      .array(z.string())
      .check(z.meta({ description: "Replicas that have not answered, and are not in it" })),
  }),
);
export type CostView = z.infer<typeof costSchema>;

// --- regions ---

export const regionsSchema = named(
  "RegionsView",
  z.object({
    atMs: time,
    home: z.string().check(z.meta({ description: "The region of most voters" })),
    readReplicas: z
      .array(
        z.object({
          region: z.string(),
          shards: z.int(),
          readMs: time.check(z.meta({ description: "The last read there; after a pause, up to an hour too early" })),
          lag: known(z.int()).check(z.meta({ description: "Maximum lag in entries; null if all are quiescent" })),
          usdPerDay: known(dollars).check(
            z.meta({
              description: "Beyond the reads themselves; null: awake for less than ten minutes",
            }),
          ),
        }),
      )
      .check(z.meta({ description: "The most recently read first" })),
    unanswered: z
      .array(z.string())
      .check(z.meta({ description: "Replicas that have not answered, and are not in it" })),
  }),
);
export type RegionsView = z.infer<typeof regionsSchema>;

// --- verify ---

export const verifyRequestSchema = z.strictObject({
  shard: z.optional(shardNumber).check(z.meta({ description: "Absent: all of them" })),
});

export const verifyViewSchema = named(
  "VerifyView",
  z.object({
    epoch: z.int(),
    shards: z.array(
      z.object({
        shard: shardNumber,
        index: known(z.int()).check(
          z.meta({ description: "Of the log, at which they were compared; null: no two could be" }),
        ),
        replicas: z.array(
          z.object({
            name: z.string(),
            agrees: known(z.boolean()).check(
              z.meta({ description: "With most of them; null: it says nothing of that index" }),
            ),
            ranges: known(z.array(z.int())).check(
              z.meta({
                description: "Ranges of slots (slot modulo 64) in which it differs; null as above",
              }),
            ),
            error: known(z.string()).check(z.meta({ description: "It did not answer" })),
          }),
        ),
      }),
    ),
  }),
);
export type VerifyView = z.infer<typeof verifyViewSchema>;

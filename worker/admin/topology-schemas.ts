// Schemas of the topology routes. The console and the CLI use them too.

import * as z from "zod/mini";
import { named, queryFlag, shardNumber } from "../v1/schemas/schema-parts.ts";

/** Accepts any text, because the topology change itself checks which regions exist. */
const region = z.string().check(z.maxLength(32));

export const topologyChangeSchema = named("TopologyChange", () =>
  z
    .discriminatedUnion("kind", [
      change("resize", {
        shards: z.int().check(z.describe("The number of shards, within HALO_SHARDS.")),
      }),
      change("replace_replica", {
        shard: shardNumber,
        replica: z.int().check(z.minimum(0)),
        region,
      }),
    ])
    .check(z.describe("A change to the topology. It is refused unless `epoch` is the current epoch.")),
);

function change<Kind extends string, Shape extends z.core.$ZodShape>(kind: Kind, shape: Shape) {
  return z.strictObject({ kind: z.literal(kind), epoch: z.int().check(z.minimum(0)), ...shape });
}

export const changeQuerySchema = z.strictObject({ dry_run: z.optional(queryFlag) });

const slotMoves = z.lazy(() =>
  z.array(
    z.strictObject({
      from: shardNumber,
      to: shardNumber,
      epoch: z.int(),
      slots: z.int().check(z.describe("The number of slots.")),
    }),
  ),
);
export const topologyReplySchema = named("TopologyReply", () =>
  z.strictObject({
    topology: z.looseObject({
      cluster: z.string(),
      epoch: z.int(),
      shards: z.array(z.looseObject({ shard: shardNumber })),
    }),
    progress: z.strictObject({ pending: slotMoves, cancelled: slotMoves }),
  }),
);
export const changeReplySchema = named("TopologyChangeReply", () =>
  z.strictObject({
    dryRun: z.boolean(),
    epoch: z.int().check(z.describe("The epoch of the topology after the change.")),
    plan: z.strictObject({
      movedSlots: z.int(),
      shards: z
        .array(z.strictObject({ shard: shardNumber, slotsBefore: z.int(), slotsAfter: z.int() }))
        .check(z.describe("Every shard, if slots move. A shard that is left without slots is removed.")),
    }),
    unreachable: z.optional(
      z
        .array(z.string())
        .check(z.describe("The replicas that did not respond. They learn of the change from their peers.")),
    ),
  }),
);

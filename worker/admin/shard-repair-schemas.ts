// The body and the reply of POST /admin/v1/shards/{shard}/repair.

import * as z from "zod/mini";
import { ACCEPTED_LOSSES } from "../../durable/wire/shard-repair.ts";
import { named } from "../v1/schemas/schema-parts.ts";

export const shardRepairSchema = named("ShardRepairRequest", () =>
  z.strictObject({
    accept: z
      .enum(ACCEPTED_LOSSES)
      .check(
        z.describe(
          "What may be lost. `unreadable`: keys in damaged blocks, and writes from a damaged log entry on. `everything`: also all keys, if no checkpoint is usable.",
        ),
      ),
  }),
);

export const shardRepairReplySchema = named("ShardRepairReply", () =>
  z.object({
    source: z
      .enum(["standby", "replica", "none"])
      .check(z.describe("The checkpoint from which the shard was rebuilt.")),
    keys: z.int().check(z.describe("The number of keys that the shard has now.")),
    lostSlots: z.array(z.int()).check(z.describe("The slots that may have lost keys.")),
    lostEntries: z.int().check(z.describe("The number of entries at the end of the log whose writes were undone.")),
  }),
);

// Divides a batch among the shards that own its keys. If a slot moves in the meantime, its operations go to the new
// owner.

import type { ConsistencyLevel } from "../../../common/keys/consistency-level.ts";
import { returnsValues } from "../../../durable/wire/commands.ts";
import type { BatchItem, ServedBy } from "../../../durable/wire/protocol.ts";
import {
  type BatchAnswer,
  type BatchOperation,
  type BatchSource,
  type FinalRefusal,
  REPLY_VALUE_BYTES_MAX,
  type ShardCallOptions,
  VIEWS_MAX,
} from "../operations.ts";
import { TOPOLOGY_UNSTABLE, weakest } from "../shard-answers.ts";
import type { TopologyHolder } from "../topology-holder.ts";
import type { ShardBatchResult, ShardRequests } from "./shard-requests.ts";

/** An operation and its position in the batch. */
interface IndexedOperation {
  readonly operation: BatchOperation;
  readonly at: number;
}

export async function batchByShard(
  requests: Pick<ShardRequests, "batch">,
  topology: TopologyHolder,
  operations: readonly BatchOperation[],
  options: ShardCallOptions,
): Promise<BatchAnswer> {
  const items = new Array<BatchItem | FinalRefusal>(operations.length).fill(TOPOLOGY_UNSTABLE);
  const sources = new Array<BatchSource | undefined>(operations.length).fill(undefined);
  const from: ServedBy[] = [];
  const levels: ConsistencyLevel[] = [];
  const { replyBytesMax = REPLY_VALUE_BYTES_MAX } = options;
  const bytesPerValue = replyBytesMax / Math.max(1, operations.filter(returnsValues).length);
  let clockMs = 0;
  let open: readonly IndexedOperation[] = operations.map((operation, at) => ({ operation, at }));
  for (let round = 1; round <= VIEWS_MAX && open.length > 0; round++) {
    const answers = await askOwners(requests, topology, open, options, bytesPerValue);
    const moved: IndexedOperation[] = [];
    for (const { group, reply, isOutdated } of answers) {
      if (reply.status === "ok") {
        from.push(reply.from);
        levels.push(reply.level);
        clockMs = Math.max(clockMs, reply.clockMs);
      }
      const source = sourceOf(reply);
      for (const [position, indexed] of group.entries()) {
        const item = itemAt(reply, position, indexed.operation);
        const hasMoved = (reply.status === "unavailable" && isOutdated) || learnMove(topology, item);
        sources[indexed.at] = source;
        if (hasMoved && round < VIEWS_MAX) moved.push(indexed);
        else items[indexed.at] = item;
      }
    }
    open = moved;
  }
  return { items, from, level: weakest(levels), clockMs, ...(options.nearCacheOf && { sources }) };
}

/**
 * Sends each shard the operations on its keys, and its part of the reply's bytes. `isOutdated`: the edge has learned of
 * newer slot owners in the meantime.
 */
async function askOwners(
  requests: Pick<ShardRequests, "batch">,
  topology: TopologyHolder,
  open: readonly IndexedOperation[],
  options: ShardCallOptions,
  bytesPerValue: number,
): Promise<readonly { group: readonly IndexedOperation[]; reply: ShardBatchResult; isOutdated: boolean }[]> {
  const { view } = topology;
  const groups = Map.groupBy(open, ({ operation }) => view.ownerOf(operation.slot).shard);
  const replies = await Promise.all(
    [...groups].map(async ([shard, group]) => {
      const operations = group.map(({ operation }) => operation);
      const replyBytesMax = Math.floor(operations.filter(returnsValues).length * bytesPerValue);
      return { group, reply: await requests.batch(shard, view, operations, options, replyBytesMax) };
    }),
  );
  const isOutdated = topology.view !== view;
  return replies.map((answered) => ({ ...answered, isOutdated }));
}

/**
 * Notes the new owner if the shard no longer owns the operation's slot. Returns whether to send the operation to the
 * new owner. Race: a shard may give a slot away while it carries out the rest of the batch. The item then says so, and
 * the operation has certainly not been applied.
 */
function learnMove(topology: TopologyHolder, item: BatchItem | FinalRefusal): boolean {
  const moved = "kind" in item && item.kind === "not_done" ? item.moved : undefined;
  if (moved !== undefined && moved !== "elsewhere") topology.maybeMove([moved]);
  return moved !== undefined;
}

/** Leaves out the items, so that a cached source keeps no other values in memory. */
function sourceOf(reply: ShardBatchResult): BatchSource | undefined {
  if (reply.status !== "ok") return undefined;
  const { items: _, ...source } = reply;
  return source;
}

function itemAt(reply: ShardBatchResult, position: number, operation: BatchOperation): BatchItem | FinalRefusal {
  if (reply.status === "ok") return reply.items[position] ?? TOPOLOGY_UNSTABLE;
  if (reply.status !== "unknown") return reply;
  // A get changes nothing, so a missing reply does not make its outcome unknown.
  if (operation.kind === "get") return { status: "unavailable", reason: reply.reason, term: reply.term };
  return { kind: "unknown", reason: reply.reason };
}

// Checks the sizes of log entries, of messages to followers and of replies. An entry that is too large fits into no row of the log, and the
// replica that has to store it fails at each start.

import { entryBytes, type LogEntry } from "../../../durable/raft/log/entry.ts";
import type { QueueLimits } from "../../../durable/shard/host/queue-limits.ts";
import { decodeBatch } from "../../../durable/store/batch-codec.ts";
import type { Mutation } from "../../../durable/store/command.ts";
import type { PeerMessage } from "../../../durable/wire/peer-message.ts";
import type { BatchReply, ScanReply } from "../../../durable/wire/protocol.ts";
import type { Report } from "./report.ts";

/** Bytes of a batch without mutations: its version, its stamp and two lengths. */
const FRAME_BYTES_MAX = 16;

/** Whether the mutation was in the write queue. The collector proposes its own entries, with limits of their own. */
function isQueued({ kind }: Mutation): boolean {
  return kind !== "reclaim" && kind !== "forget_purges" && kind !== "forget_outcomes" && kind !== "record_pass";
}

/** Whether the mutation is the empty part with which the collector marks an orphan (orphans.ts). */
function isMarker(mutation: Mutation): boolean {
  return mutation.kind === "stage" && mutation.value.byteLength === 0;
}

/** An entry of one mutation may exceed `limits`; several must keep them together. */
export function checkEntrySize(entry: LogEntry, limits: QueueLimits, report: Report): void {
  if (entry.kind !== "batch") return;
  const { mutations } = decodeBatch(entry.data);
  if (mutations.length <= 1 || !mutations.every(isQueued) || mutations.every(isMarker)) return;
  const { batchBytesMax, batchMutationsMax } = limits;
  const bytes = entry.data.byteLength - FRAME_BYTES_MAX;
  if (mutations.length > batchMutationsMax)
    report(`entry ${entry.index} has ${mutations.length} mutations, expected at most ${batchMutationsMax}`);
  if (bytes > batchBytesMax) report(`entry ${entry.index} has ${bytes} bytes, expected at most ${batchBytesMax}`);
}

export function checkMessageSize(message: PeerMessage, appendBytesMax: number, report: Report): void {
  if (message.kind !== "append" || message.entries.length <= 1) return;
  const bytes = message.entries.reduce((sum, entry) => sum + entryBytes(entry), 0);
  if (bytes > appendBytesMax) report(`an append has ${bytes} bytes of entries, expected at most ${appendBytesMax}`);
}

/** Counts the values that the batch has read. Values that its writes return are counted before the batch is accepted. */
export function checkReplySize(reply: BatchReply, bytesMax: number, report: Report): void {
  if (reply.status !== "ok") return;
  const bytes = reply.items.reduce(
    (sum, item) => sum + (item.kind === "entry" ? (item.entry?.value?.byteLength ?? 0) : 0),
    0,
  );
  if (bytes > bytesMax) report(`a batch was answered with ${bytes} bytes of values, expected at most ${bytesMax}`);
}

/** A page of one value may exceed `bytesMax`: otherwise the scan would never get past that value. */
export function checkPageSize(reply: ScanReply, bytesMax: number, report: Report): void {
  if (reply.status !== "ok") return;
  const bytes = reply.items.reduce((sum, { value }) => sum + (value?.byteLength ?? 0), 0);
  if (bytes > bytesMax) report(`a page of a scan has ${bytes} bytes of values, expected at most ${bytesMax}`);
}

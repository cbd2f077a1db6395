// Pure. Keeps the batch of a log entry from its arrival until it is applied. A follower decodes each entry before it
// acknowledges it (peer-compatibility.ts), and would otherwise decode it again.

import type { LogEntry } from "../../raft/log/entry.ts";
import { decodeBatch } from "../../store/batch-codec.ts";
import type { Batch } from "../../store/command.ts";

/**
 * Maximum size of a batch that stays decoded until it is applied. A larger batch is decoded twice, because no budget
 * counts the memory of decoded batches.
 */
const KEPT_BATCH_BYTES_MAX = 16 * 1024;

/** Batches that were decoded on arrival and are not applied yet. */
const decoded = new WeakMap<LogEntry, Batch>();

/** Decodes an entry of the kind `batch`, and keeps the result for `takeBatch`. Throws if the entry is unreadable. */
export function decodeOnArrival(entry: LogEntry): void {
  const batch = decodeBatch(entry.data);
  if (entry.data.byteLength <= KEPT_BATCH_BYTES_MAX) decoded.set(entry, batch);
}

/** Decodes an entry of the kind `batch`, in order to apply it. */
export function takeBatch(entry: LogEntry): Batch {
  const batch = decoded.get(entry) ?? decodeBatch(entry.data);
  decoded.delete(entry);
  return batch;
}

// Pure. Stores one part of a large value.

import { partKey } from "../../../common/keys/keyspace.ts";
import { PART_BYTES_MAX, PARTS_MAX } from "../../../common/keys/limits.ts";
import type { Entry } from "../model/entry.ts";
import { uploadId } from "../model/header.ts";
import { accountedBytes } from "../model/sizes.ts";
import { bytes, count, flag } from "../schema/fields.ts";
import type { Workspace } from "../state/workspace.ts";
import { type Command, type KeyedMutation, NEVER, NONE, type Result } from "./command.ts";
import { capacityRefusal } from "./target.ts";

const fields = {
  upload: uploadId,
  part: count(0, PARTS_MAX - 1),
  value: bytes(PART_BYTES_MAX),
  /** Equals the flag of the put. It only says how the part's bytes count: a part is evicted with its value. */
  isEvictable: flag,
};

/** Stores the part in its own row. A later put of `key` that names the upload makes the value visible. */
export type StageMutation = KeyedMutation<"stage", typeof fields>;

export const stage: Command<StageMutation, "staged"> = {
  kind: "stage",
  fields,
  outcome: "staged",
  keys: ["value"],
  checksConditions: false,
  growthsOf({ slot, key, upload, value, part, isEvictable }) {
    // Reports the smallest possible size of the whole value, in which all earlier parts have PART_BYTES_MAX. So a value
    // that is too large is refused now, and not only at the put, which may come much later.
    const valueBytes = part * PART_BYTES_MAX + value.byteLength;
    const rowKey = partKey(key, upload, part);
    const rowBytes = accountedBytes({ key: rowKey, value, contentType: "" } as Entry);
    return [{ slot, key, rowKey, rowBytes, valueBytes, isEvictable }];
  },
  wakes: NONE,
  reads: NONE,
  returnsValues: NEVER,
  // Retries are safe, because a part never changes once it is stored.
  isIdempotent: () => true,
  apply,
};

function apply(work: Workspace, { slot, key, upload, part, value, isEvictable }: StageMutation): Result<"staged"> {
  const stored = partKey(key, upload, part);
  const nowMs = work.clockMs;
  // The part was sent and stored before.
  if (work.sizeOf(slot, stored) !== undefined) return { kind: "staged" };
  const noCapacity = capacityRefusal(work, key, undefined);
  if (noCapacity !== undefined) return noCapacity;
  const entry: Entry = {
    slot,
    key: stored,
    version: work.nextVersion(),
    value,
    contentType: "",
    createdMs: nowMs,
    modifiedMs: nowMs,
    ...(isEvictable === true && { extras: { isEvictable } }),
  };
  // An obsolete row of this part may remain from an earlier time in which this shard owned the slot.
  work.put(entry, work.peek(slot, stored));
  return { kind: "staged" };
}

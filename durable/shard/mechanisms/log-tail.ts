// The entries that a replica has stored but not applied. After hibernation, they include the last write, because the
// replica has forgotten that it is committed. Platform-free.

import type { RaftNode } from "../../raft/raft-node.ts";

/** Limits of the entries that one call applies to a fork of the store. Any single write fits. */
export const TAIL_ENTRIES_MAX = 8;
const TAIL_BYTES_MAX = 2 * 1024 * 1024;

/** Returns the entries that are not applied yet, or undefined if they are too many or too large. */
export function logTail(core: RaftNode, entriesMax = TAIL_ENTRIES_MAX): ReturnType<RaftNode["entries"]> {
  const { appliedIndex, lastIndex } = core.status;
  const length = lastIndex - appliedIndex;
  const tail = length > entriesMax ? undefined : core.entries(appliedIndex + 1, lastIndex, TAIL_BYTES_MAX);
  return tail?.length === length ? tail : undefined;
}

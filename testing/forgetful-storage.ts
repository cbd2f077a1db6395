// No-op storage for a replica that never restarts and takes no checkpoints. Its store and its log tail are in memory,
// so it never reads what it writes.

import type { ReplicaStorage } from "../durable/persistence/port/replica-storage.ts";
import type { HardState } from "../durable/raft/log/log-reader.ts";
import type { CheckpointLimits } from "../durable/shard/host/checkpoint-limits.ts";
import { EMPTY_STORE_STATE } from "../durable/store/store.ts";

const NEVER = Number.POSITIVE_INFINITY;

export const NO_CHECKPOINTS: CheckpointLimits = {
  dirtyKeys: NEVER,
  dirtyBytes: NEVER,
  logBytes: NEVER,
  sliceRows: NEVER,
  sliceBytes: NEVER,
  entriesKept: NEVER,
};

function unused(): never {
  throw new Error("halo: the replica of a test Halo reads no log and takes no checkpoint");
}

/** Creates the storage. `member`: the only member of the replica's group. */
export function forgetfulStorage(member: string): ReplicaStorage {
  let hardState: HardState = { term: 0, quiesced: true };
  let lastIndex = 0;
  return {
    get hardState() {
      return hardState;
    },
    get lastIndex() {
      return lastIndex;
    },
    snapshot: { index: 0, term: 0, membership: { voters: [member], learners: [] } },
    commitIndex: 0,
    checkpointIndex: 0,
    checkpointState: EMPTY_STORE_STATE,
    rowsWritten: 0,
    logBytes: 0,
    logBytesAfter: () => 0,
    recovered: undefined,
    saveHardState(state) {
      hardState = state;
    },
    appendLog(entries) {
      lastIndex = entries.at(-1)?.index ?? lastIndex;
    },
    assertNotFenced() {},
    term: () => undefined,
    entries: unused,
    configEntries: () => [],
    entry: () => undefined,
    peek: () => undefined,
    idempotency: () => undefined,
    records: () => [],
    heads: () => [],
    headsAfter: () => [],
    index: () => [],
    shardMetadata: () => [],
    markDamaged: unused,
    stageRows: unused,
    saveCheckpoint: unused,
    compact: unused,
    compactLog: unused,
    compactedIndex: 0,
    compactionRows: 0,
    beginCompaction: unused,
    exportChunk: unused,
    pinCheckpoint: unused,
    beginImport: unused,
    importChunk: unused,
    finishImport: unused,
  };
}

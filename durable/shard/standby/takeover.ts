// How a shard begins in a new incarnation (routing/topology/incarnation.ts): its first replica takes over the standby,
// which holds the lost home's data in another region. That replica is then the only voter, and adds the others as its
// log says. If they voted from the start, two empty ones could elect a leader without the data. Platform-free.

import { continuedIn, incarnationNumberOf } from "../../../routing/topology/incarnation.ts";
import { ownershipEpochOf } from "../../../routing/topology/recovery.ts";
import { slotsOfShard, type Topology } from "../../../routing/topology/topology.ts";
import { compareRecords } from "../../persistence/lsm/checkpoint-codec.ts";
import type { ReplicaStorage, SnapshotCursor } from "../../persistence/port/replica-storage.ts";
import { decodeBatch } from "../../store/batch-codec.ts";
import {
  decodeSnapshotChunk,
  encodeSnapshotChunk,
  SNAPSHOT_CHUNK_BYTES_TARGET,
  type SnapshotChunk,
} from "../../store/codec/snapshot-codec.ts";
import type { MetadataRecord } from "../../store/model/entry.ts";
import { metadataRecordBytes } from "../../store/model/sizes.ts";
import { withAdoptedSlots } from "../../store/recovered-slots.ts";
import { withUnknownDeadRows } from "../../store/state/dead-rows.ts";
import { EMPTY_STORE_STATE, Store, type StoreOptions } from "../../store/store.ts";
import type { StandbyPart } from "../../wire/peer-message.ts";

/**
 * Applies the log of a standby to its checkpoint, which then has its whole state. That log is short, and all its
 * entries are committed. No replica may run on the storage.
 */
export function completeStandby<Storage extends ReplicaStorage>(standby: Storage, options?: StoreOptions): Storage {
  const { checkpointIndex, commitIndex } = standby;
  if (commitIndex <= checkpointIndex) return standby;
  const store = new Store(standby, standby.checkpointState, options);
  for (const { kind, data } of standby.entries(checkpointIndex + 1, commitIndex, Number.POSITIVE_INFINITY)) {
    if (kind === "batch") store.apply(decodeBatch(data));
  }
  standby.stageRows(store.checkpointDelta());
  standby.saveCheckpoint(store.state, commitIndex);
  return standby;
}

/** Reads a part of a completed standby. `after` is the cursor `next` of the previous part. */
export function standbyPart(standby: ReplicaStorage, after: SnapshotCursor | undefined): StandbyPart {
  const index = standby.checkpointIndex;
  return { index, term: standby.term(index) ?? standby.snapshot.term, ...standby.exportChunk(after) };
}

/** Returns the only part of an empty standby. It is used in place of the standby of an abandoned shard. */
export function emptyStandbyPart(): StandbyPart {
  const chunk = { state: EMPTY_STORE_STATE, entries: [], idempotency: [], index: [], shardMetadata: [] };
  return { index: 0, term: 0, bytes: encodeSnapshotChunk(chunk), next: undefined };
}

/** The replica that takes over a standby. */
export interface Successor {
  /** The replica's member id in its group. */
  readonly member: string;
  readonly shard: number;
  /** A topology of the new incarnation from its Directory. No slot of this shard can move before the shard has started. */
  readonly topology: Topology;
}

/** Fills the successor's empty storage from the standby. If this is interrupted, it begins again. */
export async function takeOver(
  storage: ReplicaStorage,
  { member, shard, topology }: Successor,
  readPart: (after: SnapshotCursor | undefined) => Promise<StandbyPart>,
): Promise<void> {
  const incarnation = incarnationNumberOf(topology.epoch);
  let part = await readPart(undefined);
  storage.beginImport();
  // A snapshot begins with its shard metadata. It is collected, because it is rewritten as a whole.
  let shardMetadata: MetadataRecord[] | undefined = [];
  for (;;) {
    const chunk = decodeSnapshotChunk(part.bytes);
    const state = inNewIncarnation(withUnknownDeadRows(chunk.state), incarnation);
    shardMetadata?.push(...chunk.shardMetadata);
    const hasRows = chunk.entries.length + chunk.idempotency.length + chunk.index.length > 0;
    if (shardMetadata !== undefined && (hasRows || part.next === undefined)) {
      const epoch = Math.min(topology.epoch, ownershipEpochOf(incarnation));
      const adoption = { slots: slotsOfShard(topology, shard), epoch, revision: state.revision };
      importMetadata(storage, state, withAdoptedSlots(shardMetadata, adoption));
      shardMetadata = undefined;
    }
    if (hasRows) storage.importChunk(encodeSnapshotChunk({ ...chunk, state, shardMetadata: [] }));
    if (part.next === undefined) break;
    part = await readPart(part.next);
  }
  const term = continuedIn(incarnation, part.term);
  storage.saveHardState({ term, quiesced: true });
  storage.finishImport({
    index: continuedIn(incarnation, part.index),
    term,
    membership: { voters: [member], learners: [] },
  });
}

/**
 * Advances the revision, so that versions and lock tokens continue far above any that the lost home can have issued.
 * That home's last purges may be missing, so they count as forgotten. Values that were loaded with its fill tokens are
 * then refused.
 */
function inNewIncarnation(state: SnapshotChunk["state"], incarnation: number): SnapshotChunk["state"] {
  const revision = continuedIn(incarnation, state.revision);
  return { ...state, revision, forgottenPurge: revision };
}

/** Imports the shard metadata in the order of the tree, in chunks of the usual size. A larger record has a chunk of its own. */
function importMetadata(storage: ReplicaStorage, state: SnapshotChunk["state"], all: readonly MetadataRecord[]): void {
  let shardMetadata: MetadataRecord[] = [];
  let bytes = 0;
  const flush = () =>
    storage.importChunk(encodeSnapshotChunk({ state, entries: [], idempotency: [], index: [], shardMetadata }));
  for (const record of all.toSorted(compareRecords)) {
    if (bytes > 0 && bytes + metadataRecordBytes(record) > SNAPSHOT_CHUNK_BYTES_TARGET) {
      flush();
      [shardMetadata, bytes] = [[], 0];
    }
    shardMetadata.push(record);
    bytes += metadataRecordBytes(record);
  }
  flush();
}

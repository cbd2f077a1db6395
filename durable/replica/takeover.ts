// How a shard begins in a new era (routing/era.ts): its first replica takes over the copy that another region has of the
// lost home. That replica is then the only voter, and adds the others as its log says. If they voted from the start, two
// empty ones could elect a leader without the data. Platform-free.

import { continuedIn, eraNumberOf } from "../../routing/era.ts";
import { decodeBatch } from "../store/codec.ts";
import { decodeSnapshotChunk, encodeSnapshotChunk } from "../store/snapshot-codec.ts";
import { Store, type StoreOptions } from "../store/store.ts";
import { placedIn } from "./ownership.ts";
import type { ReplicaStorage, SnapshotCursor } from "./ports.ts";

/** A part of a copy. All parts have the same `index` and `term`, because the copy no longer changes. */
export interface CopyPart {
  /** Log index up to which the copy has the shard's state, and the term of that entry. */
  readonly index: number;
  readonly term: number;
  readonly bytes: Uint8Array;
  /** Where the next part begins. Undefined: this is the last part. */
  readonly next: SnapshotCursor | undefined;
}

/**
 * Applies the log of a standby to its checkpoint, which is then the whole copy. That log is short, and all its entries
 * are committed. No replica may run on the storage.
 */
export function completeCopy<Copy extends ReplicaStorage>(copy: Copy, options?: StoreOptions): Copy {
  const { checkpointIndex, commitIndex } = copy;
  if (commitIndex <= checkpointIndex) return copy;
  const store = new Store(copy, copy.checkpointState, options);
  for (const { kind, data } of copy.entries(checkpointIndex + 1, commitIndex, Number.POSITIVE_INFINITY)) {
    if (kind === "batch") store.apply(decodeBatch(data));
  }
  copy.stageRows(store.checkpointDelta());
  copy.saveCheckpoint(store.state, commitIndex);
  return copy;
}

/** Reads a part of a complete copy. `after`: `next` of the part before. */
export function copyPart(copy: ReplicaStorage, after: SnapshotCursor | undefined): CopyPart {
  const index = copy.checkpointIndex;
  return { index, term: copy.term(index) ?? copy.snapshot.term, ...copy.exportChunk(after) };
}

/**
 * Fills an empty storage with the copy. `member`: id of the replica that the storage belongs to. If this is interrupted,
 * it begins again.
 */
export async function takeOver(
  storage: ReplicaStorage,
  member: string,
  readPart: (after: SnapshotCursor | undefined) => Promise<CopyPart>,
): Promise<void> {
  const era = eraNumberOf(placedIn(member));
  let part = await readPart(undefined);
  storage.beginImport();
  for (;;) {
    storage.importChunk(inNewEra(part.bytes, era));
    if (part.next === undefined) break;
    part = await readPart(part.next);
  }
  const term = continuedIn(era, part.term);
  storage.saveHardState({ term, quiesced: true });
  storage.finishImport({ index: continuedIn(era, part.index), term, membership: { voters: [member], learners: [] } });
}

/**
 * Versions and lock tokens continue far above all that the lost home can have given. Its last purges may be missing, so
 * they count as forgotten: values that were loaded under its fill tokens are refused.
 */
function inNewEra(bytes: Uint8Array, era: number): Uint8Array {
  const chunk = decodeSnapshotChunk(bytes);
  const revision = continuedIn(era, chunk.state.revision);
  return encodeSnapshotChunk({ ...chunk, state: { ...chunk.state, revision, forgottenPurge: revision } });
}

// Writes one checkpoint from memory to the storage, in turns that are short enough for reads, writes and calls in
// between. Platform-free.
//
//   rows ──▶ staged, a slice a turn ──▶ saveCheckpoint: all of them count at once
//
// If a replica ends before `saveCheckpoint`, the staged rows never count, and the log still has their changes.

import { compareKeys } from "../../../common/keys/keyspace.ts";
import { compareRecords } from "../../persistence/lsm/checkpoint-codec.ts";
import type { ReplicaStorage } from "../../persistence/port/replica-storage.ts";
import type {
  CheckpointDelta,
  CheckpointRows,
  Entry,
  IdempotencyRecord,
  MetadataRecord,
} from "../../store/model/entry.ts";
import { compareRows } from "../../store/model/rows.ts";
import {
  entryBytes,
  headBytes,
  idempotencyRecordBytes,
  metadataRecordBytes,
  removalBytes,
} from "../../store/model/sizes.ts";
import type { CheckpointLimits } from "../host/checkpoint-limits.ts";

type SliceLimits = Pick<CheckpointLimits, "sliceRows" | "sliceBytes">;

export class CheckpointWriter {
  readonly delta: CheckpointDelta;
  /** Log index of the checkpoint. */
  readonly index: number;
  readonly #storage: ReplicaStorage;
  readonly #slices: readonly CheckpointRows[];
  #staged = 0;

  /** `delta`: what has changed from the last checkpoint to the state after `index`. */
  constructor(storage: ReplicaStorage, delta: CheckpointDelta, index: number, limits: SliceLimits) {
    this.#storage = storage;
    this.delta = delta;
    this.index = index;
    this.#slices = slicesOf(delta, limits);
  }

  /**
   * Does one turn's work. Returns true in the last turn, in which the state after `index` is saved. Do not call it again
   * after that.
   */
  step(): boolean {
    const slice = this.#slices[this.#staged];
    if (slice !== undefined) this.#storage.stageRows(slice);
    this.#staged += 1;
    if (this.#staged < this.#slices.length) return false;
    this.#storage.saveCheckpoint(this.delta.state, this.index);
    return true;
  }
}

/** Sorts the rows of a checkpoint in the order in which they are stored, and divides them into slices. */
export function slicesOf(delta: CheckpointRows, { sliceRows, sliceBytes }: SliceLimits): readonly CheckpointRows[] {
  const slices: { [Kind in keyof CheckpointRows]: CheckpointRows[Kind][number][] }[] = [];
  let [rows, bytes] = [0, 0];
  const sliceFor = (weight: number) => {
    let slice = slices.at(-1);
    if (slice === undefined || rows >= sliceRows || bytes >= sliceBytes) {
      slice = {
        metadataUpserts: [],
        metadataRemovals: [],
        upserts: [],
        removals: [],
        idempotencyUpserts: [],
        index: [],
      };
      slices.push(slice);
      [rows, bytes] = [0, 0];
    }
    rows += 1;
    bytes += weight;
    return slice;
  };
  const removed = new Set<unknown>([...delta.metadataRemovals, ...delta.removals]);
  for (const record of [...delta.metadataUpserts, ...delta.metadataRemovals].sort(compareRecords)) {
    if (removed.has(record)) sliceFor(removalBytes(record.name)).metadataRemovals.push(record);
    else sliceFor(metadataRecordBytes(record as MetadataRecord)).metadataUpserts.push(record as MetadataRecord);
  }
  for (const row of [...delta.upserts, ...delta.removals].sort(compareRows)) {
    if (removed.has(row)) sliceFor(removalBytes(row.key)).removals.push(row);
    else sliceFor(entryBytes(row as Entry)).upserts.push(row as Entry);
  }
  const byId = (one: IdempotencyRecord, other: IdempotencyRecord) => compareKeys(one.id, other.id);
  for (const record of delta.idempotencyUpserts.toSorted((a, b) => compareRows(a, b) || byId(a, b))) {
    sliceFor(idempotencyRecordBytes(record)).idempotencyUpserts.push(record);
  }
  // Counts the bytes of the index separately. Otherwise a checkpoint of one large value would take a second turn,
  // during which the log grows.
  bytes = 0;
  for (const row of delta.index) sliceFor(row.head ? headBytes(row.head) : removalBytes(row.indexKey)).index.push(row);
  return slices;
}

// Copies what is readable of a damaged checkpoint, as the chunks of a snapshot. A row that a damaged block may have
// replaced is left out, so no older value returns. The totals and the index for listings are made to fit the rest.

import { chargedNamespaceOf, isSystemKey } from "../../common/keys/keyspace.ts";
import { indexKeyOf } from "../../common/keys/listing.ts";
import { SNAPSHOT_CHUNK_BYTES_TARGET, type SnapshotChunk } from "../store/codec/snapshot-codec.ts";
import type { Entry, EntryHead, IdempotencyRecord, MetadataRecord, StoreState } from "../store/model/entry.ts";
import { headOf } from "../store/model/rows.ts";
import { entryBytes, headBytes, idempotencyRecordBytes, metadataRecordBytes } from "../store/model/sizes.ts";
import { withUnknownDeadRows } from "../store/state/dead-rows.ts";
import { UsageCounter } from "../store/state/usage.ts";
import { EMPTY_STORE_STATE } from "../store/store.ts";
import type { Checkpoint } from "./checkpoint.ts";
import {
  ENTRIES,
  entryFromRow,
  INDEX,
  indexRowFromRow,
  indexRowKey,
  RECORDS,
  recordFromRow,
  slotOfRow,
  slotsWithin,
} from "./lsm/checkpoint-codec.ts";
import { isWithin, type KeyRange, successor } from "./lsm/row.ts";
import { intactOrUndefined } from "./port/damage.ts";

const tableRange = (table: number): KeyRange => ({ from: Uint8Array.of(table), to: Uint8Array.of(table + 1) });

const newRows = () => ({
  shardMetadata: [] as MetadataRecord[],
  entries: [] as Entry[],
  idempotency: [] as IdempotencyRecord[],
  index: [] as EntryHead[],
});

export class Salvage {
  /** The slots that may have lost entries or idempotency records. Complete after the last chunk. */
  readonly lostSlots = new Set<number>();
  /** The entries whose rows in the index were lost, and which the chunks therefore do not list. */
  readonly unlisted: EntryHead[] = [];
  readonly #source: Checkpoint;
  readonly #usage = new UsageCounter(EMPTY_STORE_STATE);
  readonly #indexGaps: KeyRange[] = [];
  #rows = newRows();

  /** The manifest and the shard metadata of `source` must be intact. */
  constructor(source: Checkpoint) {
    this.#source = source;
  }

  /** The totals of the rows so far. */
  get state(): StoreState {
    const { keys, bytes, expiring } = this.#usage;
    return { ...withUnknownDeadRows(this.#source.saved.state), keys, bytes, expiring, usage: this.#usage.all() };
  }

  *chunks(): Generator<SnapshotChunk, void> {
    let bytes = 0;
    for (const added of this.#copyRows()) {
      bytes += added;
      if (bytes < SNAPSHOT_CHUNK_BYTES_TARGET) continue;
      yield { state: this.state, ...this.#rows };
      [this.#rows, bytes] = [newRows(), 0];
    }
    yield { state: this.state, ...this.#rows };
  }

  /** Adds each row to `#rows`, in the order of the tree, and yields its size. */
  *#copyRows(): Generator<number, void> {
    const source = this.#source;
    const noteGap = (gap: KeyRange) => {
      for (const slot of slotsWithin(gap)) this.lostSlots.add(slot);
    };
    for (const record of source.shardMetadata()) {
      this.#rows.shardMetadata.push(record);
      yield metadataRecordBytes(record);
    }
    for (const _ of source.salvage(tableRange(INDEX), (gap) => this.#indexGaps.push(gap))) yield 0;
    const owners = new Map(source.saved.state.usage.map(({ namespace, owner }) => [namespace, owner]));
    for (const row of source.salvage(tableRange(ENTRIES), noteGap)) {
      const entry = intactOrUndefined(() => entryFromRow(row));
      if (entry === undefined) {
        this.lostSlots.add(slotOfRow(row));
        continue;
      }
      this.#usage.added(entry, owners.get(chargedNamespaceOf(entry.key)));
      if (this.#isUnlisted(entry.key)) this.unlisted.push(headOf(entry));
      this.#rows.entries.push(entry);
      yield entryBytes(entry);
    }
    for (const row of source.salvage(tableRange(RECORDS), noteGap)) {
      const record = recordFromRow(row);
      this.#rows.idempotency.push(record);
      yield idempotencyRecordBytes(record);
    }
    for (const row of source.salvage(tableRange(INDEX))) {
      const listed = indexRowFromRow(row).head;
      const head =
        listed && (this.lostSlots.has(listed.slot) || this.#isInIndexGap(row.key) ? this.#headNow(listed) : listed);
      if (head === undefined) continue;
      this.#rows.index.push(head);
      yield headBytes(head);
    }
  }

  /** Reads the head from the entry itself instead of the index. Returns undefined if the entry is lost or removed. */
  #headNow({ slot, key }: EntryHead): EntryHead | undefined {
    const entry = intactOrUndefined(() => this.#source.entry(slot, key));
    return entry && headOf(entry);
  }

  #isUnlisted(key: string): boolean {
    if (this.#indexGaps.length === 0 || isSystemKey(key)) return false;
    const from = indexRowKey(indexKeyOf(key));
    return this.#isInIndexGap(from) && this.#source.salvage({ from, to: successor(from) }).next().done === true;
  }

  #isInIndexGap(key: Uint8Array): boolean {
    return this.#indexGaps.some((gap) => isWithin(key, gap));
  }
}

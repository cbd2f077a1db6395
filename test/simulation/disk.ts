// What a replica has stored: the content as plain data, and the writes on it as functions, so that one write can be applied
// twice: at once to what the running instance sees, and later, when it is flushed, to what a crash leaves behind.

import { invariant } from "../../common/invariant.ts";
import { compareKeys, isSystemKey } from "../../common/keys/keyspace.ts";
import { compareListed, type IndexRange, indexKeyOf, isInRange } from "../../common/keys/listing.ts";
import type { LogEntry } from "../../durable/raft/log/entry.ts";
import type { HardState, SnapshotMeta } from "../../durable/raft/log/log-reader.ts";
import { logRowChecksum, type Recovery } from "../../durable/raft/log/log-row.ts";
import type { Membership } from "../../durable/raft/log/membership.ts";
import { encodeMetadataRecord, IDEMPOTENCY_RECORD } from "../../durable/store/codec/entry-codec.ts";
import { rowChecksum } from "../../durable/store/codec/row-checksum.ts";
import type { SnapshotChunk } from "../../durable/store/codec/snapshot-codec.ts";
import type {
  CheckpointRows,
  Entry,
  IdempotencyRecord,
  IndexRow,
  MetadataRecord,
  StoreState,
} from "../../durable/store/model/entry.ts";
import { headOf } from "../../durable/store/model/rows.ts";
import { RangeHashes } from "../../durable/store/range-hashes.ts";
import { encodeFrame } from "../../durable/store/schema/framing.ts";
import { OutcomeQueues } from "../../durable/store/state/outcome-queues.ts";
import { EMPTY_STORE_STATE } from "../../durable/store/store.ts";
import { hashBytes } from "../../routing/hash.ts";

export interface LogRow {
  readonly entry: LogEntry;
  /** Commit index that was known when the row was written. */
  readonly commitIndex: number;
  readonly checksum: number;
}

/** The rows of the state machine's tables. */
export class Tables {
  readonly entries: Map<string, Entry>;
  readonly idempotency: Map<string, IdempotencyRecord>;
  readonly shardMetadata: Map<string, MetadataRecord>;
  /** Of each row as it was written, by the row's key in its table. */
  readonly checksums: Record<"entries" | "idempotency" | "shardMetadata", Map<string, number>>;

  constructor(from?: Tables) {
    this.checksums = {
      entries: new Map(from?.checksums.entries),
      idempotency: new Map(from?.checksums.idempotency),
      shardMetadata: new Map(from?.checksums.shardMetadata),
    };
    this.entries = new Map(from?.entries);
    this.idempotency = new Map(from?.idempotency);
    this.shardMetadata = new Map(from?.shardMetadata);
  }

  records(slot: number, after: Pick<IdempotencyRecord, "key" | "id">, limit: number): readonly IdempotencyRecord[] {
    const compare = (one: typeof after, other: typeof after) =>
      compareKeys(one.key, other.key) || compareKeys(one.id, other.id);
    const records = [...this.idempotency.values()].filter((one) => one.slot === slot && compare(one, after) > 0);
    return records.sort(compare).slice(0, limit);
  }

  insert({
    entries,
    idempotency,
    shardMetadata,
  }: Pick<SnapshotChunk, "entries" | "idempotency" | "shardMetadata">): void {
    for (const entry of entries) {
      this.entries.set(entry.key, entry);
      this.checksums.entries.set(entry.key, rowChecksum(entry));
    }
    for (const record of idempotency) {
      const rowKey = idempotencyRowKey(record.key, record.id);
      this.idempotency.set(rowKey, record);
      this.checksums.idempotency.set(rowKey, recordChecksum(record));
    }
    for (const mark of shardMetadata) {
      this.shardMetadata.set(`${mark.kind} ${mark.name}`, mark);
      this.checksums.shardMetadata.set(`${mark.kind} ${mark.name}`, markChecksum(mark));
    }
  }

  /** In the order in which a table keeps them. */
  sortedEntries(): Entry[] {
    return [...this.entries.values()].sort((a, b) => a.slot - b.slot || compareKeys(a.key, b.key));
  }

  /** What the index of keys must have for these entries. */
  index(range: IndexRange, reverse: boolean): readonly IndexRow[] {
    return [...this.entries.values()]
      .filter(({ key }) => !isSystemKey(key))
      .map((entry) => ({ indexKey: indexKeyOf(entry.key), head: headOf(entry) }))
      .filter(({ indexKey }) => isInRange(indexKey, range))
      .sort((left, right) => compareListed(left.indexKey, right.indexKey, reverse));
  }

  /** Writes a checkpoint. `state`: the state after it, which says which outcomes are forgotten. */
  write(rows: CheckpointRows, state: StoreState): void {
    for (const { kind, name } of rows.metadataRemovals) this.shardMetadata.delete(`${kind} ${name}`);
    for (const { key } of rows.removals) this.entries.delete(key);
    this.insert({ entries: rows.upserts, idempotency: rows.idempotencyUpserts, shardMetadata: rows.metadataUpserts });
    const queues = new OutcomeQueues(state.outcomes);
    for (const [rowKey, record] of this.idempotency) {
      if (queues.isForgotten(record, state.clockMs)) this.idempotency.delete(rowKey);
    }
  }
}

export function recordChecksum(record: IdempotencyRecord): number {
  return hashBytes(encodeFrame(1, IDEMPOTENCY_RECORD.toWire(record)));
}

export function markChecksum(mark: MetadataRecord): number {
  return hashBytes(encodeMetadataRecord(mark));
}

export function idempotencyRowKey(key: string, id: string): string {
  return `${id.length}:${id}${key}`;
}

export class DiskContent {
  hardState: HardState = { term: 0, quiesced: true };
  compacted: SnapshotMeta;
  /** `rows[i]` is the entry at `compacted.index + 1 + i`. */
  rows: LogRow[] = [];
  checkpointIndex = 0;
  checkpointState: StoreState = EMPTY_STORE_STATE;
  tables = new Tables();
  isMarkedDamaged = false;
  /** Rows of the next checkpoint, which do not count yet. */
  staged: CheckpointRows[] = [];
  staging: { readonly tables: Tables; readonly ranges: RangeHashes; state: StoreState | undefined } | undefined;

  constructor(bootstrap: Membership) {
    this.compacted = { index: 0, term: 0, membership: bootstrap };
  }

  copy(): DiskContent {
    const copy = new DiskContent(this.compacted.membership);
    copy.hardState = this.hardState;
    copy.compacted = this.compacted;
    copy.rows = [...this.rows];
    copy.checkpointIndex = this.checkpointIndex;
    copy.checkpointState = this.checkpointState;
    copy.tables = new Tables(this.tables);
    copy.isMarkedDamaged = this.isMarkedDamaged;
    copy.staged = [...this.staged];
    // What an unfinished import has staged is never looked at again: the next one begins anew.
    return copy;
  }

  get lastIndex(): number {
    return this.compacted.index + this.rows.length;
  }

  row(index: number): LogRow | undefined {
    return this.rows[index - this.compacted.index - 1];
  }

  term(index: number): number | undefined {
    if (index === this.compacted.index) return this.compacted.term;
    return this.row(index)?.entry.term;
  }

  /** Whether this entry is stored here, in the log or as part of the checkpoint. */
  holds(index: number, term: number): boolean {
    return index <= this.compacted.index || this.row(index)?.entry.term === term;
  }
}

export type DiskWrite = (content: DiskContent) => void;

export function appendLog(entries: readonly LogEntry[], commitIndex: number): DiskWrite {
  return (content) => {
    const first = entries[0];
    if (first === undefined) return;
    invariant(first.index <= content.lastIndex + 1, "log rows are contiguous");
    content.rows.length = first.index - content.compacted.index - 1;
    for (const entry of entries)
      content.rows.push({ entry, commitIndex, checksum: logRowChecksum(entry, commitIndex) });
  };
}

export function stageRows(rows: CheckpointRows): DiskWrite {
  return (content) => {
    content.staged.push(rows);
  };
}

export function dropStaged(): DiskWrite {
  return (content) => {
    content.staged = [];
  };
}

export function saveCheckpoint(state: StoreState, index: number): DiskWrite {
  return (content) => {
    invariant(index >= content.checkpointIndex, "checkpoints move forward");
    for (const rows of content.staged) content.tables.write(rows, state);
    content.staged = [];
    content.checkpointIndex = index;
    content.checkpointState = state;
  };
}

export function compactLog(meta: SnapshotMeta): DiskWrite {
  return (content) => {
    invariant(meta.index <= content.checkpointIndex, "the log is kept from the checkpoint on");
    content.rows = content.rows.slice(meta.index - content.compacted.index);
    content.compacted = meta;
  };
}

export function beginImport(): DiskWrite {
  return (content) => {
    content.staging = { tables: new Tables(), ranges: new RangeHashes(), state: undefined };
  };
}

export function importChunk(chunk: SnapshotChunk): DiskWrite {
  return ({ staging }) => {
    invariant(staging !== undefined, "an import has begun");
    staging.tables.insert(chunk);
    for (const entry of chunk.entries) staging.ranges.added(entry);
    staging.state = { ...chunk.state, ranges: staging.ranges.all() };
  };
}

export function finishImport(meta: SnapshotMeta): DiskWrite {
  return (content) => {
    const { staging } = content;
    invariant(staging?.state !== undefined, "something was imported");
    content.tables = staging.tables;
    content.checkpointState = staging.state;
    content.checkpointIndex = meta.index;
    content.compacted = meta;
    content.rows = [];
    content.staging = undefined;
    content.staged = [];
  };
}

export function markDamaged(): DiskWrite {
  return (content) => {
    content.isMarkedDamaged = true;
  };
}

/** As the production adapter does it when it opens what is damaged. */
export function recover(recovery: Recovery, membership: Membership): DiskWrite {
  return (content) => {
    const { lost } = recovery;
    if (recovery.kind === "cut") content.rows.length = recovery.from - content.compacted.index - 1;
    else {
      content.rows = [];
      content.compacted = { index: 0, term: 0, membership };
      content.checkpointIndex = 0;
      content.checkpointState = EMPTY_STORE_STATE;
      content.tables = new Tables();
      content.isMarkedDamaged = false;
      content.staged = [];
    }
    content.hardState = { ...content.hardState, lost };
  };
}

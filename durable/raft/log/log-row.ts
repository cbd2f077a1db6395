// Pure. Log entries as rows of the database, with checksums that detect damage, and the recovery of a damaged log.

import { UnsupportedFormatError } from "../../../common/format.ts";
import { type EntryKind, type LogEntry, NO_DATA, withChecksum } from "./entry.ts";
import type { HardState, LostEnd, SnapshotMeta } from "./log-reader.ts";

/** An entry as it is stored. */
export interface LogRecord {
  readonly index: number;
  readonly term: number;
  readonly kind: EntryKind;
  /** The commit index when the row was written. */
  readonly commitIndex: number;
  readonly data: Uint8Array;
  /** Result of `logRowChecksum` for the entry as it was written. */
  readonly checksum: number;
}

/**
 * Checksum of the entry and the commit index. With a damaged commit index, the replica would apply entries too early.
 */
export function logRowChecksum(entry: LogEntry, commitIndex: number): number {
  return (entry.checksum ^ Math.imul(commitIndex, 0xc2b2_ae3d)) >>> 0;
}

export function recordOf(entry: LogEntry, commitIndex: number): LogRecord {
  return { ...entry, commitIndex, checksum: logRowChecksum(entry, commitIndex) };
}

/** Returns the entry. Undefined if it is damaged. */
export function readRecord({ index, term, kind, commitIndex, data, checksum }: LogRecord): LogEntry | undefined {
  const entry = withChecksum({ index, term, kind, data });
  return logRowChecksum(entry, commitIndex) === checksum ? entry : undefined;
}

/**
 * Successive entries in one row. `last`: index of the last one, so that a damaged row still says how far the log reached.
 * `kinds`: the first letter of each entry's kind. `data`: each entry's term (8 bytes), checksum (4), length (4) and data.
 * The entries' checksums cover all four columns.
 */
export type LogRow = [last: number, kinds: string, commitIndex: number, data: ArrayBuffer];

const RECORD_HEAD_BYTES = 16;
const KINDS: Readonly<Record<string, EntryKind>> = { n: "noop", b: "batch", c: "config" };

/** Encodes `records` as one row. There must be at least one, and all must have the same commit index. */
export function packRow(records: readonly LogRecord[]): LogRow {
  const bytes = new Uint8Array(records.reduce((sum, { data }) => sum + RECORD_HEAD_BYTES + data.length, 0));
  const view = new DataView(bytes.buffer);
  let [at, kinds] = [0, ""];
  for (const { term, kind, checksum, data } of records) {
    view.setFloat64(at, term);
    view.setUint32(at + 8, checksum);
    view.setUint32(at + 12, data.length);
    bytes.set(data, at + RECORD_HEAD_BYTES);
    at += RECORD_HEAD_BYTES + data.length;
    kinds += kind[0];
  }
  const { index = 0, commitIndex = 0 } = records.at(-1) ?? {};
  return [index, kinds, commitIndex, bytes.buffer];
}

/**
 * Decodes the entries of a row, whose data are views of the row's buffer. The last entry has the index `last`. Damaged
 * entries are returned too, and `readRecord` rejects them. Throws UnsupportedFormatError for an intact entry of an
 * unknown kind.
 */
export function unpackRow([last, kinds, commitIndex, buffer]: LogRow): LogRecord[] {
  const view = new DataView(buffer);
  const records: LogRecord[] = [];
  let at = 0;
  for (let index = last - Math.max(0, kinds.length - 1); index <= last; index++) {
    const letter = kinds.charAt(records.length);
    const kind = KINDS[letter];
    const start = at + RECORD_HEAD_BYTES;
    const end = start > buffer.byteLength ? start : start + view.getUint32(at + 12);
    // A term that is not an integer counts as damage below, because the checksum would not notice a fraction.
    const term = end > buffer.byteLength ? Number.NaN : view.getFloat64(at);
    let record: LogRecord | undefined;
    if (Number.isSafeInteger(term)) {
      const data = new Uint8Array(buffer, start, end - start);
      record = {
        index,
        term,
        kind: kind ?? (letter as EntryKind),
        commitIndex,
        data,
        checksum: view.getUint32(at + 8),
      };
    }
    if (kind !== undefined && record !== undefined) records.push(record);
    else if (record !== undefined && readRecord(record) !== undefined)
      throw new UnsupportedFormatError(`log entry ${index} has an unknown kind`);
    else records.push({ index, term: 0, kind: "noop", commitIndex, data: NO_DATA, checksum: Number.NaN });
    at = end;
  }
  return records;
}

/**
 * How a replica recovers from damaged storage before it uses any of it. `cut`: it gives up the log from the first
 * damaged row on and gets the rest from the leader again; the checkpoint is older than the damage. `begin_anew`: it
 * gives up everything. In both cases it remembers the end of its old log (ReplicatedLog.lost).
 */
export type Recovery =
  | { readonly kind: "cut"; readonly from: number; readonly lost: LostEnd }
  | { readonly kind: "begin_anew"; readonly lost: LostEnd };

/** Decides how to recover. Undefined if nothing is damaged. `rows`: the log from the checkpoint's entry on. */
export function recoveryOf(stored: {
  readonly rows: Iterable<LogRecord>;
  readonly compacted: SnapshotMeta;
  readonly checkpointIndex: number;
  readonly hardState: HardState;
  /** Whether the checkpoint is known to be damaged. */
  readonly isMarkedDamaged: boolean;
}): Recovery | undefined {
  const { compacted, checkpointIndex, hardState, isMarkedDamaged } = stored;
  let expected = Math.max(compacted.index + 1, checkpointIndex);
  let damagedFrom: number | undefined;
  let end: LostEnd = { index: compacted.index, term: compacted.term };
  for (const row of stored.rows) {
    const entry = readRecord(row);
    if (entry === undefined || row.index !== expected) damagedFrom ??= expected;
    // The stored term of a damaged row may be wrong. No entry can have a later term than the replica's own.
    end = { index: row.index, term: entry?.term ?? hardState.term };
    expected = row.index + 1;
  }
  if (damagedFrom === undefined && !isMarkedDamaged) return undefined;
  const lost = laterOf(hardState.lost, end);
  if (damagedFrom !== undefined && damagedFrom > checkpointIndex && !isMarkedDamaged) {
    return { kind: "cut", from: damagedFrom, lost };
  }
  return { kind: "begin_anew", lost };
}

function laterOf(left: LostEnd | undefined, right: LostEnd): LostEnd {
  if (left === undefined || right.term > left.term) return right;
  return right.term === left.term && right.index > left.index ? right : left;
}

// Pure. The outcomes of mutations with idempotency keys. Newer ones are in memory until the next checkpoint, older ones
// in the last checkpoint. Kept records are rows instead: see kept-records.ts.

import { invariant } from "../../../common/invariant.ts";
import type { CheckpointReader, IdempotencyRecord, RowPosition } from "../model/entry.ts";
import { idempotencyRecordBytes } from "../model/sizes.ts";
import type { OutcomeQueues } from "./outcome-queues.ts";

export class IdempotencyRecords {
  readonly #reader: Pick<CheckpointReader, "idempotency">;
  readonly #queues: OutcomeQueues;
  /** Records since the last checkpoint. */
  readonly #unwritten = new Map<string, IdempotencyRecord>();
  #bytes = 0;

  constructor(reader: Pick<CheckpointReader, "idempotency">, queues: OutcomeQueues) {
    this.#reader = reader;
    this.#queues = queues;
  }

  /** Records since the last checkpoint. */
  get unwritten(): Iterable<IdempotencyRecord> {
    return this.#unwritten.values();
  }

  /** Number of records since the last checkpoint. */
  get dirty(): number {
    return this.#unwritten.size;
  }

  /** Estimated memory of the records since the last checkpoint. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The stored record, even if it has expired or was dropped. */
  find({ slot, key }: RowPosition, id: string): IdempotencyRecord | undefined {
    return this.#unwritten.get(recordKey(key, id)) ?? this.#reader.idempotency(slot, key, id);
  }

  keep(remembered: Omit<IdempotencyRecord, "sequence">): void {
    const record = this.#queues.add(remembered);
    const name = recordKey(record.key, record.id);
    this.#drop(name);
    this.#bytes += idempotencyRecordBytes(record);
    this.#unwritten.set(name, record);
  }

  /** Called when `records` are in the table. A record that was replaced since then stays unwritten. */
  markWritten(records: readonly IdempotencyRecord[]): void {
    for (const record of records) {
      const name = recordKey(record.key, record.id);
      if (this.#unwritten.get(name) === record) this.#drop(name);
    }
  }

  #drop(name: string): void {
    const record = this.#unwritten.get(name);
    if (record === undefined) return;
    this.#bytes -= idempotencyRecordBytes(record);
    this.#unwritten.delete(name);
    invariant((this.#unwritten.size === 0) === (this.#bytes === 0), "dirty bytes match the unwritten records");
  }
}

/**
 * Key of a record in `#unwritten`. It contains the id's length, so that the id `a` with the key `bc` and the id `ab`
 * with the key `c` differ.
 */
function recordKey(key: string, id: string): string {
  return `${id.length}:${id}${key}`;
}

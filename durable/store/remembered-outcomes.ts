// Pure. The outcomes of mutations with idempotency keys. Newer ones are in memory until the next checkpoint, older ones
// in the last checkpoint.

import type { CheckpointReader, IdempotencyRecord, OutcomeRange, RowPosition } from "./entry.ts";
import { OUTCOME_UNIT_BYTES } from "./limits.ts";
import type { OutcomeNumbers } from "./outcome-numbers.ts";
import { idempotencyRecordBytes, outcomeBytes } from "./sizes.ts";

export class RememberedOutcomes {
  readonly #reader: Pick<CheckpointReader, "idempotency">;
  readonly #numbers: OutcomeNumbers;
  /** Records since the last checkpoint. */
  readonly #unwritten = new Map<string, IdempotencyRecord>();
  #bytes = 0;

  constructor(reader: Pick<CheckpointReader, "idempotency">, numbers: OutcomeNumbers) {
    this.#reader = reader;
    this.#numbers = numbers;
  }

  get ranges(): readonly OutcomeRange[] {
    return this.#numbers.ranges;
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

  /** The stored record, even if it counts as forgotten. */
  find({ slot, key }: RowPosition, id: string): IdempotencyRecord | undefined {
    return this.#unwritten.get(recordKey(key, id)) ?? this.#reader.idempotency(slot, key, id);
  }

  /**
   * Whether the record still counts. Records are forgotten by age and by number, and both depend only on the log. If
   * the table's records were counted, outcomes would depend on when checkpoints were taken. If there are too many
   * records, the oldest are forgotten: refusing new ones would make all writes with idempotency keys fail.
   */
  isRemembered(record: IdempotencyRecord, clockMs: number): boolean {
    return !this.#numbers.isForgotten(record.sequence) && clockMs < record.expiresMs;
  }

  /** Remembers an outcome. `group`: the caller's group (outcome-numbers.ts). */
  keep(remembered: Omit<IdempotencyRecord, "sequence">, group: number): void {
    // A large outcome uses up several numbers, so that their limit also limits bytes. The record gets the last one, and
    // is remembered until all of them are forgotten.
    const units = Math.ceil(outcomeBytes(remembered.outcome) / OUTCOME_UNIT_BYTES);
    for (let unit = 1; unit < units; unit++) this.#numbers.next(group);
    const record: IdempotencyRecord = { ...remembered, sequence: this.#numbers.next(group) };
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
  }
}

/**
 * Key of a record in `#unwritten`. It contains the id's length, so that the id `a` with the key `bc` and the id `ab`
 * with the key `c` differ.
 */
function recordKey(key: string, id: string): string {
  return `${id.length}:${id}${key}`;
}

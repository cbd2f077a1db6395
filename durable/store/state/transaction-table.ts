// Pure. The intents and commit records of one shard, all in memory. Only mutations change them (two-phase-commit.ts).

import { invariant } from "../../../common/invariant.ts";
import { INTENTS_BYTES_MAX, INTENTS_MAX } from "../../../common/keys/limits.ts";
import type { MetadataName, MetadataRecord } from "../model/entry.ts";
import { intentBytes } from "../model/sizes.ts";
import type { AbortRecord, CommitRecord, Intent, TransactionRecord } from "../model/transaction-records.ts";
import { Shares } from "./shares.ts";

export class TransactionTable {
  readonly #intents = new Map<string, Intent>();
  readonly #records = new Map<string, CommitRecord>();
  #aborts: AbortRecord | undefined;
  /** By key: the intent that locks it. */
  readonly #locks = new Map<string, Intent>();
  readonly #shares = new Shares(INTENTS_MAX, INTENTS_BYTES_MAX);
  /**
   * The records in the last checkpoint, by kind and name. Most records are created and deleted between two checkpoints,
   * and are never written.
   */
  readonly #written = new Map<string, TransactionRecord>();

  constructor(shardMetadata: readonly MetadataRecord[]) {
    for (const record of shardMetadata.filter(isTransactionMetadata)) {
      this.set(record);
      this.#written.set(idOf(record), record);
    }
  }

  /** By id of the attempt. */
  get intents(): ReadonlyMap<string, Intent> {
    return this.#intents;
  }

  /** By id of the attempt. */
  get records(): ReadonlyMap<string, CommitRecord> {
    return this.#records;
  }

  /** By key: the intent that locks it. */
  get locks(): ReadonlyMap<string, Intent> {
    return this.#locks;
  }

  get counts(): { readonly intents: number; readonly records: number } {
    return { intents: this.#intents.size, records: this.#records.size };
  }

  /** Number of bytes of all intents. */
  get bytes(): number {
    return this.#shares.chars;
  }

  get isEmpty(): boolean {
    return this.#intents.size + this.#records.size === 0;
  }

  /** When the oldest intent was made. Infinity if there is none. */
  get oldestIntentMs(): number {
    return Math.min(...Array.from(this.#intents.values(), ({ preparedMs }) => preparedMs));
  }

  /** Attempts that began before this revision can no longer commit. */
  get abortedBefore(): number {
    return this.#aborts?.revision ?? 0;
  }

  /** Whether an intent locks a key for which `covers` returns true. */
  locksAny(covers: (key: string) => boolean): boolean {
    for (const key of this.#locks.keys()) if (covers(key)) return true;
    return false;
  }

  hasCapacity(owner: string | undefined, bytes: number): boolean {
    return this.#shares.hasCapacity(owner, bytes);
  }

  set(record: TransactionRecord): void {
    if (record.kind === "aborts") {
      invariant(record.revision >= this.abortedBefore, "an aborted attempt stays aborted");
      this.#aborts = record;
    } else if (record.kind === "record") this.#records.set(record.name, record);
    else {
      invariant(!this.#intents.has(record.name), "an attempt has at most one intent in a shard");
      invariant(!record.keys.some((key) => this.#locks.has(key)), "a key has at most one intent");
      this.#intents.set(record.name, record);
      this.#shares.take(record.owner, intentBytes(record));
      for (const key of record.keys) this.#locks.set(key, record);
    }
  }

  deleteIntent(intent: Intent): void {
    invariant(this.#intents.delete(intent.name), "an intent ends only once");
    this.#shares.giveBack(intent.owner, intentBytes(intent));
    for (const key of intent.keys) invariant(this.#locks.delete(key), "an intent holds its locks until it ends");
    invariant(this.#intents.size > 0 || this.#locks.size + this.bytes === 0, "locks exist only while intents do");
  }

  deleteRecord(id: string): void {
    this.#records.delete(id);
  }

  // --- checkpoints ---

  all(): readonly TransactionRecord[] {
    return [...this.#intents.values(), ...this.#records.values(), ...(this.#aborts ? [this.#aborts] : [])];
  }

  delta(): { readonly upserts: readonly MetadataRecord[]; readonly removals: readonly MetadataName[] } {
    const all = this.all();
    const present = new Set(all.map(idOf));
    const gone = [...this.#written.values()].filter((record) => !present.has(idOf(record)));
    return {
      upserts: all.filter((record) => this.#written.get(idOf(record)) !== record),
      removals: gone.map(({ kind, name }) => ({ kind, name })),
    };
  }

  /** Called when a checkpoint has written these changes. */
  markWritten(upserts: readonly MetadataRecord[], removals: readonly MetadataName[]): void {
    for (const record of removals) this.#written.delete(idOf(record));
    for (const record of upserts.filter(isTransactionMetadata)) this.#written.set(idOf(record), record);
  }
}

export function isTransactionMetadata(record: MetadataRecord): record is TransactionRecord {
  return record.kind === "intent" || record.kind === "record" || record.kind === "aborts";
}

function idOf({ kind, name }: MetadataName): string {
  return `${kind} ${name}`;
}

// Pure. The intents and commit records of one shard, all in memory. Only mutations change them (apply.ts).

import { INTENTS_BYTES_MAX, INTENTS_MAX } from "../../../common/keys/limits.ts";
import type { Mark } from "../entry.ts";
import { Shares } from "../shares.ts";
import { intentBytes } from "../sizes.ts";
import type { AbortMark, CommitRecord, Intent, TransactionMark } from "./marks.ts";

type MarkName = Pick<TransactionMark, "kind" | "name">;

export class TransactionTable {
  readonly #intents = new Map<string, Intent>();
  readonly #records = new Map<string, CommitRecord>();
  #aborts: AbortMark | undefined;
  /** By key: the intent that locks it. */
  readonly #locks = new Map<string, Intent>();
  readonly #shares = new Shares(INTENTS_MAX, INTENTS_BYTES_MAX);
  /**
   * The marks that the last checkpoint has, by kind and name. Most marks come and go between two checkpoints, and are
   * never written.
   */
  readonly #written = new Map<string, TransactionMark>();

  constructor(marks: readonly Mark[]) {
    for (const mark of marks.filter(isOfTransactions)) {
      this.set(mark);
      this.#written.set(idOf(mark), mark);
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

  /** Attempts that began before this revision can no longer commit. */
  get abortedBefore(): number {
    return this.#aborts?.revision ?? 0;
  }

  /** Whether an intent locks a key for which `covers` returns true. */
  locksAny(covers: (key: string) => boolean): boolean {
    for (const key of this.#locks.keys()) if (covers(key)) return true;
    return false;
  }

  hasRoom(owner: string | undefined, bytes: number): boolean {
    return this.#shares.hasRoom(owner, bytes);
  }

  set(mark: TransactionMark): void {
    if (mark.kind === "aborts") this.#aborts = mark;
    else if (mark.kind === "record") this.#records.set(mark.name, mark);
    else {
      this.#intents.set(mark.name, mark);
      this.#shares.take(mark.owner, intentBytes(mark));
      for (const key of mark.keys) this.#locks.set(key, mark);
    }
  }

  deleteIntent(intent: Intent): void {
    this.#intents.delete(intent.name);
    this.#shares.giveBack(intent.owner, intentBytes(intent));
    for (const key of intent.keys) this.#locks.delete(key);
  }

  deleteRecord(id: string): void {
    this.#records.delete(id);
  }

  // --- checkpoints ---

  all(): readonly TransactionMark[] {
    return [...this.#intents.values(), ...this.#records.values(), ...(this.#aborts ? [this.#aborts] : [])];
  }

  delta(): { readonly upserts: readonly Mark[]; readonly removals: readonly MarkName[] } {
    const all = this.all();
    const present = new Set(all.map(idOf));
    const gone = [...this.#written.values()].filter((mark) => !present.has(idOf(mark)));
    return {
      upserts: all.filter((mark) => this.#written.get(idOf(mark)) !== mark),
      removals: gone.map(({ kind, name }) => ({ kind, name })),
    };
  }

  /** Called when a checkpoint has written these changes. */
  markWritten(upserts: readonly Mark[], removals: readonly Pick<Mark, "kind" | "name">[]): void {
    for (const mark of removals) this.#written.delete(idOf(mark));
    for (const mark of upserts.filter(isOfTransactions)) this.#written.set(idOf(mark), mark);
  }
}

export function isOfTransactions(mark: Mark): mark is TransactionMark {
  return mark.kind === "intent" || mark.kind === "record" || mark.kind === "aborts";
}

function idOf({ kind, name }: Pick<Mark, "kind" | "name">): string {
  return `${kind} ${name}`;
}

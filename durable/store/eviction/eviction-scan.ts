// Pure. Passes over all rows of a shard in small steps, while the rows may change.
//
//   pass:   rows that are not in the table yet  ──▶  the table, in order of slots and keys
//
// Guarantee: a pass returns each row that exists from its beginning to its end, as the row was at some moment in
// between. A checkpoint may move rows from memory to the table during the pass. So the pass begins in memory. If a
// checkpoint moves a row before the pass has seen it, the pass finds it later in the table. If a row of the table has a
// newer form in memory, the pass returns that form.

import type { CheckpointReader, Entry, EntryHead } from "../model/entry.ts";
import { BEFORE_ALL, headOf } from "../model/rows.ts";
import type { Store } from "../store.ts";

export class EvictionScan {
  readonly #store: Store;
  readonly #reader: Pick<CheckpointReader, "headsAfter">;
  /**
   * Iterates over the store's unwritten rows, including rows that are added during the pass. It is undefined once the
   * pass has reached the table.
   */
  #unwritten: Iterator<Entry> | undefined;
  #after = BEFORE_ALL;

  constructor(store: Store, reader: Pick<CheckpointReader, "headsAfter">) {
    this.#store = store;
    this.#reader = reader;
    this.#unwritten = store.unwritten[Symbol.iterator]();
  }

  /**
   * Returns at most `limit` further rows, or undefined once the pass has ended. Some rows may have been returned
   * before. An empty list does not mean that the pass has ended.
   */
  next(limit: number): readonly EntryHead[] | undefined {
    return this.#unwritten === undefined ? this.#nextInTable(limit) : this.#nextInMemory(this.#unwritten, limit);
  }

  #nextInMemory(unwritten: Iterator<Entry>, limit: number): readonly EntryHead[] {
    const heads: EntryHead[] = [];
    while (heads.length < limit) {
      const next = unwritten.next();
      if (next.done === true) {
        this.#unwritten = undefined;
        break;
      }
      heads.push(headOf(next.value));
    }
    return heads;
  }

  #nextInTable(limit: number): readonly EntryHead[] | undefined {
    const stored = this.#reader.headsAfter(this.#after, limit);
    const last = stored.at(-1);
    if (last === undefined) return undefined;
    this.#after = { slot: last.slot, key: last.key };
    return stored.flatMap((head) => (this.#store.isUnwritten(head.key) ? (this.#changed(head) ?? []) : head));
  }

  #changed({ slot, key }: EntryHead): EntryHead | undefined {
    const entry = this.#store.find(slot, key);
    return entry === undefined ? undefined : headOf(entry);
  }
}

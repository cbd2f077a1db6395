// Pure. Lists the rows that a write may add or enlarge: those of its command, and its kept idempotency record.

import { recordKey } from "../../../common/keys/keyspace.ts";
import { CONTENT_TYPE_BYTES_MAX, VALUE_BYTES_MAX } from "../../../common/keys/limits.ts";
import { utf8Length } from "../../../common/keys/utf8-length.ts";
import type { KeyMutation, Mutation, Outcome } from "../../store/command.ts";
import type { Growth } from "../../store/commands/command.ts";
import { commandOf, isKeyMutation, needsKeptRecord, returnsValues } from "../../store/commands/table.ts";
import { operationGrowths, operationsOf } from "../../store/commands/transaction.ts";
import { outcomeBytes } from "../../store/model/outcomes.ts";
import { valueSize } from "../../store/model/sizes.ts";
import { keptRecordBytes } from "../../store/state/kept-records.ts";
import type { Store } from "../../store/store.ts";
import { ByteSums } from "./byte-sums.ts";

/** A character of a content type has at most two bytes in UTF-8. */
const ENCODED_TYPE_BYTES_MAX = 2 * CONTENT_TYPE_BYTES_MAX;

/** The bytes that a write adds to an outcome which returns its value. No outcome returns metadata or tags. */
function returnableBytes({ valueBytes, contentType = "" }: Pick<Growth, "valueBytes" | "contentType">): number {
  return valueBytes + utf8Length(contentType);
}

export class Growths {
  readonly #store: Store;
  /**
   * By key: the writes in flight, and the most `returnableBytes` that one of them sets. A caller could otherwise send many writes
   * that return such a value, and their records would all be admitted as small ones.
   */
  readonly #replacing = new Map<string, { writes: number; bytesMax: number }>();
  /** By key: the `returnableBytes` of the appends in flight. */
  readonly #appending = new ByteSums();

  constructor(store: Store) {
    this.#store = store;
  }

  /** Notes that a write is in flight (1), or no longer is (-1). */
  count(growth: Growth, sign: 1 | -1): void {
    const { key } = growth;
    const bytes = returnableBytes(growth);
    if (growth.isAppended === true) {
      this.#appending.add(key, sign * bytes);
      return;
    }
    const { writes, bytesMax } = this.#replacing.get(key) ?? { writes: 0, bytesMax: 0 };
    if (writes + sign === 0) this.#replacing.delete(key);
    else this.#replacing.set(key, { writes: writes + sign, bytesMax: Math.max(bytesMax, bytes) });
  }

  /** For a step of a transaction, these are the rows of this shard's part. */
  of(mutation: Mutation): readonly Growth[] {
    const write = "transaction" in mutation ? mutation.transaction : mutation;
    if (!isKeyMutation(write)) return [];
    const growths = commandOf(write).growthsOf(write);
    const { slot, key, idempotency } = write;
    if (idempotency === undefined || !needsKeptRecord(write)) return growths;
    const others = resultsOfOtherShards(mutation);
    const results = write.kind === "transaction" ? 1 + operationsOf(write).length + others.length : 1;
    const returnedBytes = others.reduce((sum, outcome) => sum + outcomeBytes(outcome), this.#returnedBytes(write));
    const returnedBytesMax = VALUE_BYTES_MAX + results * ENCODED_TYPE_BYTES_MAX;
    const rowBytes = keptRecordBytes(key, idempotency, results, Math.min(returnedBytesMax, returnedBytes));
    return [...growths, { slot, key: recordKey(key, idempotency.id), rowBytes, valueBytes: 0 }];
  }

  /** The size of the stored values that the outcome may contain, with their content types. */
  #returnedBytes(write: KeyMutation): number {
    if (write.kind !== "transaction") return returnsValues(write) ? this.#valueBytesOf(write) : 0;
    let bytes = 0;
    for (const branch of [write.onSuccess, write.onFailure]) {
      // An operation also sees what the earlier ones of its branch have written.
      const written = new ByteSums();
      for (const one of branch) {
        const { key } = one;
        if (returnsValues(one)) bytes += this.#valueBytesOf(one) + written.of(key);
        for (const growth of operationGrowths(one)) written.add(key, returnableBytes(growth));
      }
    }
    return bytes;
  }

  /** The most that the key's value and content type can have when a write is applied. */
  #valueBytesOf({ slot, key }: Pick<KeyMutation, "slot" | "key">): number {
    const row = this.#store.peek(slot, key);
    const storedBytes = row && returnableBytes({ valueBytes: valueSize(row), contentType: row.contentType });
    return Math.max(storedBytes ?? 0, this.#replacing.get(key)?.bytesMax ?? 0) + this.#appending.of(key);
  }
}

function resultsOfOtherShards(mutation: Mutation): readonly Outcome[] {
  if (mutation.kind !== "decide" || mutation.votes === undefined) return [];
  return [...mutation.votes.onSuccess, ...mutation.votes.onFailure].map(({ outcome }) => outcome);
}

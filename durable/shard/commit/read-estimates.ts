// Estimates how many bytes of stored values a mutation will read when it is applied, from what its command declares. The
// leader ends a log entry by these estimates, so that the store's own limit (ENTRY_READ_BYTES_MAX) rarely refuses a
// write. Platform-free.

import { TRANSACTION_READ_BYTES_MAX, VALUE_BYTES_MAX } from "../../../common/keys/limits.ts";
import type { KeyMutation, Mutation } from "../../store/command.ts";
import { commandOf } from "../../store/commands/table.ts";
import { bytesReturned } from "../../store/model/sizes.ts";
import type { Store } from "../../store/store.ts";

export class ReadEstimates {
  readonly #store: Store;
  /** By key: how many bytes the writes that are not settled yet may add to its value. */
  readonly #growth = new Map<string, number>();

  constructor({ store }: { readonly store: Store }) {
    this.#store = store;
  }

  /** Upper bound of the bytes that the mutation reads, if no writes but those given to `begin` are applied before it. */
  of(mutation: Mutation): number {
    const keyed = keyedPartOf(mutation);
    if (keyed === undefined) return 0;
    const store = this.#store;
    let bytes = 0;
    for (const { slot, key } of commandOf(keyed).reads(keyed)) {
      bytes += Math.min(VALUE_BYTES_MAX, (store.sizeOf(slot, key) ?? 0) + (this.#growth.get(key) ?? 0));
    }
    // A mutation with a known idempotency key reads the first outcome instead, even if it is another command.
    const first = keyed.idempotency && store.firstAnswer(keyed.slot, keyed.key, keyed.idempotency.id)?.outcome;
    return Math.max(Math.min(bytes, TRANSACTION_READ_BYTES_MAX), first === undefined ? 0 : bytesReturned(first));
  }

  /** Counts what the mutation may add to values, until `end` is called with it. */
  begin(mutation: Mutation): void {
    this.#count(mutation, 1);
  }

  end(mutation: Mutation): void {
    this.#count(mutation, -1);
  }

  #count(mutation: Mutation, sign: 1 | -1): void {
    const keyed = keyedPartOf(mutation);
    if (keyed === undefined) return;
    for (const { key, valueBytes } of commandOf(keyed).growthsOf(keyed)) {
      const bytes = (this.#growth.get(key) ?? 0) + sign * valueBytes;
      if (bytes > 0) this.#growth.set(key, bytes);
      else this.#growth.delete(key);
    }
  }
}

/** Whether the outcome may contain what the mutation reads. The leader then holds these bytes until it replies. */
export function mayReturnValues(mutation: Mutation): boolean {
  const keyed = keyedPartOf(mutation);
  return keyed !== undefined && commandOf(keyed).returnsValues(keyed);
}

function keyedPartOf(mutation: Mutation): KeyMutation | undefined {
  if ("transaction" in mutation) return mutation.transaction;
  return "key" in mutation ? mutation : undefined;
}

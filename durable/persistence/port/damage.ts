// Pure. The errors for stored data that has changed since it was written, by a fault of the disk or a bug.

import { ExpectedError } from "../../../common/expected-error.ts";
import { formatSlots } from "../../../routing/slots.ts";

/** Thrown when stored data is damaged. The replica must serve nothing that depends on that data. */
export class DamagedStorageError extends ExpectedError {
  override readonly name: string = "DamagedStorageError";
}

/**
 * A shard's only voter cannot read a block. It has no leader to restore it, so it keeps running, and only the work
 * that needs the block fails.
 */
export class UnreadableError extends DamagedStorageError {
  override readonly name = "UnreadableError";

  /** `slots` are the slots whose keys the block may hold, in ascending order. It is empty for a block of the index. */
  constructor(slots: readonly number[]) {
    super(`a stored block ${slots.length === 0 ? "of the key index" : `of slots ${formatSlots(slots)}`} is damaged`);
  }
}

/** Runs a read. Returns the error if the read needs an unreadable block. */
export function tryRead<T>(read: () => T): T | UnreadableError {
  try {
    return read();
  } catch (error) {
    if (error instanceof UnreadableError) return error;
    throw error;
  }
}

/** Returns undefined if `read` finds damage. */
export function intactOrUndefined<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof DamagedStorageError) return undefined;
    throw error;
  }
}

// Pure. Recognizes the errors with which the platform refuses a write because a limit is reached. Reads still work then,
// so these errors are states of a replica. Every other error of the storage ends the instance.

import { isAccountFullError } from "../../../common/plan-limits.ts";

/**
 * `full`: the database, its disk or the account has no space. `quota`: the account has written as many rows today as its
 * plan allows.
 */
export type StorageLimit = "full" | "quota";

/**
 * Returns the limit that caused `error`, if any. It matches the text, because the platform's errors have no code
 * (tools/platform/profiles.ts).
 */
export function limitOf(error: unknown): StorageLimit | undefined {
  const { message = "" } = (error ?? {}) as Partial<Error>;
  if (/SQLITE_FULL|database or disk is full/.test(message) || isAccountFull(error)) return "full";
  return /Exceeded allowed rows written/.test(message) ? "quota" : undefined;
}

/** Whether the limit `full` is that of the whole account. Only the cure differs from that of a single database. */
export function isAccountFull(error: unknown): boolean {
  return isAccountFullError(String(Object(error).message));
}

/** Runs `write`. Returns the limit that stopped it, or undefined if it succeeded. Other errors are thrown. */
export function tryWrite(write: () => void): StorageLimit | undefined {
  try {
    write();
    return undefined;
  } catch (error) {
    return limitOrThrow(error);
  }
}

export function limitOrThrow(error: unknown): StorageLimit {
  const limit = limitOf(error);
  if (limit === undefined) throw error;
  return limit;
}

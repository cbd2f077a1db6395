// Keeps two instances of Halo from using the same data. Each would vote and lead with the same replicas.

import path from "node:path";
import { DatabaseSync } from "node:sqlite";
import { UsageError } from "./command.ts";

/** SQLite's code for "another connection holds the lock". */
const SQLITE_BUSY = 5;

/**
 * Locks the directory, and returns a function that releases the lock. Returns undefined if another process holds it.
 *
 * The lock is a transaction on an empty database. The kernel ends it together with the process, even after kill -9. A
 * file with a process id would not work, because each container has its own ids.
 */
export function tryLock(directory: string): (() => void) | undefined {
  const database = new DatabaseSync(path.join(directory, "lock"));
  try {
    // Keeps the journal in memory, so that locking also works on a full disk.
    database.exec("PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE");
  } catch (error) {
    database.close();
    if ((error as { readonly errcode?: number }).errcode !== SQLITE_BUSY) throw error;
    return undefined;
  }
  return () => database.close();
}

/** Locks the folder of a command's `--data`, and returns a function that releases it. Throws if it is in use. */
export function lockDataFolder(directory: string): () => void {
  const unlock = tryLock(directory);
  if (unlock !== undefined) return unlock;
  const folder = path.relative(process.cwd(), directory) || ".";
  throw new UsageError(`${folder} is in use by another Halo: stop that one first, or choose another --data folder`);
}

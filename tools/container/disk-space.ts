// Pure. What the container's process (disk-watch.ts) and its replicas (replica.ts) agree on about a full volume.

/** This file exists beside the databases while the volume is nearly full. */
export const LOW_DISK_FILE = "low-disk";
export const DISK_CHECK_MS = 250;

/** Free space that a database file needs inside itself to take writes while the volume is nearly full. */
const FREE_BYTES_MAX = 16 * 1024 * 1024;
const FREE_SHARE = 1 / 8;

/**
 * Whether a database has enough free pages inside its file to take writes. The file never shrinks, so a deletion frees
 * no space on the volume. It only frees pages that the same database can reuse.
 */
export function hasFreePages(fileBytes: number, usedBytes: number): boolean {
  return fileBytes - usedBytes >= Math.min(FREE_BYTES_MAX, FREE_SHARE * fileBytes);
}

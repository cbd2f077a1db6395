// Pure. What the container's process (disk-watch.ts) and its replicas (replica.ts) agree on about a full volume.

export const MIB = 1024 * 1024;

/**
 * This file exists beside the databases while the volume is nearly full. Its length is the result of `shortfallOf` in
 * MiB, because a length changes atomically, and needs no space on a full volume.
 */
export const LOW_DISK_FILE = "low-disk";
/** This file exists while the replicas use KEPT_WARN_SHARE of their space or more. Its length is that share in percent. */
export const USED_DISK_FILE = "used-disk";
export const DISK_CHECK_MS = 250;

/**
 * The working space of one replica: what its checkpoints and merges may need after it has stopped taking writes. A
 * merge frees a segment only when it has passed its end, so it duplicates up to one segment of each run. That is 40 MiB
 * for ten runs. The rewrite of a periodic compaction is such a merge.
 */
const WORKING_BYTES = 48 * MIB;
/** The least reserve, which allows for bursts and for other users of the volume. A small volume keeps RESERVE_SHARE. */
const RESERVE_BYTES = 512 * MIB;
const RESERVE_SHARE = 1 / 4;
/** Leaves a volume below the documented minimum some space for data. It would otherwise refuse its first write. */
const RESERVE_SHARE_MAX = 3 / 4;
/** Free space that a database file needs inside itself to take writes while the volume is nearly full. */
const FREE_BYTES_MAX = 16 * MIB;
const FREE_SHARE = 1 / 8;

/** The free space below which a volume with this many replicas is nearly full. */
export function reserveOf(volumeBytes: number, replicas: number): number {
  const workingBytes = Math.min(replicas * WORKING_BYTES, RESERVE_SHARE_MAX * volumeBytes);
  return Math.max(workingBytes, Math.min(RESERVE_BYTES, RESERVE_SHARE * volumeBytes));
}

/**
 * The percentage of their space that the replicas' files use. Their space is what they have, and what is free beyond the
 * reserve. So the files of other programs on a large disk do not count against them.
 */
export function usedPercentOf(replicaBytes: number, freeBytes: number, reserveBytes: number): number {
  return replicaBytes === 0
    ? 0
    : Math.floor((100 * replicaBytes) / (replicaBytes + Math.max(0, freeBytes - reserveBytes)));
}

/** The part of each replica's working space that the volume no longer has. */
export function shortfallOf(freeBytes: number, replicas: number): number {
  return replicas === 0 ? 0 : Math.max(0, WORKING_BYTES - freeBytes / replicas);
}

/**
 * Whether a database has enough free pages inside its file to take writes while the volume is nearly full. The file
 * never shrinks, so a deletion frees no space on the volume. It only frees pages that the same database can reuse.
 *
 * The free pages must also make up for the shortfall. Otherwise each merge could enlarge the file, and new writes would
 * take the pages that it has freed, until the reserve is gone.
 */
export function hasFreePages(fileBytes: number, usedBytes: number, shortfallBytes: number): boolean {
  return fileBytes - usedBytes >= Math.max(shortfallBytes, Math.min(FREE_BYTES_MAX, FREE_SHARE * fileBytes));
}

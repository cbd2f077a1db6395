// Tells the replicas (replica.ts) when the volume is nearly full, by creating a file beside their databases. They must
// stop taking new data before the volume is full, because SQLite cannot even delete on a full disk.

import { rm, statfs, writeFile } from "node:fs/promises";
import path from "node:path";
import { DISK_CHECK_MS, LOW_DISK_FILE } from "./disk-space.ts";

/** The space to keep free for deletions, checkpoints and merges. On a small volume, it is RESERVE_SHARE of the size. */
const RESERVE_BYTES_MAX = 512 * 1024 * 1024;
const RESERVE_SHARE = 1 / 4;

/** Checks the volume of `databases` now, and then regularly. Returns a function that stops the checks. */
export async function watchDisk(databases: string, measure = (path: string) => statfs(path)): Promise<() => void> {
  const file = path.join(databases, LOW_DISK_FILE);
  let wasLow: boolean | undefined;
  const check = async (): Promise<void> => {
    const { bavail, blocks, bsize } = await measure(databases);
    const isLow = bavail * bsize < Math.min(RESERVE_BYTES_MAX, RESERVE_SHARE * blocks * bsize);
    if (isLow !== wasLow) await (isLow ? writeFile(file, "") : rm(file, { force: true }));
    wasLow = isLow;
  };
  // Ignores a failed check, because the timer soon runs the next one.
  const checkOrSkip = () => check().catch(() => undefined);
  await checkOrSkip();
  const timer = setInterval(checkOrSkip, DISK_CHECK_MS).unref();
  return () => clearInterval(timer);
}

import { existsSync, type StatsFs, statSync } from "node:fs";
import { mkdir, mkdtemp, rm, truncate, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { hasFreePages, LOW_DISK_FILE, MIB, USED_DISK_FILE } from "../../../tools/container/disk-space.ts";
import { watchDisk } from "../../../tools/container/disk-watch.ts";

/** The lengths of a database's file and of its WAL. Without `wal`, the database is closed. */
interface Lengths {
  readonly file: number;
  readonly wal?: number;
}

const WITH_DATA: Lengths = { file: 16 * MIB, wal: 4 * MIB };

/** Creates the files that workerd keeps for `count` objects of a class. They are sparse, so they need no space. */
async function createObjects(directory: string, className: string, count: number, lengths = WITH_DATA): Promise<void> {
  const folder = path.join(directory, `halo-${className}`);
  await mkdir(folder, { recursive: true });
  const ids = Array.from({ length: count }, (_, index) => String(index).padStart(64, "a"));
  const { file, wal } = lengths;
  const ends = wal === undefined ? { sqlite: file } : { sqlite: file, "sqlite-wal": wal, "sqlite-shm": 32_768 };
  for (const id of ["metadata", ...ids]) {
    for (const [end, length] of Object.entries(ends)) {
      await writeFile(path.join(folder, `${id}.${end}`), "");
      await truncate(path.join(folder, `${id}.${end}`), length);
    }
  }
}

/** Watches a volume with these replicas. A test changes its free space in `volume.bavail`, in MiB. */
async function watched(volumeMiB: number, freeMiB: number, replicas: number, lengths = WITH_DATA) {
  const directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  await createObjects(directory, "HaloReplica", replicas, lengths);
  await createObjects(directory, "HaloDirectory", 1);
  const volume = { bsize: MIB, blocks: volumeMiB, bavail: freeMiB };
  const stop = await watchDisk(directory, async () => volume as StatsFs);
  onTestFinished(async () => {
    stop();
    await rm(directory, { recursive: true });
  });
  return { directory, volume, isMarked: () => existsSync(path.join(directory, LOW_DISK_FILE)) };
}

test.each([
  { volumeMiB: 10_000, replicas: 3, reserveMiB: 512 },
  { volumeMiB: 10_000, replicas: 12, reserveMiB: 576 },
  { volumeMiB: 1_000, replicas: 3, reserveMiB: 250 },
  { volumeMiB: 256, replicas: 3, reserveMiB: 144 },
  { volumeMiB: 60, replicas: 3, reserveMiB: 45 },
])("$volumeMiB MiB with $replicas replicas are marked while less than $reserveMiB MiB are free", async (sizes) => {
  const { volume, isMarked } = await watched(sizes.volumeMiB, sizes.reserveMiB - 1, sizes.replicas);
  expect(isMarked()).toBe(true);
  volume.bavail = sizes.reserveMiB;
  await expect.poll(isMarked, { timeout: 30_000 }).toBe(false);
});

test("the reserve grows when a shard is added", async () => {
  const { directory, isMarked } = await watched(512, 200, 3);
  expect(isMarked()).toBe(false);
  await createObjects(directory, "HaloReplica", 6);
  await expect.poll(isMarked, { timeout: 30_000 }).toBe(true);
});

// The lengths are those that workerd leaves.
test.each([
  ["a read replica that was only asked for its status", { file: 4_096, wal: 0 }],
  ["such a read replica after a restart", { file: 4_096 }],
  ["a wiped replica", { file: 4_096, wal: 16_512 }],
  ["a wiped replica after a restart", { file: 16_384 }],
])("the reserve does not grow for %s", async (_, lengths) => {
  expect((await watched(512, 200, 11, lengths)).isMarked()).toBe(false);
});

test.each([
  ["its WAL", { file: 4_096, wal: MIB }],
  ["a closed file", { file: MIB + 4_096 }],
])("a new replica counts as soon as it has 1 MiB in %s", async (_, lengths) => {
  const { directory, isMarked } = await watched(512, 200, 6, { file: 4_096, wal: 70_072 });
  await createObjects(directory, "HaloReplica", 6, lengths);
  await expect.poll(isMarked, { timeout: 30_000 }).toBe(true);
});

test("the mark tells how much of each replica's working space the volume lacks", async () => {
  const { directory, volume } = await watched(10_000, 500, 3);
  const shortfallMiB = () => statSync(path.join(directory, LOW_DISK_FILE)).size;
  expect(shortfallMiB()).toBe(0);
  volume.bavail = 54;
  await expect.poll(shortfallMiB, { timeout: 30_000 }).toBe(30);
});

test("a second mark tells when the replicas use three quarters of their space, however much other programs use", async () => {
  // Three replicas have 60 MiB, and the reserve has 512.
  const { directory, volume } = await watched(1_000_000, 512 + 21, 3);
  const percent = () => statSync(path.join(directory, USED_DISK_FILE), { throwIfNoEntry: false })?.size;
  expect(percent()).toBeUndefined();
  for (const [freeMiB, expected] of [
    [512 + 20, 75],
    [100, 100],
    [5_000, undefined],
  ] as const) {
    volume.bavail = freeMiB;
    await expect.poll(percent, { timeout: 30_000 }).toBe(expected);
  }
});

test.each([
  { fileMiB: 64, shortfallMiB: 0, freeMiB: 8 },
  { fileMiB: 1_000, shortfallMiB: 0, freeMiB: 16 },
  { fileMiB: 64, shortfallMiB: 30, freeMiB: 30 },
])("a file of $fileMiB MiB needs $freeMiB MiB of free pages at a shortfall of $shortfallMiB MiB", (sizes) => {
  const takesWrites = (freeBytes: number) =>
    hasFreePages(sizes.fileMiB * MIB, sizes.fileMiB * MIB - freeBytes, sizes.shortfallMiB * MIB);
  expect([takesWrites(sizes.freeMiB * MIB), takesWrites(sizes.freeMiB * MIB - 1)]).toEqual([true, false]);
});

import { existsSync, type StatsFs } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { LOW_DISK_FILE } from "../../../tools/container/disk-space.ts";
import { watchDisk } from "../../../tools/container/disk-watch.ts";

test.each([
  { volumeMiB: 10_000, reserveMiB: 512 },
  { volumeMiB: 100, reserveMiB: 25 },
])("a volume of $volumeMiB MiB is marked while less than $reserveMiB MiB are free", async (sizes) => {
  const directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  const volume = { bsize: 1024 * 1024, blocks: sizes.volumeMiB, bavail: sizes.reserveMiB - 1 };
  const stop = await watchDisk(directory, async () => volume as StatsFs);
  onTestFinished(async () => {
    stop();
    await rm(directory, { recursive: true });
  });
  const isMarked = () => existsSync(path.join(directory, LOW_DISK_FILE));
  expect(isMarked()).toBe(true);
  volume.bavail = sizes.reserveMiB;
  await expect.poll(isMarked, { timeout: 30_000 }).toBe(false);
});

// Which directories a container accepts, and that a refused one stays as it was.

import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { objectSettings } from "../../../settings/read.ts";
import { DATA_FORMAT, openDataDirectory } from "../../../tools/container/data-directory.ts";

const SHAPE = objectSettings({});

let directory: string;

beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
});

afterEach(async () => {
  await rm(directory, { recursive: true, force: true });
});

test("only one Halo can use a directory at a time", async () => {
  const first = await openDataDirectory(directory, SHAPE);
  await writeFile(path.join(first.temporary, "mine"), "");
  await expect(openDataDirectory(directory, SHAPE)).rejects.toThrow(
    /is in use by another Halo instance: stop it first/,
  );
  expect(await readdir(first.temporary)).toEqual(["mine"]);
  first.release();
  const second = await openDataDirectory(directory, SHAPE);
  expect(await readdir(second.temporary)).toEqual([]);
  second.release();
});

test("a folder tmp of the user is kept", async () => {
  await mkdir(path.join(directory, "tmp"));
  await writeFile(path.join(directory, "tmp/backup"), "");
  (await openDataDirectory(directory, SHAPE)).release();
  expect(await readdir(path.join(directory, "tmp"))).toEqual(["backup"]);
});

test("a directory of a newer Halo, or with a damaged format, is refused and unchanged", async () => {
  for (const [format, problem] of [
    [`${DATA_FORMAT + 1}\n`, /written by a newer Halo .*: start the newer image/],
    ["", /damaged/],
  ] as const) {
    await writeFile(path.join(directory, "format"), format);
    await expect(openDataDirectory(directory, SHAPE)).rejects.toThrow(problem);
    expect(await readFile(path.join(directory, "format"), "utf8")).toBe(format);
  }
  // The refusal has released the lock.
  await writeFile(path.join(directory, "format"), `${DATA_FORMAT}\n`);
  (await openDataDirectory(directory, SHAPE)).release();
});

test("a path that is no directory is refused with its reason", async () => {
  const file = path.join(directory, "file");
  await writeFile(file, "");
  await expect(openDataDirectory(file, SHAPE)).rejects.toThrow(/file cannot be used: /);
});

test("the data of `npm start` in several processes is refused, because the container would seem empty", async () => {
  await mkdir(path.join(directory, "data"));
  await writeFile(path.join(directory, "data", "regions"), "weur,weur,weur");
  await expect(openDataDirectory(directory, SHAPE)).rejects.toThrow("has the data of several local processes");
});

test("an upgrade marks the directory, so that the older Halo refuses it afterwards", async () => {
  await writeFile(path.join(directory, "format"), `${DATA_FORMAT - 1}\n`);
  (await openDataDirectory(directory, SHAPE)).release();
  expect(await readFile(path.join(directory, "format"), "utf8")).toBe(`${DATA_FORMAT}\n`);
});

test("a start with another cluster name is refused, because it would not find the data", async () => {
  (await openDataDirectory(directory, SHAPE)).release();
  await expect(openDataDirectory(directory, objectSettings({ HALO_CLUSTER: "other" }))).rejects.toThrow(
    "was created with HALO_CLUSTER=halo: start with this setting",
  );
  (await openDataDirectory(directory, objectSettings({ HALO_SHARDS: 8, HALO_REPLICAS: 1 }))).release();
});

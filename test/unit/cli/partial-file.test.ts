// A file is replaced completely or not at all.

import fs from "node:fs";
import { chmod, mkdtemp, readdir, readFile, rm, stat, symlink, writeFile } from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import path from "node:path";
import { beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { PartialFile, replaceFile, writeText } from "../../../cli/files/partial-file.ts";
import { HAS_FILE_MODES } from "../../support/file-modes.ts";

let file: string;

beforeEach(async () => {
  file = path.join(await mkdtemp(path.join(tmpdir(), "halo-test-")), "file");
  await writeFile(file, "old");
  return () => rm(path.dirname(file), { recursive: true });
});

async function opened(how: "create" | "reopen"): Promise<PartialFile> {
  const partial = await PartialFile[how](`${file}.partial`);
  onTestFinished(() => partial.handle.close());
  return partial;
}

function spyOnFsync() {
  const spy = vi.spyOn(fs, "fsync");
  syncBuiltinESMExports();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
  });
  return spy;
}

test("a failure halfway leaves only the earlier file", async () => {
  const replaced = replaceFile(file, (write) => write("half").then(() => Promise.reject(new Error("lost"))));
  await expect(replaced).rejects.toThrow("lost");
  expect([await readFile(file, "utf8"), await readdir(path.dirname(file))]).toEqual(["old", ["file"]]);
});

test("a file and its folder are flushed without the methods that file handles lack under Yarn's Plug'n'Play", async () => {
  const { handle } = await opened("create");
  for (const method of ["sync", "datasync", "utimes", "readv"]) {
    const lacking = vi.spyOn(Object.getPrototypeOf(handle), method).mockImplementation(() => {
      throw new Error("Method not implemented.");
    });
    onTestFinished(() => lacking.mockRestore());
  }
  const fsync = spyOnFsync();
  await writeText(file, "new");
  expect(await readFile(file, "utf8")).toBe("new");
  expect(fsync).toHaveBeenCalledTimes(2);
});

test("content that cannot be flushed is not renamed", async () => {
  const partial = await opened("create");
  spyOnFsync().mockImplementation((_, done) => done(new Error("ENOSPC")));
  await expect(partial.commit(file)).rejects.toThrow("ENOSPC");
  expect(await readFile(file, "utf8")).toBe("old");
});

test.runIf(HAS_FILE_MODES)("a link is followed, and the permissions stay", async () => {
  await chmod(file, 0o640);
  await symlink(file, `${file}.link`);
  await writeText(`${file}.link`, "new");
  expect([await readFile(file, "utf8"), (await stat(file)).mode & 0o777]).toEqual(["new", 0o640]);
});

test("race: an export does not publish the file of a second one that has started again", async () => {
  const first = await opened("create");
  await rm(`${file}.partial`);
  await opened("create");
  await expect(first.commit(file)).rejects.toThrow("another process");
});

test("race: an export does not change a file that a second one has continued or completed", async () => {
  const [first, second] = [await opened("create"), await opened("reopen")];
  await second.append("new");
  await expect(first.append("other")).rejects.toThrow("another process");
  const third = await opened("reopen");
  await second.commit(file);
  await expect(third.truncate(0)).rejects.toThrow("another process");
  expect(await readFile(file, "utf8")).toBe("new");
});

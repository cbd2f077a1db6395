// How `halo-cache` finds the clusters that run on this machine.

import { mkdir, mkdtemp, rm, stat, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { announce, findRunning } from "../../../cli/local/running.ts";
import { HAS_FILE_MODES } from "../../support/file-modes.ts";

const RUNNING = { url: "http://127.0.0.1:8787", token: "token-of-the-running" };
let home: string;

beforeEach(async () => {
  home = await mkdtemp(path.join(tmpdir(), "halo-test-"));
});

afterEach(async () => {
  await rm(home, { recursive: true, force: true });
});

test("findRunning finds a cluster from its start to its end; only its owner can read the file", async () => {
  const environment = { XDG_CONFIG_HOME: home };
  expect(await findRunning(environment)).toBeUndefined();
  const withdraw = await announce(RUNNING, environment);
  expect(await findRunning(environment)).toMatchObject(RUNNING);
  const { mode } = await stat(path.join(home, "halo", "running", `${process.pid}.json`));
  if (HAS_FILE_MODES) expect(mode & 0o077).toBe(0);
  await withdraw();
  expect(await findRunning(environment)).toBeUndefined();
});

test("findRunning prefers the cluster of the clone in which it is called, and otherwise the newest", async () => {
  const [halo, other] = [path.resolve("/halo"), path.resolve("/other")];
  const directory = path.join(home, "halo", "running");
  await mkdir(directory, { recursive: true });
  for (const [startedMs, pid, clone] of [
    [1, process.pid, halo],
    [2, process.ppid, other],
  ])
    await writeFile(path.join(directory, `${pid}.json`), JSON.stringify({ ...RUNNING, clone, startedMs }));
  const found = [halo, path.join(halo, "docs"), `${halo}-2`].map((cwd) => findRunning({ XDG_CONFIG_HOME: home }, cwd));
  expect((await Promise.all(found)).map((one) => one?.clone)).toEqual([halo, halo, other]);
});

test("findRunning ignores the file of a killed process, and files that describe no cluster", async () => {
  const directory = path.join(home, "halo", "running");
  await mkdir(directory, { recursive: true });
  // Higher than the largest process id of any system.
  await writeFile(path.join(directory, "999999999.json"), JSON.stringify({ ...RUNNING, startedMs: 1 }));
  await writeFile(path.join(directory, `${process.pid}.json`), "{");
  await writeFile(path.join(directory, "notes.txt"), "");
  // Process id 0 means the caller's own process group, which always exists.
  await writeFile(path.join(directory, "0.json"), JSON.stringify({ ...RUNNING, startedMs: 1 }));
  expect(await findRunning({ XDG_CONFIG_HOME: home })).toBeUndefined();
});

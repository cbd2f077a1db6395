// Records the machine and versions of a measurement. Figures without them cannot be compared.

import { execFileSync } from "node:child_process";
import { closeSync, fdatasyncSync, openSync, readFileSync, rmSync, writeSync } from "node:fs";
import { createRequire } from "node:module";
import { cpus, loadavg, release, totalmem } from "node:os";
import path from "node:path";
import { projectRoot } from "../../tools/local/project.ts";
import { UsageError } from "./command.ts";
import { median } from "./statistics.ts";

export type Machine = ReturnType<typeof machineOf>;

/**
 * Returns the machine, versions, commit and command of a measurement. `directory`: where the systems store their data.
 */
export function factsOf(directory: string) {
  const command = ["npm run bench --", ...process.argv.slice(2)].join(" ");
  return { machine: machineOf(directory), versions: versions(), commit: commit(), command };
}

/** The number of timed writes. This many are enough for a median, and take a fraction of a second. */
const SYNCED_WRITES = 30;
/** The size of SQLite's pages. */
const PAGE_BYTES = 4_096;

function machineOf(directory: string) {
  const processors = cpus();
  return {
    cpu: processors[0]?.model.trim() ?? "unknown",
    cores: processors.length,
    memory_gib: Math.round(totalmem() / 2 ** 30),
    kernel: release(),
    /**
     * Load average of the minute before the run. It shows whether other programs were running, which distort some
     * figures.
     */
    load_average: Math.round((loadavg()[0] ?? 0) * 10) / 10,
    /** File system of the systems' data. The duration of its fsync dominates the cost of a write. */
    filesystem: execFileSync("df", ["--output=fstype", directory], { encoding: "utf8" }).split("\n")[1] ?? "unknown",
    /**
     * Duration of one synced write of a page before the run. On a shared disk, it can be ten times longer at other
     * times.
     */
    fsync_ms: Math.round(syncedWriteMs(directory) * 100) / 100,
  };
}

/** Returns the median time for appending and syncing one page. */
function syncedWriteMs(directory: string): number {
  const file = path.join(directory, "fsync-probe");
  const page = Buffer.alloc(PAGE_BYTES, 1);
  const descriptor = openSync(file, "w");
  try {
    const times = Array.from({ length: SYNCED_WRITES }, () => {
      const startMs = performance.now();
      writeSync(descriptor, page);
      fdatasyncSync(descriptor);
      return performance.now() - startMs;
    });
    return median(times);
  } finally {
    closeSync(descriptor);
    rmSync(file);
  }
}

/** Throws `UsageError` if the file system is in memory. */
export function assertRealDisk({ filesystem }: Machine): void {
  if (filesystem !== "tmpfs" && filesystem !== "ramfs") return;
  throw new UsageError(`the data would be on ${filesystem}, where fsync is free: choose a disk with --dir`);
}

function versions(): Record<string, string> {
  const { resolve } = createRequire(path.join(projectRoot, "package.json"));
  const packages = ["workerd", "miniflare"].map((name) => {
    const { version } = JSON.parse(readFileSync(resolve(`${name}/package.json`), "utf8")) as { version: string };
    return [name, version];
  });
  return { node: process.versions.node, ...Object.fromEntries(packages) };
}

/** Returns the commit's id, with `+changes` if the working tree differs from it; `unknown` outside a repository. */
function commit(): string {
  try {
    const git = (...args: string[]) =>
      execFileSync("git", args, { cwd: projectRoot, encoding: "utf8", stdio: ["ignore", "pipe", "ignore"] }).trim();
    const id = git("rev-parse", "HEAD");
    return git("status", "--porcelain") === "" ? id : `${id}+changes`;
  } catch {
    return "unknown";
  }
}

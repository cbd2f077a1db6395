// Checks and ends processes by their id. Pass `killNow` and `signal` only ids of processes that this program started.

import { execFileSync } from "node:child_process";
import { readdirSync, readlinkSync } from "node:fs";
import { isAlive } from "../../../cli/local/is-alive.ts";
import { until } from "../until.ts";

/** The time in which a killed process must disappear. That takes milliseconds, or longer on a busy machine. */
const GONE_TIMEOUT_MS = 10_000;

/** Ends the process at once. Does nothing if it has already ended. */
export function killNow(pid: number): void {
  signal(pid, "SIGKILL");
}

/** Sends the signal. Returns false if the process has already ended. */
export function signal(pid: number, name: NodeJS.Signals): boolean {
  try {
    process.kill(pid, name);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ESRCH") return false;
    throw error;
  }
}

/** Returns the paths of the files that the process has open. Throws if it has ended. */
export function openFilesOf(pid: number): readonly string[] {
  if (process.platform !== "linux") {
    const fields = execFileSync("lsof", ["-nP", "-Fn", "-p", String(pid)], { encoding: "utf8" }).split("\n");
    return fields.flatMap((field) => (field.startsWith("n") ? [field.slice(1)] : []));
  }
  return readdirSync(`/proc/${pid}/fd`).flatMap((descriptor) => {
    try {
      return [readlinkSync(`/proc/${pid}/fd/${descriptor}`)];
    } catch (error) {
      // Skips a file that the process has closed since the list was read.
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return [];
      throw error;
    }
  });
}

export async function untilGone(pids: readonly number[]): Promise<void> {
  await until(`processes ${pids.join(", ")} gone`, () => pids.every((pid) => !isAlive(pid)), {
    timeoutMs: GONE_TIMEOUT_MS,
    everyMs: 2,
  });
}

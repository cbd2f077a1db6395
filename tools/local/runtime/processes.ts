// Checks and ends processes by their id. Pass `killNow` and `signal` only ids of processes that this program started.

import { readFileSync } from "node:fs";
import { until } from "../until.ts";

/** The time in which a killed process must disappear. That takes milliseconds, or longer on a busy machine. */
const GONE_TIMEOUT_MS = 10_000;

/**
 * Whether a process with this id runs. A zombie does not count: it is dead, but its parent has not read its exit
 * status. In some containers, the first process never reads the status of orphans, so they stay zombies for ever.
 */
export function isAlive(pid: number): boolean {
  // Ids up to 0 stand for process groups.
  if (!(pid > 0)) return false;
  try {
    process.kill(pid, 0);
  } catch (error) {
    // EPERM means that the process runs, but belongs to another user.
    if ((error as NodeJS.ErrnoException).code !== "EPERM") return false;
  }
  const state = processState(pid);
  return state !== "Z" && state !== "X";
}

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

export async function untilGone(pids: readonly number[]): Promise<void> {
  await until(`processes ${pids.join(", ")} gone`, () => pids.every((pid) => !isAlive(pid)), {
    timeoutMs: GONE_TIMEOUT_MS,
    everyMs: 2,
  });
}

/** Returns the state letter from Linux's /proc, such as "Z" for a zombie. Undefined on other systems. */
function processState(pid: number): string | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
    // The state follows the process's name, which is in parentheses and may itself contain parentheses.
    return stat.slice(stat.lastIndexOf(")") + 2).charAt(0);
  } catch {
    return undefined;
  }
}

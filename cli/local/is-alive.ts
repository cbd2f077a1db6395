// Checks a process by its id.

import { readFileSync } from "node:fs";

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

// Checks and ends processes by their id. Pass `killNow` and `signal` only ids of processes that this program started.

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

export async function untilGone(pids: readonly number[]): Promise<void> {
  await until(`processes ${pids.join(", ")} gone`, () => pids.every((pid) => !isAlive(pid)), {
    timeoutMs: GONE_TIMEOUT_MS,
    everyMs: 2,
  });
}

// Reads the CPU time of other processes from Linux's /proc. On a shared machine, it varies less than requests per
// second. All functions throw if a process has ended.

import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { sum } from "./statistics.ts";

/** Unit of the times in /proc/<pid>/stat (USER_HZ). It is 100 on every common machine. */
const TICKS_PER_SECOND = 100;
/** Position of utime, field 14 in proc(5), among the fields after the process's name. */
const USER_TIME_FIELD = 11;
/** Position of stime, field 15. */
const SYSTEM_TIME_FIELD = 12;

/** User and system time that the processes have used so far. */
export function cpuSecondsOf(pids: readonly number[]): number {
  return sum(pids.map((pid) => cpuSecondsFrom(readFileSync(`/proc/${pid}/stat`, "latin1"))));
}

/** The CPU time of a process's main thread, which is exact to well under a millisecond. */
export async function mainThreadCpuMs(pid: number | undefined): Promise<number> {
  const read = (file: string) => readFileSync(`/proc/${pid}/task/${pid}/${file}`, "latin1");
  // Waits until the thread is idle, because the kernel's figure lags behind until then.
  while (/\) [RD] /.test(read("stat"))) await sleep(2);
  return Number.parseInt(read("schedstat"), 10) / 1e6;
}

export function cpuSecondsFrom(stat: string): number {
  // The name is in parentheses, and may itself contain spaces and parentheses.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return found(Number(fields[USER_TIME_FIELD]) + Number(fields[SYSTEM_TIME_FIELD]), stat) / TICKS_PER_SECOND;
}

function found(number: number, text: string): number {
  if (!Number.isFinite(number)) throw new Error(`/proc is not as expected: ${text}`);
  return number;
}

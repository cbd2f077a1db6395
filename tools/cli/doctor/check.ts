// Pure. The result of a check: its verdict, what it found, and what to do.

import type { ExitCode } from "../exit.ts";

export type Verdict = "pass" | "warn" | "fail" | "skip";

export interface Check {
  readonly name: string;
  readonly verdict: Verdict;
  readonly text: string;
  /** What the user should do. Absent if the check passed. */
  readonly advice?: string | undefined;
  /** The exit code of the command, if this is the first check that failed. Default: 1. */
  readonly exitCode?: ExitCode | undefined;
}

export function pass(name: string, text: string): Check {
  return { name, verdict: "pass", text };
}

export function warn(name: string, text: string, advice: string): Check {
  return { name, verdict: "warn", text, advice };
}

export function fail(name: string, text: string, advice: string, exitCode?: ExitCode): Check {
  return { name, verdict: "fail", text, advice, exitCode };
}

export function skip(name: string, text: string): Check {
  return { name, verdict: "skip", text };
}

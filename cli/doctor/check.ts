// Pure. The result of a check: its verdict, what it found, and what to do.

import type { ExitCode } from "../exit.ts";
import { plural } from "../terminal/units.ts";

export type Verdict = "pass" | "warn" | "fail" | "skip";

export interface Check {
  readonly name: string;
  /** The home that was checked. It is absent if there is only one home, or if the check covers the whole deployment. */
  readonly home?: string;
  readonly verdict: Verdict;
  readonly text: string;
  /** What the user should do. Absent if the check passed. */
  readonly advice?: string | undefined;
  /** The exit code of the command, if this is the first check that failed. Default: 1. */
  readonly exitCode?: ExitCode | undefined;
}

/**
 * Assigns a check to one home, and adds --home to the commands in its advice. They would otherwise change the main
 * home.
 */
export function inHome(check: Check, home: string): Check {
  return { ...check, home, advice: check.advice?.replaceAll(/`(npx halo-cache [^`]*)`/g, `\`$1 --home ${home}\``) };
}

/** The checks that speak of terms, epochs, slots, the log or compaction. */
const INTERNAL = new Set([
  "format",
  "topology",
  "commits",
  "replication",
  "leaders",
  "lag",
  "slot ownership",
  "moves",
  "erasure",
]);

/** Replaces the internal checks that have passed with one line for each home. */
export function withoutInternals(checks: readonly Check[]): Check[] {
  const passed = checks.filter(({ name, verdict }) => verdict === "pass" && INTERNAL.has(name));
  return checks.flatMap((check) => {
    if (!passed.includes(check)) return [check];
    const ofHome = passed.filter(({ home }) => home === check.home);
    const text = `${plural(ofHome.length, "check")} passed; --verbose lists them`;
    return check === ofHome.at(-1) ? [{ ...check, name: "internals", text }] : [];
  });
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

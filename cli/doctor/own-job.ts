// Finds a job of the user that Halo's cron trigger would start. It matches text, in the entry file and in the files
// that the entry file imports directly.

import path from "node:path";
import { SEPARATE_CRON } from "../init/entry-lines.ts";
import { HEALTH_CHECK_CRON } from "../init/requirements.ts";
import { type Entry, withoutComments } from "../project/entry.ts";
import { textOf } from "../project/files.ts";

/** Code that chooses by the trigger: a comparison, a `switch`, or a lookup in a table. */
const DISPATCH = /\bcron\s*[!=]==?|[!=]==?\s*[\w.]*\bcron\b|\bswitch\s*\([^)]*\bcron\b|\[[\w.]*\bcron\]|\.cron\.\w+\(/;
const CALL = String.raw`\w+\.waitUntil\(\s*\w+\.scheduled\([^()]*\)\s*\)`;
/**
 * Matches the line that `init` prints for a shared trigger. Unless it has `else` or `return`, the user's job runs after
 * that line.
 */
const SHARING = new RegExp(
  String.raw`\bcron\s*===\s*["'][^"']*["']\s*\)\s*(?:${CALL}|\{\s*${CALL}[\s;]*\})(?![\s;]*else\b)`,
  "g",
);
const ENDINGS = ["", ".ts", ".tsx", ".js", ".mjs", "/index.ts", "/index.js"];

/**
 * Returns Halo's trigger if it would also run the user's job, because the handler does not check which trigger has
 * fired. `directory` is the folder of the configuration.
 */
export async function triggerOfOwnJob(
  crons: readonly unknown[],
  { scheduled: handler, code, main }: Entry,
  directory: string,
): Promise<string | undefined> {
  const trigger = [SEPARATE_CRON, HEALTH_CHECK_CRON].find((cron) => crons.includes(cron));
  if (trigger === undefined || handler === "halo" || handler === "none") return undefined;
  // The user may have a job even if Halo's trigger is the only one listed, because the job's trigger may have been set
  // in the dashboard.
  const hasJob = crons.length > 1 || (trigger === SEPARATE_CRON && /\bscheduled\b/.test(code));
  if (!hasJob) return undefined;
  const sources = [code, ...(await importedBy(code, path.dirname(path.resolve(directory, main))))];
  const text = sources.join("\n").replaceAll(SHARING, "");
  const isNamed = (cron: unknown) => text.includes(String(cron));
  // The code must name Halo's trigger, or all other triggers. Otherwise a job would be in an `else` branch, which
  // Halo's trigger reaches too.
  const isKeptApart = isNamed(trigger) || crons.every((cron) => cron === trigger || isNamed(cron));
  return DISPATCH.test(text) && isKeptApart ? undefined : trigger;
}

async function importedBy(code: string, directory: string): Promise<readonly string[]> {
  const names = Array.from(code.matchAll(/\bfrom\s*["'](\.[^"']*)["']/g), ([, name = ""]) => name.replace(/\.js$/, ""));
  const files = names.flatMap((name) => ENDINGS.map((ending) => path.resolve(directory, name + ending)));
  const texts = await Promise.all(files.map((file) => textOf(file).catch(() => undefined)));
  return texts.map((text) => withoutComments(text ?? ""));
}

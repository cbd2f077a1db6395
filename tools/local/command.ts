// What the commands of this folder share: they parse arguments, end by a signal, and print a user's errors as one line.

import { type ParseArgsOptionsConfig, parseArgs } from "node:util";
import { ConfigError } from "./config-error.ts";

/** An invalid option. The message is one line for the user. */
export class UsageError extends Error {
  override readonly name = "UsageError";
}

/**
 * Returns the options of the command line. Throws if an option with a value is repeated, because only its last value
 * would count.
 */
export function parseOptions<const Options extends ParseArgsOptionsConfig>(options: Options) {
  const { values, tokens } = parseArgs({ options, tokens: true });
  const names = tokens.flatMap((token) => (token.kind === "option" && token.value !== undefined ? [token.name] : []));
  const repeated = names.find((name, at) => names.indexOf(name) !== at);
  if (repeated !== undefined) throw new UsageError(`--${repeated} is repeated, but takes one value: pass it once`);
  return values;
}

export function parsePort(text: string | undefined): number | undefined {
  return text === undefined ? undefined : parseCount("--port", text, { min: 1, max: 65_535 });
}

export function parseCount(option: string, text: string, { min, max }: { min: number; max: number }): number {
  const count = /^\d{1,9}$/.test(text) ? Number(text) : Number.NaN;
  if (!(count >= min && count <= max)) {
    throw new UsageError(`${option} is "${text}": expected a whole number from ${min} to ${max}`);
  }
  return count;
}

/** How often a command that npm has started checks whether npm still runs. */
const PARENT_CHECK_MS = 500;

/**
 * Resolves with the signal's name when the user or the system asks the command to end. SIGTERM to `npm start` ends npm
 * and its shell, but does not reach the command. So the command also ends when it has lost its parent process.
 */
export function untilAskedToEnd(): Promise<string> {
  return new Promise((resolve) => {
    for (const name of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.once(name, () => resolve(name));
    if (process.env.npm_lifecycle_event === undefined) return;
    const startedBy = process.ppid;
    const check = setInterval(() => {
      if (process.ppid === startedBy) return;
      clearInterval(check);
      resolve("SIGTERM");
    }, PARENT_CHECK_MS);
    check.unref();
  });
}

/**
 * Runs a command and sets the exit status. Prints a user error as one line, and any other error with its stack.
 * `usage`: the text that `--help` prints instead of running the command.
 */
export async function runCommand(usage: string, main: () => Promise<number>): Promise<void> {
  if (process.argv.slice(2).some((argument) => argument === "--help" || argument === "-h")) {
    console.log(usage);
    return;
  }
  try {
    process.exitCode = await main();
  } catch (error) {
    console.error(isUserError(error) ? `halo: ${error.message}` : error);
    process.exitCode = 1;
  }
}

function isUserError(error: unknown): error is Error {
  if (error instanceof ConfigError || error instanceof UsageError) return true;
  // Errors of node:util's parseArgs have such a code. Their messages name the invalid option.
  return error instanceof TypeError && String((error as NodeJS.ErrnoException).code).startsWith("ERR_PARSE_ARGS");
}

// Runs a command inside the test's process, and returns what it printed.

import { PassThrough } from "node:stream";
import type { Environment } from "../../cli/connection.ts";
import { createProgram } from "../../cli/program.ts";
import { run } from "../../cli/run.ts";
import type { Surroundings } from "../../cli/session.ts";

export interface Ran {
  readonly status: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** A line, or a function that is called when the question is asked and returns the line. */
export type Answer = string | (() => string);

/** `answers`: typed at a terminal, one line each; absent: there is no terminal. */
export async function halo(
  args: readonly string[],
  answers?: readonly Answer[],
  environment: Environment = {},
): Promise<Ran> {
  const printed = { stdout: "", stderr: "" };
  const isTTY = answers !== undefined;
  const left = [...(answers ?? [])];
  const stdin = Object.assign(new PassThrough(), { isTTY });
  const type = (answer: Answer) => stdin.write(`${typeof answer === "string" ? answer : answer()}\n`);
  const stream = (name: "stdout" | "stderr") => ({
    ...{ isTTY: isTTY && name === "stderr", columns: 120, on: () => undefined, removeListener: () => undefined },
    write: (text: string) => {
      printed[name] += text;
      // A question ends with its usual answer in brackets.
      if (name === "stderr" && /\[[^\]]*\]:? $/.test(text)) setImmediate(() => type(left.shift() ?? ""));
      return true;
    },
  });
  const surroundings = {
    stdin,
    stdout: stream("stdout"),
    stderr: stream("stderr"),
    environment,
    signal: new AbortController().signal,
  } as unknown as Surroundings;
  const status = await run(createProgram(surroundings), surroundings, args);
  return { status, ...printed };
}

// Asks questions at a terminal. Questions go to standard error, because standard output may be a file.

import { createInterface } from "node:readline/promises";
import { CliError, EXIT } from "../exit.ts";
import type { Stream } from "./output.ts";

interface Asked {
  readonly stdin: NodeJS.ReadStream;
  readonly stderr: Stream;
  readonly signal: AbortSignal;
}

export async function ask({ stdin, stderr, signal }: Asked, question: string): Promise<string> {
  const lines = createInterface({ input: stdin, output: stderr, terminal: stdin.isTTY });
  try {
    return (await answered(lines.question(question, { signal }), lines)).trim();
  } finally {
    lines.close();
  }
}

/**
 * Returns the answer. Rejects if the user presses Ctrl-C or Ctrl-D, because the line reader gets these keys, and not
 * the process.
 */
function answered(answer: Promise<string>, lines: ReturnType<typeof createInterface>): Promise<string> {
  return new Promise((resolve, reject) => {
    lines.once("close", () => reject(new CliError(EXIT.interrupted, "cancelled; nothing was changed")));
    answer.then(resolve, reject);
  });
}

// Decides whether a command may wait for a person. Some CI systems give a job a terminal at which no person types.
// Wrangler reads the variable CI itself, and then neither asks a question nor starts a login.

import type { Stream } from "./output.ts";

interface Terminal {
  readonly stdin: NodeJS.ReadStream;
  readonly stderr: Stream;
  readonly environment: { readonly CI?: string | undefined };
}

/** Whether the variable CI is `true`, in any case, or `1`. */
export function isCi(environment: Terminal["environment"]): boolean {
  return /^(true|1)$/i.test(environment.CI ?? "");
}

/** Whether a command may ask a question. That needs a terminal outside CI, whose input has not been read to its end. */
export function isInteractive({ stdin, stderr, environment }: Terminal): boolean {
  return stdin.isTTY && !stdin.destroyed && stderr.isTTY && !isCi(environment);
}

// Runs a command of the CLI against a simulated deployment.

import { PassThrough } from "node:stream";
import { vi } from "vitest";
import type { Environment } from "../../../cli/connection.ts";
import { createProgram } from "../../../cli/program.ts";
import { run } from "../../../cli/run.ts";
import type { Surroundings } from "../../../cli/session.ts";
import type { Fetch } from "../../../client/wire/transport.ts";
import { ORIGIN, TOKEN } from "./deployment.ts";

interface Reached {
  readonly deployment: { readonly fetch: Fetch };
  /** The variables of the command's process. Default: HALO_URL and HALO_TOKEN for the deployment. */
  readonly environment?: Environment;
}

/** Returns the exit code, and what the command has printed. `output` has both streams, as on a terminal. */
export async function runCli(
  { deployment, environment }: Reached,
  args: readonly string[],
  token = TOKEN,
  signal = new AbortController().signal,
) {
  const printed = { stdout: "", stderr: "", output: "" };
  const stream = (name: "stdout" | "stderr") =>
    Object.assign(new PassThrough(), {
      write(text: string) {
        printed[name] += text;
        printed.output += text;
        return true;
      },
    });
  const surroundings = {
    stdin: {},
    stdout: stream("stdout"),
    stderr: stream("stderr"),
    environment: environment ?? { HALO_URL: ORIGIN, HALO_TOKEN: token },
    signal,
  } as unknown as Surroundings;
  vi.stubGlobal("fetch", (url: string, init: RequestInit) => deployment.fetch(url, init));
  try {
    return { status: await run(createProgram(surroundings), surroundings, args), ...printed };
  } finally {
    vi.unstubAllGlobals();
  }
}

// How a job reaches Halo from outside the Worker: with an HTTP batch, or with the CLI.

import { writeFileSync } from "node:fs";
import path from "node:path";
import { PassThrough } from "node:stream";
import { createProgram } from "../../cli/program.ts";
import { run } from "../../cli/run.ts";
import type { Surroundings } from "../../cli/session.ts";
import { TOKEN } from "../../test/support/platform/deployment.ts";
import { check, type Stores } from "./jobs.ts";

/** The process's `fetch` must reach `url`. The CLI exports to `file`, and imports it. */
export function outside(url: string, file: string): Pick<Stores, "batch" | "cli"> {
  return {
    async batch(operations) {
      const headers = { Authorization: `Bearer ${TOKEN}`, "Content-Type": "application/json" };
      const reply = await fetch(`${url}/v1/batch`, { method: "POST", headers, body: JSON.stringify({ operations }) });
      const { results } = (await reply.json()) as { results: { status: number }[] };
      check(results.filter(({ status }) => status < 300).length === operations.length);
    },
    async cli(command, options, content) {
      if (content !== undefined) writeFileSync(file, content);
      const [stdout, stderr] = [new PassThrough().resume(), new PassThrough()];
      const environment = { HALO_URL: url, HALO_TOKEN: TOKEN, XDG_CONFIG_HOME: path.dirname(file) };
      const { signal } = new AbortController();
      const surroundings = { stdin: {}, stdout, stderr, environment, signal } as unknown as Surroundings;
      const status = await run(createProgram(surroundings), surroundings, [command, file, ...options]);
      if (status !== 0) throw new Error(`${command} has failed: ${stderr.read()}`);
    },
  };
}

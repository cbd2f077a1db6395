// One workerd process, which runs the files that build.ts has written beside this one. The container does not use
// Miniflare: loading it takes longer than starting Halo, and it opens two more ports for developer tools.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import path from "node:path";
import { createInterface } from "node:readline";
import type { DataDirectory } from "./data-directory.ts";
import { logLine } from "./log.ts";

export interface RuntimeOptions {
  readonly port: number;
  readonly data: DataDirectory;
  /** The environment of the process, with the settings. */
  readonly environment: NodeJS.ProcessEnv;
}

export class Runtime {
  readonly #child: ChildProcess;
  /** Resolves with the exit status or the signal, after the last line of the process is logged. */
  readonly ended: Promise<number | string>;

  constructor({ port, data, environment }: RuntimeOptions) {
    const places = [`--socket-addr=http=*:${port}`, `--directory-path=databases=${data.databases}`];
    const args = ["serve", ...places, path.join(import.meta.dirname, "runtime.capnp")];
    const child = spawn(path.join(import.meta.dirname, "bin/workerd"), args, {
      // Gives workerd its own process group. Otherwise Ctrl-C would end it before its requests have finished.
      detached: true,
      env: { ...environment, TMPDIR: data.temporary },
      stdio: ["ignore", "pipe", "pipe"],
    });
    for (const input of [child.stdout, child.stderr]) createInterface({ input }).on("line", logLine);
    this.#child = child;
    this.ended = once(child, "close").then(([status, signal]) => status ?? signal);
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  /** Ends the process. It accepts no new connections; requests that have begun get `timeoutMs` to finish. */
  async drain(timeoutMs: number): Promise<void> {
    this.#child.kill("SIGTERM");
    const timer = setTimeout(() => this.#child.kill("SIGKILL"), timeoutMs);
    await this.ended.finally(() => clearTimeout(timer));
  }
}

// Runs the tests of one Vitest project in a child process, which it kills and replaces if a mutant makes it hang.

import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import path from "node:path";
import { killNow } from "../../tools/local/runtime/processes.ts";
import type { RunRequest, RunResult } from "./runner-process.ts";

const START_MS_MAX = 120_000;

export class Runner {
  readonly #sandbox: string;
  readonly #project: string;
  #child: ChildProcess | undefined;

  constructor(sandbox: string, project: string) {
    this.#sandbox = sandbox;
    this.#project = project;
  }

  /** Resolves with "timeout" after `timeoutMs`. Rejects if Vitest itself fails. */
  async run(request: RunRequest, timeoutMs: number): Promise<RunResult | "timeout"> {
    const child = this.#child ?? (await this.#start());
    child.send(request);
    const result = await nextMessage<RunResult>(child, timeoutMs);
    if (result === "timeout") this.stop();
    return result;
  }

  /** Kills the process with its workers. */
  stop(): void {
    if (this.#child?.pid !== undefined) killNow(-this.#child.pid);
    this.#child = undefined;
  }

  async #start(): Promise<ChildProcess> {
    const script = path.join(this.#sandbox, "test/mutation/runner-process.ts");
    // Files that the tests leave behind when they are killed disappear with the sandbox. Property tests run at full
    // length, as in the gate, so that a mutant does not survive only because the search was short.
    const env = { TEST_EFFORT: "1", ...process.env, TMPDIR: path.join(this.#sandbox, "tmp") };
    const stdio = ["ignore", "ignore", "inherit", "ipc"] as const;
    this.#child = fork(script, [this.#project], { cwd: this.#sandbox, env, detached: true, stdio: [...stdio] });
    if ((await nextMessage(this.#child, START_MS_MAX)) === "timeout") throw new Error("Vitest did not start in time");
    return this.#child;
  }
}

async function nextMessage<T>(child: ChildProcess, timeoutMs: number): Promise<T | "timeout"> {
  const done = new AbortController();
  const signal = AbortSignal.any([done.signal, AbortSignal.timeout(Math.ceil(timeoutMs))]);
  const exited = once(child, "exit", { signal }).then(([status]) => {
    throw new Error(`Vitest ended with status ${status}`);
  });
  try {
    const [message] = await Promise.race([once(child, "message", { signal }), exited]);
    return message as T;
  } catch (error) {
    if (signal.aborted) return "timeout";
    throw error;
  } finally {
    done.abort();
  }
}

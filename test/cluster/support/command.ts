// Runs a command of the project as a user would, in a process group of its own, so that the test can press Ctrl-C, and so
// that nothing which the command started outlives the test.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { projectRoot } from "../../../tools/local/project.ts";
import { until } from "../../../tools/local/until.ts";
import type { Environment } from "../../support/home.ts";

/** An npm script on a busy machine: npm, Node, Wrangler's parser and workerd start one after the other. */
const OUTPUT_TIMEOUT_MS = 90_000;
/** Only ends a command that hangs. The longest ones take half a minute, and several times that on a busy machine. */
const RUN_TIMEOUT_MS = 240_000;
const END_TIMEOUT_MS = 20_000;

export class Command {
  readonly #line: string;
  readonly #child: ChildProcess;
  #output = "";
  #standardOutput = "";
  /** Race: the last output may be read after the process has exited. Only now is it complete. */
  #isClosed = false;

  constructor(
    command: string,
    args: readonly string[],
    environment: Environment = {},
    cwd: string = projectRoot,
    input: "ignore" | "pipe" = "ignore",
  ) {
    this.#line = [command, ...args].join(" ");
    this.#child = spawn(command, args, {
      cwd,
      detached: true,
      env: { ...process.env, ...environment },
      stdio: [input, "pipe", "pipe"],
    });
    this.#child.stdout?.setEncoding("utf8").on("data", (text: string) => {
      this.#output += text;
      this.#standardOutput += text;
    });
    this.#child.stderr?.setEncoding("utf8").on("data", (text: string) => {
      this.#output += text;
    });
    this.#child.on("close", () => {
      this.#isClosed = true;
    });
  }

  /** Runs a shell's line in a pseudo-terminal, which `script` of util-linux provides. */
  static inTerminal(line: string, environment: Environment = {}): Command {
    return new Command(
      "script",
      ["-qfec", line, "/dev/null"],
      { SHELL: "/bin/sh", ...environment },
      projectRoot,
      "pipe",
    );
  }

  /** Types into the terminal of `inTerminal`. */
  type(keys: string): void {
    this.#child.stdin?.write(keys);
  }

  get pid(): number {
    if (this.#child.pid === undefined) throw new Error(`${this.#line} was not started`);
    return this.#child.pid;
  }

  /** Standard output and standard error as they came. */
  get output(): string {
    return this.#output;
  }

  /** Standard output alone: what a program writes there is not cut in two by what it says on the side. */
  get standardOutput(): string {
    return this.#standardOutput;
  }

  get hasEnded(): boolean {
    return this.#child.exitCode !== null || this.#child.signalCode !== null;
  }

  /** Resolves with the match; throws with the whole output where the command ends, or time does, without it. */
  async untilOutput(pattern: RegExp, timeoutMs = OUTPUT_TIMEOUT_MS): Promise<RegExpExecArray> {
    try {
      const found = await until(
        `${pattern} printed`,
        () => pattern.exec(this.#output) ?? (this.#isClosed ? "ended" : undefined),
        { timeoutMs },
      );
      if (found !== "ended") return found;
    } catch (error) {
      throw new Error(`${this.#line}: ${error instanceof Error ? error.message : error}\n${this.#output}`);
    }
    throw new Error(`${this.#line} ended without printing ${pattern}\n${this.#output}`);
  }

  /** Resolves with the exit status, or the signal that ended it. */
  async untilEnd(timeoutMs = RUN_TIMEOUT_MS): Promise<number | NodeJS.Signals | null> {
    if (!this.#isClosed) await once(this.#child, "close", { signal: AbortSignal.timeout(timeoutMs) });
    return this.#child.exitCode ?? this.#child.signalCode;
  }

  /** What a terminal does: the signal goes to every process of the foreground group. */
  pressCtrlC(): void {
    process.kill(-this.pid, "SIGINT");
  }

  /** Ends the whole group if it has not ended by itself. For `afterAll`: what has ended is fine. */
  async dispose(): Promise<void> {
    if (this.hasEnded) return;
    process.kill(-this.pid, "SIGKILL");
    await until(`${this.#line} gone`, () => this.hasEnded, { timeoutMs: END_TIMEOUT_MS });
  }
}

/** Runs a line as it would be pasted into a shell; `output` is what it wrote to standard output. */
export async function pasteIntoShell(
  line: string,
): Promise<{ status: number | NodeJS.Signals | null; output: string }> {
  const command = new Command("sh", ["-c", line]);
  const status = await command.untilEnd();
  return { status, output: command.standardOutput };
}

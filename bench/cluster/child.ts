// A server that the benchmark has started. Its data is thrown away, so it is always ended with SIGKILL.

import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, mkdirSync, openSync } from "node:fs";
import path from "node:path";
import type { Service } from "../harness/system.ts";

export interface ChildPlan {
  readonly name: string;
  readonly url: string;
  /** Its working and home directory, which also gets its log. */
  readonly directory: string;
  readonly program: string;
  readonly args: readonly string[];
  /** Its whole environment, apart from PATH and HOME. The user's AWS_* variables must not reach it. */
  readonly variables: Readonly<Record<string, string>>;
  /** Runs after the process was killed. It must be synchronous, because it may run while this process exits. */
  readonly cleanUp?: () => void;
}

export interface Child extends Service {
  readonly process: ChildProcess;
}

export function startChild({ name, url, directory, program, args, variables, cleanUp }: ChildPlan): Child {
  mkdirSync(directory, { recursive: true });
  const logFile = path.join(directory, "output");
  const log = openSync(logFile, "a");
  const env = { PATH: process.env.PATH, HOME: directory, ...variables };
  // Detached, so that signals of the terminal do not reach it.
  const child = spawn(program, args, { cwd: directory, env, stdio: ["ignore", log, log], detached: true });
  closeSync(log);
  const ended = new Promise((resolve) => child.once("exit", resolve).once("error", resolve));
  const kill = () => {
    child.kill("SIGKILL");
    cleanUp?.();
  };
  // Also kills the child on exit, because a second Ctrl-C or an uncaught error ends the command without `stop`.
  process.once("exit", kill);
  const stop = async () => {
    process.off("exit", kill);
    kill();
    await ended;
  };
  return { name, url, pids: child.pid === undefined ? [] : [child.pid], logFile, process: child, stop };
}

export function hasEnded({ process }: Child): boolean {
  return process.exitCode !== null || process.signalCode !== null;
}

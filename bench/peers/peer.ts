// Other systems that do part of what Halo does, from their Debian packages. Each runs only for this benchmark, on free
// ports of loopback, with its files in the run's directory, and is ended by process id. Systems that are not installed
// are skipped.

import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { closeSync, mkdirSync, openSync, readFileSync } from "node:fs";
import { connect } from "node:net";
import path from "node:path";
import { isAlive } from "../../cli/local/is-alive.ts";
import type { LoadTarget, Workload } from "../../tools/load/workload.ts";
import { LOOPBACK } from "../../tools/local/ports.ts";
import { killNow, signal, untilGone } from "../../tools/local/runtime/processes.ts";
import { until } from "../../tools/local/until.ts";
import type { Service } from "../harness/system.ts";
import { DATA } from "../mixes/catalogue.ts";
import { constantGets, type Dialect } from "../mixes/dialect.ts";
import { Mix } from "../mixes/mix.ts";

export interface Peer extends Service {
  readonly target: LoadTarget;
  readonly version: string;
  readonly reads: () => Workload;
  /** Returns a workload of writes. A system that only serves reads does not have this method. */
  readonly writes?: () => Workload;
}

/** Describes a peer and how to start it. */
interface PeerPlan {
  readonly name: string;
  readonly program: string;
  readonly versionFlag: string;
  /** Starts the processes. Resolves with the URL when the peer answers. `data`: a directory for this peer alone. */
  readonly start: (run: (program: string, args: readonly string[]) => ChildProcess, data: string) => Promise<string>;
  /** The requests that read and write the peer's values. A peer without them is a cache of the constant Worker. */
  readonly dialect?: Dialect;
}

/** The environment of the peers. Its PATH also has the directories of servers, which the PATH of a user often lacks. */
const ENVIRONMENT = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin:/usr/local/sbin` };
const START_TIMEOUT_MS = 30_000;
const STOP_TIMEOUT_MS = 5_000;
/**
 * The name of an nginx process that ends one minute after the start. Its CPU time is never counted, because it cannot
 * be read after the end.
 */
const PASSING = "cache loader";

/** Starts a peer. If it accepts writes, loads the data set. Resolves with undefined if the peer is not installed. */
export async function startPeer(directory: string, plan: PeerPlan): Promise<Peer | undefined> {
  const { name, program, versionFlag, dialect } = plan;
  const version = versionOf(program, versionFlag);
  if (version === undefined) return undefined;
  const data = path.join(directory, name);
  mkdirSync(data, { recursive: true });
  const logFile = path.join(data, "output");
  const started: number[] = [];
  const run = (program: string, args: readonly string[]): ChildProcess => {
    const log = openSync(logFile, "a");
    // Detached, so that signals of the terminal do not reach it.
    const child = spawn(program, args, { env: ENVIRONMENT, stdio: ["ignore", log, log], detached: true });
    closeSync(log);
    const { pid } = child;
    if (pid === undefined) throw new Error(`${program} did not start`);
    started.push(pid);
    // Forgets a process that has ended. The system may reuse its id, and `stop` would then end an unrelated process.
    return child.once("exit", () => started.splice(started.indexOf(pid), 1));
  };
  // Kills the peer's processes on exit. Otherwise they would keep running if Ctrl-C ended the command during the peer's
  // start, before the caller can stop it.
  const killAll = () => started.forEach(killNow);
  process.once("exit", killAll);
  const stop = () => stopAll(started).finally(() => process.off("exit", killAll));
  try {
    const url = await plan.start(run, data);
    const target = { url };
    const pids = started
      .flatMap(familyOf)
      .filter((pid) => !readFileSync(`/proc/${pid}/cmdline`, "latin1").includes(PASSING));
    const peer = { name, url, target, version, pids, logFile, stop };
    if (dialect === undefined) return { ...peer, reads: constantGets };
    const keys = new Mix(DATA, { dialect });
    await keys.load(peer);
    return { ...peer, reads: () => keys.workload(), writes: () => keys.workload({ operations: { put: 1 } }) };
  } catch (error) {
    await stop();
    throw error;
  }
}

/** Returns the version of the program, or undefined if it is not installed. */
export function versionOf(program: string, flag: string): string | undefined {
  const { error, stdout, stderr } = spawnSync(program, [flag], { env: ENVIRONMENT, encoding: "utf8" });
  // Some programs print their version to standard error.
  return error === undefined ? `${stdout}${stderr}`.trim().split("\n")[0] : undefined;
}

/** Returns the ids of the process and of all its descendants. */
function familyOf(pid: number): readonly number[] {
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, "latin1").split(" ").filter(Boolean).map(Number);
  return [pid, ...children.flatMap(familyOf)];
}

/** Waits until the port accepts connections. Resolves with its URL. */
export async function untilListening(port: number, child: ChildProcess): Promise<string> {
  const accepts = () =>
    new Promise<boolean>((resolve) => {
      if (child.exitCode !== null) throw new Error(`${child.spawnfile} ended with ${child.exitCode}`);
      const socket = connect({ host: LOOPBACK, port });
      socket.once("connect", () => resolve(true)).once("error", () => resolve(false));
      socket.once("connect", () => socket.destroy());
    });
  await until(`${child.spawnfile} listens`, accepts, { timeoutMs: START_TIMEOUT_MS });
  return `http://${LOOPBACK}:${port}`;
}

/** Ends the processes in order. Kills them after STOP_TIMEOUT_MS. */
async function stopAll(pids: readonly number[]): Promise<void> {
  for (const pid of pids) signal(pid, "SIGTERM");
  const areGone = () => pids.every((pid) => !isAlive(pid));
  await until("the peers have stopped", areGone, { timeoutMs: STOP_TIMEOUT_MS }).catch(() => pids.forEach(killNow));
  await untilGone(pids);
}

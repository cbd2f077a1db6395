// The parent's handle of one runtime process: a Node process (runtime-child.ts) with one Miniflare, and the workerd
// that Miniflare has started. It sends signals to exactly these two process ids, never to a name or a group.

import { type ChildProcess, fork } from "node:child_process";
import { closeSync, mkdirSync, openSync, readFileSync } from "node:fs";
import path from "node:path";
import { fileURLToPath } from "node:url";
import { isAlive } from "../../../cli/local/is-alive.ts";
import type { Host } from "../network.ts";
import { LOOPBACK } from "../ports.ts";
import { until } from "../until.ts";
import { killNow, openFilesOf, signal, untilGone } from "./processes.ts";
import type { RuntimePlan } from "./runtime-plan.ts";
import type { FromRuntime, ToRuntime } from "./runtime-protocol.ts";

const CHILD_MODULE = fileURLToPath(new URL("runtime-child.ts", import.meta.url));

/** The timeout of a start. Loading Miniflare and starting workerd takes about one second on an idle machine. */
const START_TIMEOUT_MS = 60_000;
/** The timeout of a respawn. Miniflare respawns a dead workerd in about 0.3 s. */
const RESPAWN_TIMEOUT_MS = 20_000;
const STOP_TIMEOUT_MS = 5_000;
/** The number of lines of the log that an error message repeats. */
const LOG_TAIL_LINES = 15;
/** The path of an object's database, with the object's id. */
const OBJECT_DATABASE = /\/do\/[^/]+\/([0-9a-f]{64})\.sqlite$/;

export interface RuntimePlaces {
  /** Temporary directory of the cluster, removed at its end. */
  readonly runDir: string;
  /** File to which the output of the process and of its workerd is appended. */
  readonly logFile: string;
  /** Absent: the process shares the network of this one. */
  readonly host?: Host | undefined;
}

export class Runtime {
  readonly plan: RuntimePlan;
  readonly #child: ChildProcess;
  readonly #logFile: string;
  #url: string | undefined;
  #failure: string | undefined;
  /** The id of every workerd that this process has started. The current one comes last. */
  readonly #workerdPids: number[] = [];
  #frozen = false;

  private constructor(plan: RuntimePlan, child: ChildProcess, logFile: string, address = LOOPBACK) {
    this.plan = plan;
    this.#child = child;
    this.#logFile = logFile;
    child.on("message", (message: FromRuntime) => {
      if (message.kind === "workerd") this.#workerdPids.push(message.pid);
      else if (message.kind === "ready") {
        this.#url = message.url.replace(LOOPBACK, address);
      } else this.#failure = message.reason;
    });
    // If only the Node process dies, its workerd must not continue as an orphan.
    child.once("exit", () => {
      for (const pid of this.#workerdPids.slice(-1)) killNow(pid);
    });
  }

  /** Resolves when the Worker answers on its port. Throws with the end of the log if it does not start. */
  static async start(plan: RuntimePlan, { runDir, logFile, host }: RuntimePlaces): Promise<Runtime> {
    const temporary = path.join(runDir, "tmp");
    for (const directory of [temporary, path.dirname(logFile), plan.dataDir]) mkdirSync(directory, { recursive: true });
    const { CLOUDFLARE_DEV_REGISTRY_PATH: _overridesOurRegistry, ...environment } = process.env;
    const log = openSync(logFile, "a");
    const [execPath, ...execArgv] = [...(host?.launcher ?? []), process.execPath];
    const child = fork(CHILD_MODULE, [], {
      // Starts a new process group, so that Ctrl-C in a terminal reaches only the parent. The parent then stops its
      // children in order.
      detached: true,
      execPath,
      execArgv,
      // Sets both variables, because Windows reads TEMP instead of TMPDIR.
      env: { ...environment, TMPDIR: temporary, TEMP: temporary },
      stdio: ["ignore", log, log, "ipc"],
    });
    closeSync(log);
    const runtime = new Runtime(plan, child, logFile, host?.address);
    child.send({ kind: "start", plan, runDir } satisfies ToRuntime);
    try {
      await runtime.#untilReady();
    } catch (error) {
      await runtime.kill();
      throw error;
    }
    return runtime;
  }

  async #untilReady(): Promise<void> {
    const ready = await until(
      `${this.plan.name} is ready`,
      () => {
        if (this.#url !== undefined) return "ready";
        return this.#failure !== undefined || this.#child.exitCode !== null ? "failed" : undefined;
      },
      { timeoutMs: START_TIMEOUT_MS, everyMs: 5 },
    );
    if (ready === "failed") {
      const reason = this.#failure ?? `exit status ${this.#child.exitCode}`;
      throw new Error(`${this.plan.name} did not start: ${reason}\n${this.logTail()}`);
    }
  }

  get url(): string {
    if (this.#url === undefined) throw new Error(`${this.plan.name} is not ready`);
    return this.#url;
  }

  /** The port of the Worker. A restart uses the same port. */
  get port(): number {
    return Number(new URL(this.url).port);
  }

  /** Id of the Node process. */
  get pid(): number {
    if (this.#child.pid === undefined) throw new Error(`${this.plan.name} has no process`);
    return this.#child.pid;
  }

  /** Id of the latest workerd, dead or alive. */
  get workerdPid(): number {
    const pid = this.#workerdPids.at(-1);
    if (pid === undefined) throw new Error(`${this.plan.name} has no workerd`);
    return pid;
  }

  get pids(): readonly number[] {
    return [this.pid, ...this.#workerdPids.slice(-1)];
  }

  isUp(): boolean {
    return !this.#frozen && this.#workerdPids.length > 0 && this.pids.every(isAlive);
  }

  /**
   * Returns the ids of the Durable Objects in memory, by listing the databases that workerd has open. workerd closes an
   * object's database when the object hibernates. SQLite's `-shm` files would not show this, because a kill leaves them
   * behind until the object is called again.
   */
  objectsInMemory(): readonly string[] {
    return openFilesOf(this.workerdPid).flatMap((file) => OBJECT_DATABASE.exec(file)?.[1] ?? []);
  }

  /**
   * Ends both processes at once, like a power failure. The Node process is killed first, so that it cannot respawn
   * workerd. Both signals are sent before this waits.
   */
  async kill(): Promise<void> {
    const pids = this.pids;
    for (const pid of pids) killNow(pid);
    this.#frozen = false;
    await untilGone(pids);
  }

  /** Kills only workerd. Resolves when Miniflare has started the next one. */
  async killWorkerd(): Promise<void> {
    const started = this.#workerdPids.length;
    killNow(this.workerdPid);
    this.#frozen = false;
    await until(`${this.plan.name} has a new workerd`, () => this.#workerdPids.length > started, {
      timeoutMs: RESPAWN_TIMEOUT_MS,
      everyMs: 5,
    });
  }

  /**
   * Suspends workerd: its connections stay open, but it does not answer. The Node process continues, because it must
   * notice the end of its parent. It serves no requests itself, and respawns workerd only if that has ended.
   */
  freeze(): void {
    this.#frozen = signal(this.workerdPid, "SIGSTOP");
  }

  thaw(): void {
    signal(this.workerdPid, "SIGCONT");
    this.#frozen = false;
  }

  /** Ends both processes in order. Kills those that still run after STOP_TIMEOUT_MS. */
  async stop(): Promise<void> {
    const pids = this.pids;
    if (this.#child.connected) this.#child.send({ kind: "stop" } satisfies ToRuntime, () => undefined);
    try {
      await until(`${this.plan.name} stopped`, () => pids.every((pid) => !isAlive(pid)), {
        timeoutMs: STOP_TIMEOUT_MS,
        everyMs: 5,
      });
    } catch {
      await this.kill();
    }
  }

  logTail(): string {
    const lines = readFileSync(this.#logFile, "utf8").trimEnd().split("\n");
    return [`${this.#logFile}:`, ...lines.slice(-LOG_TAIL_LINES)].join("\n  ");
  }
}

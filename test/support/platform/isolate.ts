// The isolates of the simulated platform. Each has its own module state, timers and log.
//
// Each edge evaluates the Worker's bundle. All objects of a release share one evaluation, because V8 optimizes each
// evaluation anew, and then only poorly. Their few variables with state get one value for each isolate.

import { AsyncLocalStorage } from "node:async_hooks";
import { compileFunction } from "node:vm";
import { build } from "esbuild";
import { projectRoot } from "../../../tools/local/project.ts";
import { TRACE_URL } from "../../../tools/platform/imposed.ts";
import type { VirtualTime } from "./virtual-time.ts";

export type Methods = Readonly<Record<string, (...args: readonly unknown[]) => unknown>>;
export type ClassName = "HaloReplica" | "HaloDirectory";

/** The exports of worker/index.ts. Its own types need those of workerd. */
export type WorkerModule = Record<ClassName | "HaloEntrypoint", new (context: object, env: object) => Methods> & {
  readonly default: {
    fetch(request: Request, env: object, context: object): Promise<Response>;
    scheduled(controller: object, env: object): Promise<void>;
  };
};

type ScopeKind = "edge" | "object";

async function bundle(contents: string): Promise<string> {
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: projectRoot },
    absWorkingDir: projectRoot,
    bundle: true,
    write: false,
    format: "cjs",
    target: "es2024",
    platform: "browser",
    conditions: ["workerd", "worker", "browser"],
    external: ["cloudflare:*", "node:*", "*.txt"],
    define: { "process.env.NODE_ENV": '"production"' },
    logLevel: "silent",
  });
  return outputFiles[0]?.text ?? "";
}

/** Objects get only their part of the Worker, which leaves out the module state of the edge. */
const BUNDLES: Readonly<Record<ScopeKind, string>> = {
  edge: await bundle('export * from "./worker/index.ts"; export { default } from "./worker/index.ts";'),
  object: await bundle(
    'export { ReplicaObject as HaloReplica, Directory as HaloDirectory } from "./durable/index.ts";',
  ),
};

const GLOBALS = [
  "module",
  "require",
  "setTimeout",
  "clearTimeout",
  "console",
  "caches",
  "Cloudflare",
  "fetch",
  "perIsolate",
] as const;

/** The code of a Worker. */
export interface Release {
  readonly edge: () => Code;
  readonly objects: () => WorkerModule;
}

type Code = (...globals: unknown[]) => void;
type Edit = readonly [text: string, replacement: string];

/** The module state of objects. Add each new variable here, unless it only caches the result of a pure function. */
const ISOLATE_STATE: readonly Edit[] = [
  ["new IsolateMemory(reservationClock)", "perIsolate(() => new IsolateMemory(reservationClock))"],
  ["new ErrorLog(log.error, () => Date.now())", "perIsolate(() => new ErrorLog(log.error, () => Date.now()))"],
  [
    "function isolateId() {",
    "var ownIsolate = perIsolate(() => ({ id: crypto.randomUUID().slice(0, 8) })); function isolateId() { return ownIsolate.id;",
  ],
];

function once<T>(create: () => T): () => T {
  let value: T | undefined;
  return () => (value ??= create());
}

function missing(text: string): never {
  throw new Error(`expected "${text}" in the bundle`);
}

/** This release, with each text of its bundle replaced. Throws unless the text occurs exactly once. */
export function releaseWith(...edits: readonly Edit[]): Release {
  let { edge, object } = BUNDLES;
  for (const edit of ISOLATE_STATE) object = edited(object, ...edit) ?? missing(edit[0]);
  for (const edit of edits) {
    edge = edited(edge, ...edit) ?? missing(edit[0]);
    object = edited(object, ...edit) ?? object;
  }
  const compile = (code: string) =>
    compileFunction(`"use strict";${code}`, [...GLOBALS], { filename: "worker.js" }) as Code;
  return { edge: once(() => compile(edge)), objects: once(() => evaluate(compile(object), runningScope)) };
}

/** The bundler adds digits to names that occur twice. The names in `replacement` get the same digits. */
function edited(code: string, text: string, replacement: string): string | undefined {
  const variable = /(?<![.\w])[a-z_]\w*(?![\w:])/gi;
  const names: readonly string[] = text.match(variable) ?? [];
  const pattern = text.replace(/[^\w\s.:]/g, "\\$&").replace(variable, "($&\\d*)");
  const [match, ...others] = code.matchAll(new RegExp(pattern, "g"));
  if (match === undefined) return undefined;
  if (others.length > 0) throw new Error(`expected "${text}" exactly once in the bundle`);
  const renamed = new Map(names.map((name, at) => [name, match[at + 1]]));
  return code.replace(match[0], () => replacement.replace(variable, (name) => renamed.get(name) ?? name));
}

export const THIS_RELEASE = releaseWith();

/** The Cache API as on workers.dev, where it stores nothing. */
export const CACHES = {
  open: async () => ({ match: async () => undefined, put: async () => {}, delete: async () => false }),
};

class PlatformClass {
  readonly ctx: object;
  readonly env: object;

  constructor(ctx: object, env: object) {
    this.ctx = ctx;
    this.env = env;
  }
}

export interface ScopePorts {
  readonly time: VirtualTime;
  readonly release: Release;
  /** The namespaces of the Worker's classes. */
  readonly exports: Readonly<Record<ClassName, object>>;
  /** The binding to the Worker's own HaloEntrypoint. */
  readonly entrypoint?: object;
  readonly log: (line: string) => void;
  /** What the trace page names as the data centre. Undefined: the page does not answer. */
  readonly dataCentre?: (() => string | undefined) | undefined;
  /** The Cache API of an edge. Default: `CACHES`. */
  readonly caches?: object | undefined;
  readonly onTimerSet?: () => void;
  /** Called when a timer has fired or was cleared. */
  readonly onTimerEnded?: () => void;
}

/** The scope of the object whose code is running. */
const running = new AsyncLocalStorage<Scope>();

function runningScope(): Scope {
  const scope = running.getStore();
  if (scope === undefined) throw new Error("the code of an object runs outside of its events");
  return scope;
}

/** Stands for the value that `create` has made for the running isolate. */
function perIsolate(create: () => object): object {
  const values = new WeakMap<object, object>();
  const get = (_: object, name: string) => {
    const { isolate } = runningScope();
    const value = values.get(isolate) ?? create();
    values.set(isolate, value);
    const member = Reflect.get(value, name);
    return typeof member === "function" ? member.bind(value) : member;
  };
  return new Proxy({}, { get });
}

/** Evaluates a bundle. `scope`: the one that its globals belong to at the time of their use. */
function evaluate(code: Code, scope: () => Scope, caches: object = CACHES): WorkerModule {
  const exports = Object.defineProperty({}, "HaloEntrypoint", { get: () => scope().ports.entrypoint });
  for (const name of ["HaloReplica", "HaloDirectory"] as const) {
    Object.defineProperty(exports, name, { get: () => scope().ports.exports[name] });
  }
  const waitUntil = (work: Promise<unknown>) => scope().waitUntil(work);
  // Tests pass the variables with each event. Invalid ones at start-up save placing the slots of a default cluster.
  const env = { HALO_SHARDS: "0" };
  const workers = { DurableObject: PlatformClass, WorkerEntrypoint: PlatformClass, exports, waitUntil, env };
  const log = (line: string) => scope().log(line);
  const module = { exports: {} };
  const globals: Record<(typeof GLOBALS)[number], unknown> = {
    module,
    // The other imports are the console's files, as JSON text, and an HTTP server that is never started.
    require: (name: string) => (name === "cloudflare:workers" ? workers : name.endsWith(".txt") ? "{}" : {}),
    setTimeout: (run: () => void, ms = 0) => scope().setTimer(ms, run),
    clearTimeout: (timer: number) => scope().endTimer(timer),
    console: { log, warn: log, error: log },
    fetch: async (input: string, init?: RequestInit) => {
      if (input !== TRACE_URL) return fetch(input, init);
      const dataCentre = scope().ports.dataCentre?.();
      return { ok: dataCentre !== undefined, text: async () => `colo=${dataCentre}\n` };
    },
    caches,
    perIsolate,
    Cloudflare: { compatibilityFlags: { handle_cross_request_promise_resolution: true } },
  };
  code(...GLOBALS.map((name) => globals[name]));
  return module.exports as WorkerModule;
}

/** Isolates of objects that have ended. As on the platform, later objects of the same release start in them. */
const idleIsolates = new WeakMap<VirtualTime, Isolate[]>();

interface Isolate {
  readonly release: Release;
}

/** The life of an edge, or of one instance of an object, in an isolate of its own. */
export class Scope {
  readonly #kind: ScopeKind;
  readonly ports: ScopePorts;
  /** Undefined for an edge, which always has a new isolate. */
  readonly #idleIsolates: Isolate[] | undefined;
  readonly #timers = new Map<number, () => void>();
  #isolate: Isolate | undefined;
  #worker: WorkerModule | undefined;
  #lastTimer = 0;
  #isEnded = false;

  constructor(kind: ScopeKind, ports: ScopePorts) {
    this.#kind = kind;
    this.ports = ports;
    if (!idleIsolates.has(ports.time)) idleIsolates.set(ports.time, []);
    this.#idleIsolates = kind === "object" ? idleIsolates.get(ports.time) : undefined;
  }

  /** The Worker's exports. */
  get worker(): WorkerModule {
    const { release, caches } = this.ports;
    this.#worker ??= this.#kind === "edge" ? evaluate(release.edge(), () => this, caches) : release.objects();
    return this.#worker;
  }

  get isolate(): Isolate {
    this.#isolate ??= this.#takeIdleIsolate() ?? { release: this.ports.release };
    return this.#isolate;
  }

  #takeIdleIsolate(): Isolate | undefined {
    const at = this.#idleIsolates?.findLastIndex(({ release }) => release === this.ports.release) ?? -1;
    return at === -1 ? undefined : this.#idleIsolates?.splice(at, 1)[0];
  }

  /** Runs an event. All work that follows from it belongs to this scope. */
  run<T>(event: () => T): T {
    return running.run(this, event);
  }

  get hasTimers(): boolean {
    return this.#timers.size > 0;
  }

  readonly waitUntil = (work: Promise<unknown>): void => {
    work.catch((error) => this.log(`uncaught in waitUntil: ${error}`));
  };

  /** The platform stops the code of a scope that has ended. Here it runs to its next await, and must have no effect. */
  log(line: string): void {
    if (!this.#isEnded) this.ports.log(line);
  }

  /** No timer of this scope fires any more. Call this once. */
  end(): void {
    this.#isEnded = true;
    for (const cancel of this.#timers.values()) cancel();
    this.#timers.clear();
    if (this.#isolate !== undefined) this.#idleIsolates?.push(this.#isolate);
  }

  setTimer(ms: number, run: () => void): number {
    const timer = ++this.#lastTimer;
    const fire = () => {
      this.endTimer(timer);
      this.run(run);
    };
    if (!this.#isEnded) this.#timers.set(timer, this.ports.time.after(ms, fire));
    this.ports.onTimerSet?.();
    return timer;
  }

  endTimer(timer: number): void {
    this.#timers.get(timer)?.();
    if (this.#timers.delete(timer)) this.ports.onTimerEnded?.();
  }
}

// Runs a Worker in a real workerd, and reads the CPU time of its main thread, which only Linux reports. It runs without
// Miniflare, which would add its own time.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, writeFileSync } from "node:fs";
import { Agent, get } from "node:http";
import { createRequire } from "node:module";
import path from "node:path";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import { readWorkerConfig } from "../../tools/local/worker-config.ts";
import { mainThreadCpuMs } from "../harness/processes.ts";

const TIMEOUT_MS = 60_000;
/** Drops idle connections after two seconds, before workerd closes them after five. */
const agent = new Agent({ keepAlive: true, timeout: 2_000 });

export interface Subject {
  readonly code: string;
  /** The classes of its Durable Objects. */
  readonly classes: readonly string[];
  readonly vars?: Readonly<Record<string, string>>;
  /** Where its processes keep their files. */
  readonly directory: string;
}

export interface Workerd {
  /** One port for each isolate. */
  readonly ports: readonly number[];
  /** The CPU time since the process has started. */
  cpuMs(): Promise<number>;
  /** Returns the mean CPU time of `requests` requests. Throws unless all of them succeed. */
  costMs(target: string, requests?: number, isolate?: number): Promise<number>;
  stop(): void;
}

/** A Cache API that stores nothing, as on workers.dev. */
const CACHE = `export default { async fetch(request) {
  await request.arrayBuffer();
  return new Response(null, request.method === "PUT" ? { status: 204 } : { status: 504, headers: { "CF-Cache-Status": "MISS" } });
} };`;

/** Starts the Worker and its objects in one process. */
export function startWhole(subject: Subject): Promise<Workerd> {
  return start(subject, 'export * from "app.js"; export { default } from "app.js";', 1);
}

/** Starts only the objects, for `startWorker`. */
export function startObjects(subject: Subject): Promise<Workerd> {
  const main = `import { WorkerEntrypoint } from "cloudflare:workers";
export * from "app.js";
export default class extends WorkerEntrypoint {
  forward(kind, name, method, args) { return this.ctx.exports[kind].getByName(name)[method](...args); }
}`;
  return start(subject, main, 1);
}

/**
 * Starts only the Worker, with stubs that forward its calls to `objects`. The Worker's code is evaluated in the first
 * request, and not when workerd starts. A local workerd records detailed stack traces during its start, so an Error at
 * the top level would make V8 parse the whole bundle again.
 */
export async function startWorker(subject: Subject, objects: Workerd, isolates = 1): Promise<Workerd> {
  const main = `${subject.classes.map((name) => `export class ${name} {}`).join(" ")}
let worker;
export default { async fetch(request, env, ctx) {
  if (worker) return worker.fetch(request, env, ctx);
  for (const kind of ${JSON.stringify(subject.classes)}) {
    const stub = (name) => new Proxy({}, {
      get: (_, method) => method === "then" ? undefined : (...args) => env.OBJECTS.forward(kind, name, method, args),
    });
    Object.assign(ctx.exports[kind], { get: (id) => stub(id.name), getByName: stub });
  }
  worker = (await import("./app.js")).default;
  return new Response("");
} };`;
  const workerd = await start(subject, main, isolates, objects);
  for (let isolate = 0; isolate < isolates; isolate++) await workerd.costMs("evaluate", 1, isolate);
  return workerd;
}

const running = new Set<() => void>();

export function stopAll(): void {
  for (const stop of running) stop();
}

async function start(subject: Subject, main: string, isolates: number, objects?: Workerd): Promise<Workerd> {
  const cwd = mkdtempSync(path.join(subject.directory, "run-"));
  const config = configurationOf(subject, isolates, objects);
  const files = { "main.js": main, "app.js": subject.code, "cache.js": CACHE, "config.capnp": config };
  for (const [name, text] of Object.entries(files)) writeFileSync(path.join(cwd, name), text);
  const { default: program } = createRequire(import.meta.url)("workerd") as { readonly default: string };
  const child = spawn(program, ["serve", "--control-fd=3", "config.capnp"], {
    cwd,
    stdio: ["ignore", "ignore", "inherit", "pipe"],
  });
  const stop = () => running.delete(stop) && child.kill("SIGKILL");
  running.add(stop);
  const ports: number[] = [];
  for await (const line of createInterface(child.stdio[3] as Readable)) {
    const { socket, port } = JSON.parse(line);
    ports[socket] = port;
    if (Object.keys(ports).length === isolates) return { ports, stop, ...meterOf(child.pid, ports) };
  }
  throw new Error("workerd did not start");
}

function meterOf(pid: number | undefined, ports: readonly number[]): Pick<Workerd, "cpuMs" | "costMs"> {
  const cpuMs = () => mainThreadCpuMs(pid);
  async function costMs(target: string, requests = 1, isolate = 0): Promise<number> {
    const beforeMs = await cpuMs();
    for (let sent = 0; sent < requests; sent++) {
      const options = { agent, signal: AbortSignal.timeout(TIMEOUT_MS) };
      const [response] = await once(get(`http://127.0.0.1:${ports[isolate]}/${target}`, options), "response");
      await once(response.resume(), "end");
      if (response.statusCode !== 200) throw new Error(`/${target}: expected status 200, got ${response.statusCode}`);
    }
    return ((await cpuMs()) - beforeMs) / requests;
  }
  return { cpuMs, costMs };
}

function configurationOf({ classes, vars = {} }: Subject, isolates: number, objects: Workerd | undefined): string {
  const { compatibilityDate } = readWorkerConfig();
  const rpc = 'http = (capnpConnectHost = "rpc")';
  const script = (...names: string[]) =>
    `compatibilityDate = "${compatibilityDate}", modules = [${names.map((name) => `(name = "${name}", esModule = embed "${name}")`)}]`;
  const bindings = Object.entries(vars).map(([name, text]) => `(name = "${name}", text = "${text}")`);
  const services = [
    '(name = "disk", disk = (path = ".", writable = true))',
    '(name = "internet", network = (allow = []))',
    `(name = "cache", worker = (${script("cache.js")}))`,
  ];
  if (objects !== undefined) {
    bindings.push('(name = "OBJECTS", service = "objects")');
    services.push(`(name = "objects", external = (address = "127.0.0.1:${objects.ports[0]}", ${rpc}))`);
  }
  const sockets: string[] = [];
  for (let at = 0; at < isolates; at++) {
    const namespaces = classes.map((name) => `(className = "${name}", uniqueKey = "${name}${at}", enableSql = true)`);
    services.push(`(name = "w${at}", worker = (${script("main.js", "app.js")}, bindings = [${bindings}],
      cacheApiOutbound = "cache", durableObjectStorage = (localDisk = "disk"), durableObjectNamespaces = [${namespaces}]))`);
    sockets.push(`(name = "${at}", address = "127.0.0.1:0", ${rpc}, service = "w${at}")`);
  }
  return `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (services = [${services}], sockets = [${sockets}]);`;
}

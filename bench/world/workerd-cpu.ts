// Runs Workers in a real workerd, and reads the CPU time of its main thread. It runs without Miniflare, which would add
// its own time. Only Linux has that figure.

import { spawn } from "node:child_process";
import { on } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import path from "node:path";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import { readWorkerConfig } from "../../tools/local/worker-config.ts";

const TIMEOUT_MS = 120_000;

export interface Setup {
  /** The code of the modules, by file name. The first one is the main module of every Worker. */
  readonly modules: Readonly<Record<string, string>>;
  /** The further fields of each Worker in workerd's configuration, by the Worker's name. They may use the service `disk`. */
  readonly workers: Readonly<Record<string, string>>;
}

export interface Workerd {
  /** Sends a request to the Worker with this name, and throws unless it succeeds. */
  request(worker: string): Promise<void>;
  /** The milliseconds of CPU time since the process has started. */
  cpuMs(): number;
}

export async function withWorkerd<T>(setup: Setup, work: (workerd: Workerd) => Promise<T>): Promise<T> {
  const directory = mkdtempSync(path.join(tmpdir(), "halo-cpu-"));
  const files = { ...setup.modules, "workers.capnp": configurationOf(setup) };
  for (const [name, text] of Object.entries(files)) writeFileSync(path.join(directory, name), text);
  const { default: program } = createRequire(import.meta.url)("workerd") as { readonly default: string };
  const child = spawn(program, ["serve", "--control-fd=3", "workers.capnp"], {
    cwd: directory,
    stdio: ["ignore", "ignore", "inherit", "pipe"],
  });
  try {
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    const ports = new Map<string, number>();
    for await (const [line] of on(createInterface(child.stdio[3] as Readable), "line", { signal })) {
      const { socket, port } = JSON.parse(line);
      if (ports.set(socket, port).size === Object.keys(setup.workers).length) break;
    }
    return await work({
      async request(worker) {
        const response = await fetch(`http://127.0.0.1:${ports.get(worker)}/`, { signal });
        await response.arrayBuffer();
        if (response.status !== 200) throw new Error(`the Worker ${worker} has answered with ${response.status}`);
      },
      cpuMs: () => Number.parseInt(readFileSync(`/proc/${child.pid}/task/${child.pid}/schedstat`, "latin1"), 10) / 1e6,
    });
  } finally {
    child.kill("SIGKILL");
    rmSync(directory, { recursive: true, maxRetries: 3 });
  }
}

function configurationOf({ modules, workers }: Setup): string {
  const embedded = Object.keys(modules).map((name) => `(name = "${name}", esModule = embed "${name}")`);
  const shared = `modules = [${embedded}], compatibilityDate = "${readWorkerConfig().compatibilityDate}"`;
  const services = Object.entries(workers).map(([name, own]) => `(name = "${name}", worker = (${shared}, ${own}))`);
  const sockets = Object.keys(workers).map(
    (name) => `(name = "${name}", address = "127.0.0.1:0", http = (), service = "${name}")`,
  );
  return `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [${services}, (name = "disk", disk = (path = ".", writable = true))],
  sockets = [${sockets}],
);
`;
}

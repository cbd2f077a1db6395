// Measures the CPU time that a real workerd needs to parse a Worker with Halo and run its top level. It depends on the
// machine. The realistic world (comparison.ts) adds a constant for it to each of Halo's cold starts.

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import path from "node:path";
import type { Readable } from "node:stream";
import { build } from "esbuild";
import { projectRoot } from "../../tools/local/project.ts";
import { readWorkerConfig } from "../../tools/local/worker-config.ts";

/** The starts of each Worker. The fastest one counts, because other load only adds time. */
const STARTS = 9;
const TIMEOUT_MS = 120_000;
const EMPTY_WORKER = "export default {};";
const STANDALONE_WORKER = 'export * from "halo-cache/worker"; export { default } from "halo-cache/worker";';

/**
 * Loads the Worker in a request. At its own start, a local workerd records detailed stack traces, as for the validation
 * of an upload. An Error that is created at the top level then makes V8 parse the whole bundle again.
 */
const LOADER = 'export default { fetch: () => import("worker.js").then(() => new Response("")) };';

/** Milliseconds of CPU time beyond those of an empty Worker, with one shard. */
export interface StartUp {
  /** The first Worker of docs/use/install.md. */
  readonly embedded: number;
  /** A Worker that is only Halo, with the HTTP API and the console. */
  readonly standalone: number;
}

/** Builds the package in `dist/`, and starts the Workers in turns. Returns null on other systems than Linux. */
export async function measureStartUpCpuMs(): Promise<StartUp | null> {
  if (process.platform !== "linux") return null;
  execFileSync(process.execPath, ["tools/scripts/build-package.ts"], { cwd: projectRoot, stdio: "inherit" });
  const [, guide] = /```ts\n(.*?)```/s.exec(readFileSync(path.join(projectRoot, "docs/use/install.md"), "utf8")) ?? [];
  if (guide === undefined) throw new Error("expected a Worker in docs/use/install.md");
  const [embeddedCode, standaloneCode] = await Promise.all([bundle(guide), bundle(STANDALONE_WORKER)]);
  const directory = mkdtempSync(path.join(tmpdir(), "halo-start-up-"));
  try {
    let [empty, embedded, standalone] = [Number.MAX_VALUE, Number.MAX_VALUE, Number.MAX_VALUE];
    for (let start = 0; start < STARTS; start++) {
      empty = Math.min(empty, await cpuMsOf(EMPTY_WORKER, directory));
      embedded = Math.min(embedded, await cpuMsOf(embeddedCode, directory));
      standalone = Math.min(standalone, await cpuMsOf(standaloneCode, directory));
    }
    return { embedded: Math.round(embedded - empty), standalone: Math.round(standalone - empty) };
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** Bundles as Wrangler does with `minify`. */
async function bundle(contents: string): Promise<string> {
  const { outputFiles } = await build({
    stdin: { contents, loader: "ts", resolveDir: projectRoot },
    bundle: true,
    write: false,
    minify: true,
    keepNames: true,
    format: "esm",
    target: "es2024",
    external: ["cloudflare:*", "node:*"],
  });
  return outputFiles.map(({ text }) => text).join("");
}

/** The time of workerd's main thread until it has loaded the Worker. It runs without Miniflare, which would need more. */
async function cpuMsOf(code: string, directory: string): Promise<number> {
  const configuration = path.join(directory, "start.capnp");
  writeFileSync(path.join(directory, "worker.js"), code);
  writeFileSync(path.join(directory, "loader.js"), LOADER);
  writeFileSync(
    configuration,
    `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [(name = "main", worker = (
    modules = [(name = "loader.js", esModule = embed "loader.js"), (name = "worker.js", esModule = embed "worker.js")],
    compatibilityDate = "${readWorkerConfig().compatibilityDate}",
    bindings = [(name = "HALO_SHARDS", text = "1")],
  ))],
  sockets = [(name = "http", address = "127.0.0.1:0", http = (), service = "main")],
);
`,
  );
  const { default: workerd } = createRequire(import.meta.url)("workerd") as { readonly default: string };
  const child = spawn(workerd, ["serve", "--control-fd=3", configuration], {
    stdio: ["ignore", "ignore", "inherit", "pipe"],
  });
  try {
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    const [listening] = await once(child.stdio[3] as Readable, "data", { signal });
    const { status } = await fetch(`http://127.0.0.1:${JSON.parse(listening).port}/`, { signal });
    if (status !== 200) throw new Error(`the Worker did not load: status ${status}`);
    return Number.parseInt(readFileSync(`/proc/${child.pid}/task/${child.pid}/schedstat`, "latin1"), 10) / 1e6;
  } finally {
    child.kill("SIGKILL");
  }
}

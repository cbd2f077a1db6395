// Measures the CPU time that a real workerd needs to parse a Worker with Halo and run its top level. It depends on the
// machine. The realistic world (comparison.ts) adds a constant for it to each of Halo's cold starts.

import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import path from "node:path";
import { build } from "esbuild";
import { projectRoot } from "../../tools/local/project.ts";
import { measureRequestCpuMs, type RequestCpu } from "./request-cpu.ts";
import { withWorkerd } from "./workerd-cpu.ts";

/** The starts of each Worker. The fastest one counts, because other load only adds time. */
const STARTS = 9;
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
  /** The requests to the first Worker, whose figures include the time of an empty request. */
  readonly request: RequestCpu;
}

/** Builds the package in `dist/`, and starts the Workers in turns. Returns null on other systems than Linux. */
export async function measureStartUpCpuMs(): Promise<StartUp | null> {
  if (process.platform !== "linux") return null;
  execFileSync(process.execPath, ["tools/scripts/build-package.ts"], { cwd: projectRoot, stdio: "inherit" });
  const [, guide] = /```ts\n(.*?)```/s.exec(readFileSync(path.join(projectRoot, "docs/use/install.md"), "utf8")) ?? [];
  if (guide === undefined) throw new Error("expected a Worker in docs/use/install.md");
  const [embeddedCode, standaloneCode] = await Promise.all([bundle(guide), bundle(STANDALONE_WORKER)]);
  let [empty, embedded, standalone] = [Number.MAX_VALUE, Number.MAX_VALUE, Number.MAX_VALUE];
  for (let start = 0; start < STARTS; start++) {
    empty = Math.min(empty, await cpuMsOf(EMPTY_WORKER));
    embedded = Math.min(embedded, await cpuMsOf(embeddedCode));
    standalone = Math.min(standalone, await cpuMsOf(standaloneCode));
  }
  const request = await measureRequestCpuMs(embeddedCode);
  return { embedded: Math.round(embedded - empty), standalone: Math.round(standalone - empty), request };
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

/** The time of workerd's main thread until it has loaded the Worker. */
function cpuMsOf(code: string): Promise<number> {
  const modules = { "loader.js": LOADER, "worker.js": code };
  const workers = { main: 'bindings = [(name = "HALO_SHARDS", text = "1")]' };
  return withWorkerd({ modules, workers }, async (workerd) => {
    await workerd.request("main");
    return workerd.cpuMs();
  });
}

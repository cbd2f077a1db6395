// Bundles the Worker for local clusters as `wrangler deploy` does: one ES module, with the platform's modules external.
// The file is named after its content. So a running cluster can restart a region with the code that it started with,
// and two clusters can build at the same time.

import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { mkdir, rename, writeFile } from "node:fs/promises";
import path from "node:path";
import { type BuildOptions, build } from "esbuild";
import { buildConsole } from "../../console/build.ts";
import { projectRoot, stateDir } from "./project.ts";

const buildDir = path.join(stateDir, "build");

/**
 * The file from which the build starts: Halo's own Worker. Callers may build another Worker of this project, such as an
 * example's.
 */
const MAIN = "worker/index.ts";

/** The options with which Wrangler bundles. Through `tsconfig`, the examples' imports of `halo-cache` reach the sources. */
export const WORKER_BUILD = {
  absWorkingDir: projectRoot,
  tsconfig: path.join(projectRoot, "tsconfig.json"),
  bundle: true,
  format: "esm",
  target: "es2024",
  platform: "browser",
  conditions: ["workerd", "worker", "browser"],
  external: ["cloudflare:*", "node:*"],
  loader: { ".html": "text", ".txt": "text", ".sql": "text" },
  define: { "process.env.NODE_ENV": '"production"' },
  logLevel: "silent",
} satisfies BuildOptions;

/** The bundles of this process, by their main file. */
const bundles = new Map<string, string>();

/**
 * Returns the path of the bundle, which each process builds once. Throws esbuild's error, which names file and line, if
 * the source does not compile.
 */
export async function buildWorker(main = MAIN): Promise<string> {
  const file = bundles.get(main) ?? (await bundle(main));
  bundles.set(main, file);
  return file;
}

async function bundle(main: string): Promise<string> {
  await buildConsole();
  const result = await build({ ...WORKER_BUILD, entryPoints: [path.join(projectRoot, main)], write: false });
  const [output] = result.outputFiles;
  if (output === undefined) throw new Error(`esbuild returned no output for ${main}`);

  const digest = createHash("sha256").update(output.contents).digest("hex").slice(0, 16);
  const file = path.join(buildDir, `worker-${digest}.mjs`);
  if (!existsSync(file)) {
    await mkdir(buildDir, { recursive: true });
    const partial = `${file}.${process.pid}.partial`;
    await writeFile(partial, output.contents);
    await rename(partial, file);
  }
  return file;
}

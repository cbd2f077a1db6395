// Bundles the measured Workers. Halo is bundled as in a user's project, because the bundler's options change its CPU
// time.

import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import path from "node:path";
import { buildSync } from "esbuild";
import { projectRoot } from "../../tools/local/project.ts";
import { readWorkerConfig } from "../../tools/local/worker-config.ts";

const WORKERS = path.join(import.meta.dirname, "workers");

/** Packs the package, unpacks it into a new project in `directory`, runs `init`, and returns what Wrangler would upload. */
export function bundleHalo(directory: string): string {
  const env = {
    ...process.env,
    WRANGLER_SEND_METRICS: "false",
    WRANGLER_HIDE_BANNER: "true",
    WRANGLER_LOG_PATH: directory,
  };
  const run = (cwd: string, program: string, ...args: string[]) =>
    execFileSync(program, args, { cwd, env, stdio: "pipe", encoding: "utf8" });
  const app = path.join(directory, "app");
  const installed = path.join(app, "node_modules/halo-cache");
  mkdirSync(installed, { recursive: true });
  run(projectRoot, "npm", "pack", "--pack-destination", installed);
  run(installed, "tar", "xzf", ...readdirSync(installed), "--strip-components=1");
  // The command line finds its dependencies and Wrangler here.
  symlinkSync(path.join(projectRoot, "node_modules"), path.join(directory, "node_modules"));
  for (const name of ["halo.ts", "calls.ts"]) cpSync(path.join(WORKERS, name), path.join(app, name));
  const config = { name: "app", main: "halo.ts", compatibility_date: readWorkerConfig().compatibilityDate };
  writeFileSync(path.join(app, "wrangler.json"), JSON.stringify(config));
  writeFileSync(path.join(app, "package.json"), '{ "type": "module" }');
  run(app, process.execPath, path.join(installed, "cli/halo.js"), "init");
  run(app, path.join(projectRoot, "node_modules/.bin/wrangler"), "deploy", "--dry-run", "--outdir", "out");
  return readFileSync(path.join(app, "out/halo.js"), "utf8");
}

/** A banner that defines `require` in the bundle, because BentoCache's dependencies call it. */
const REQUIRE = 'import { createRequire as requireAt } from "node:module"; const require = requireAt("/app.js");';

export function bundleReference(name: "plain" | "bento"): string {
  const { outputFiles } = buildSync({
    entryPoints: [path.join(WORKERS, `${name}.ts`)],
    bundle: true,
    write: false,
    minify: true,
    format: "esm",
    platform: "node",
    external: ["cloudflare:*"],
    banner: { js: name === "bento" ? REQUIRE : "" },
  });
  return outputFiles.map(({ text }) => text).join("");
}

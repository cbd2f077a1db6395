// The entry point `halo-cache/vitest`: runs the Worker of `init --beside` in the tests of the application. Cloudflare's
// Vitest plugin reads only one Wrangler configuration, and does not start if a service binding leads nowhere.

import { existsSync, readdirSync } from "node:fs";
import path from "node:path";
import { fileURLToPath } from "node:url";
import { known } from "../client/options/known.ts";
import { STRING } from "../client/options/option-types.ts";
import { exportsKV } from "./project/entry.ts";
import { readText } from "./project/files.ts";
import { loadWrangler } from "./project/wrangler.ts";

/** Where {@link haloWorker} finds Halo's configuration. */
export interface HaloWorkerOptions {
  /** Halo's Wrangler configuration, relative to the working directory. Default: `halo/wrangler.jsonc`. */
  readonly configPath?: string | undefined;
  /** The environment, as in the plugin's option `wrangler.environment`. Default: the top level. */
  readonly environment?: string | undefined;
}

/** Miniflare's options for a Worker. */
export interface HaloWorker {
  /** The variables, flags and classes. */
  [option: string]: unknown;
  /** The name of the Worker, to which the application's service binding refers. */
  name: string;
  /** The folder of the package's modules. */
  modulesRoot: string;
  /** The Worker's entry point, and then the other modules. */
  modules: { type: "ESModule"; path: string }[];
}

/**
 * Returns Halo as an auxiliary Worker for Cloudflare's Vitest plugin, so that the application's service binding works
 * in tests. The Worker has the name and the variables of its configuration. It runs the package's code, with `HaloKV`
 * if the entry file exports it.
 *
 * @throws {Error} If the configuration is missing or invalid, its entry file is missing, or the project has no Wrangler.
 * @throws {HaloInvalidRequestError} If an option is unknown.
 * @example
 * ```ts
 * import { cloudflareTest } from "@cloudflare/vitest-plugin";
 * import { haloWorker } from "halo-cache/vitest";
 *
 * export default {
 *   plugins: [cloudflareTest({ wrangler: { configPath: "./wrangler.jsonc" }, miniflare: { workers: [haloWorker()] } })],
 * };
 * ```
 */
export function haloWorker(given: HaloWorkerOptions = {}): HaloWorker {
  const { configPath = "halo/wrangler.jsonc", environment } = known(given, { configPath: STRING, environment: STRING });
  if (!existsSync(configPath))
    throw new Error(`there is no ${configPath}: run \`npx halo-cache init --beside\`, or pass configPath`);
  const wrangler = loadWrangler(path.resolve(configPath));
  const config = wrangler.unstable_readConfig({ config: configPath, env: environment }, { hideWarnings: false });
  if (typeof config.name !== "string")
    throw new Error(`${configPath} has no name: expected the service of the binding HALO`);
  const { modulesRules: _, ...options } = wrangler.unstable_getMiniflareWorkerOptions(
    config,
    environment,
  ).workerOptions;
  // The build puts this module beside the Worker's entry point. The runtime evaluates only what that imports.
  const modulesRoot = path.dirname(fileURLToPath(import.meta.url));
  const main = typeof config.main === "string" && exportsKV(readText(config.main)) ? "kv-worker.js" : "worker.js";
  const files = readdirSync(modulesRoot, { recursive: true, encoding: "utf8" });
  const others = files.filter((name) => name.endsWith(".js") && name !== main);
  const modules = [main, ...others].map((name) => ({
    type: "ESModule" as const,
    path: path.join(modulesRoot, name),
  }));
  return { ...options, name: config.name, modulesRoot, modules };
}

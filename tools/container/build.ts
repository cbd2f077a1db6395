// `npm run build:container -- DIRECTORY`: writes everything that the image needs into a directory: Node, the Workers
// runtime, the bundles of tools/container/main.ts and of the command `halo-cache`, and the Worker with its console.

import { chmodSync, copyFileSync, mkdirSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import path from "node:path";
import { rootCertificates } from "node:tls";
import { type BuildOptions, build } from "esbuild";
import { buildWorker } from "../local/build.ts";
import { projectRoot } from "../local/project.ts";
import { readWorkerConfig } from "../local/worker-config.ts";
import { runtimeConfig } from "./runtime-config.ts";

/** Turns off the standby and the read replicas, because they would be on the same disk as the voters. */
const ON_ONE_MACHINE = { HALO_STANDBY: "off", HALO_READ_REPLICAS: "none" };

const [directory] = process.argv.slice(2);
if (directory === undefined) throw new Error("expected the directory to write");
const modules = path.join(projectRoot, "node_modules");

const COMMON = {
  absWorkingDir: projectRoot,
  bundle: true,
  format: "esm",
  platform: "node",
  target: "node24",
  mainFields: ["module", "main"],
  loader: { ".txt": "text" },
  define: { "process.env.NODE_ENV": '"production"' },
  // Bundled CommonJS modules call `require`.
  banner: {
    js: 'import { createRequire as newRequire } from "node:module"; const require = newRequire(import.meta.url);',
  },
  logLevel: "warning",
} as const satisfies BuildOptions;

mkdirSync(path.join(directory, "bin"), { recursive: true });
// The Worker comes first, because its build writes the console, which the command bundles too.
copyFileSync(await buildWorker("tools/container/worker.ts"), path.join(directory, "worker.mjs"));
await build({
  ...COMMON,
  entryPoints: { main: "tools/container/main.ts", ready: "tools/container/ready.ts" },
  outdir: directory,
});
await build({
  ...COMMON,
  entryPoints: { main: "cli/main.ts" },
  splitting: true,
  outdir: path.join(directory, "cli"),
});
const config = readWorkerConfig(ON_ONE_MACHINE);
writeFileSync(path.join(directory, "runtime.capnp"), runtimeConfig(config));
writeFileSync(path.join(directory, "defaults.json"), JSON.stringify(config.vars));
writeFileSync(path.join(directory, "package.json"), '{ "type": "module" }\n');
// The runtime does not start without certificate authorities, which small base images lack.
writeFileSync(path.join(directory, "certificates.pem"), `${rootCertificates.join("\n")}\n`);
copyFileSync(path.join(modules, "node/bin/node"), path.join(directory, "bin/node"));
writeFileSync(path.join(directory, "bin/halo-cache"), '#!/bin/sh\nexec node "$(dirname "$0")/../cli/main.js" "$@"\n');
// The package `workerd` exports the path of its program. This is the version that `npm start` runs.
copyFileSync(createRequire(import.meta.resolve("miniflare"))("workerd").default, path.join(directory, "bin/workerd"));
for (const program of ["node", "workerd", "halo-cache"]) chmodSync(path.join(directory, "bin", program), 0o755);

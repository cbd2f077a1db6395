// `npm run test:frameworks [-- NAME…]`: installs the frameworks and Halo's package in a copy of examples/frameworks/,
// builds each example, and visits it in workerd, bound to a local cluster. Then visits Next.js's own server behind the
// proxy, in Chromium. Needs the npm registry and takes minutes, so `npm test` does not run it.

import { strict as assert } from "node:assert";
import { execFile } from "node:child_process";
import { cp, mkdtemp } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { promisify } from "node:util";
import { Halo } from "../../client/index.ts";
import { type LocalCluster, startLocal } from "../../tools/local/local.ts";
import { freePort } from "../../tools/local/ports.ts";
import { projectRoot } from "../../tools/local/project.ts";
import { untilAllAnswer } from "../../tools/local/status.ts";
import { newToken } from "../../tools/local/token.ts";
import { environmentOf, packInto, UserProject } from "../package/project.ts";
import { visitBehindProxy } from "./behind-proxy.ts";
import { TIMEOUT, VISITS } from "./visits.ts";

const BUILD_TIMEOUT_MS = 1_200_000;
const NO_TELEMETRY = {
  ASTRO_TELEMETRY_DISABLED: "1",
  CLOUDFLARE_CF_FETCH_ENABLED: "false",
};

const asked = process.argv.slice(2);
for (const name of asked) assert.ok(Object.hasOwn(VISITS, name), `expected ${Object.keys(VISITS).join(", ")}`);
const directory = await mkdtemp(path.join(tmpdir(), "halo-frameworks-"));
const project = new UserProject(directory);
const env: NodeJS.ProcessEnv = { ...process.env, ...environmentOf(directory), ...NO_TELEMETRY };
let cluster: LocalCluster | undefined;
try {
  const filter = (file: string) => path.basename(file) !== "node_modules";
  await cp(path.join(projectRoot, "examples/frameworks"), directory, { recursive: true, filter });
  // Installs the versions in the lock file too.
  await npm("install", "--no-save", "--prefer-offline", path.basename(await packInto(directory)));
  await npm("exec", "--no", "--", "tsc", "-p", "tsconfig.check.json");
  const registryDir = env.CLOUDFLARE_DEV_REGISTRY_PATH;
  cluster = await startLocal({ shards: 2, persistTo: path.join(directory, "data"), token: newToken(), registryDir });
  await untilAllAnswer(cluster, TIMEOUT.timeoutMs);
  for (const [name, visit] of Object.entries(VISITS)) {
    if (asked.length > 0 && !asked.includes(name)) continue;
    await npm("run", "build:worker", "--workspace", name);
    const secret = `SESSION_SECRET:${newToken()}`;
    const serve = () => project.serve("--cwd", name, "--var", secret);
    await visit({
      serve,
      halo: new Halo({ url: cluster.url, token: cluster.token }),
      directory: path.join(directory, name),
    });
    if (name === "next") await visitNextBehindProxy();
    console.log(`${name} works`);
  }
} finally {
  await cluster?.stop();
  await project.dispose();
}

async function visitNextBehindProxy(): Promise<void> {
  const port = await freePort();
  const origin = await project.start(port, /Ready in/, "next", "start", "next", "-H", "127.0.0.1", "-p", String(port));
  await visitBehindProxy(origin.url);
  await origin.stop();
}

async function npm(...args: readonly string[]): Promise<void> {
  console.log(`npm ${args.join(" ")}`);
  await promisify(execFile)("npm", args, { cwd: directory, env, timeout: BUILD_TIMEOUT_MS });
}

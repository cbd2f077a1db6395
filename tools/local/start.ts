// `npm start`: starts a replicated cluster with persistent data on this machine, and prints three commands to try it
// with.

import path from "node:path";
import { parseArgs } from "node:util";
import { getDefaultDevRegistryPath } from "miniflare";
import { plural } from "../../common/plural.ts";
import { variablesFrom } from "./cluster-options.ts";
import { parsePort, runCommand, UsageError, untilAskedToEnd } from "./command.ts";
import { startLocal } from "./local.ts";
import { parsePlatform } from "./platform.ts";
import { freePortFrom, isFree } from "./ports.ts";
import { stateDir } from "./project.ts";
import { announce } from "./running.ts";
import { untilStarted } from "./startup.ts";
import { keptToken } from "./token.ts";

const PORT_DEFAULT = 8787;
const START_TIMEOUT_MS = 30_000;

async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      port: { type: "string" },
      shards: { type: "string" },
      replicas: { type: "string" },
      platform: { type: "string" },
      data: { type: "string", default: stateDir },
    },
  });
  const asked = untilAskedToEnd();
  const cluster = await startLocal({
    shards: values.shards,
    replicas: values.replicas,
    platform: parsePlatform(values.platform),
    vars: variablesFrom(process.env),
    port: await choosePort(parsePort(values.port)),
    persistTo: path.join(values.data, "data"),
    logFile: path.join(values.data, "local.log"),
    token: await keptToken(values.data),
    // A Worker in `wrangler dev` with a service binding to `halo` reaches this cluster.
    registryDir: getDefaultDevRegistryPath(),
  });
  const withdraw = await announce(cluster, process.env);
  try {
    const status = await untilStarted(cluster, START_TIMEOUT_MS);
    const replicas = Math.max(...status.shards.map((group) => group.replicas.length));
    const shape = `${plural(status.shards.length, "shard")} × ${plural(replicas, "replica")}`;
    const simulated = values.platform === undefined ? "" : `, simulated platform: ${values.platform}`;
    const data = `data in ${path.relative(process.cwd(), values.data)}`;
    console.log(welcome(cluster.url, cluster.token, `${shape}, ${data}${simulated}`));
    await asked;
  } finally {
    await withdraw();
    await cluster.stop();
  }
  console.log("\nStopped. The data is kept for the next `npm start`.");
  return 0;
}

async function choosePort(preferred: number | undefined): Promise<number> {
  if (preferred === undefined) return await freePortFrom(PORT_DEFAULT);
  if (await isFree(preferred)) return preferred;
  throw new UsageError(`--port ${preferred} is in use by another program: choose another port, or omit the option`);
}

function welcome(url: string, token: string, shape: string): string {
  const authorization = `-H 'Authorization: Bearer ${token}'`;
  const isProxied = Boolean(process.env.HALO_ORIGIN) && !process.env.HALO_ORIGIN_HOSTS;
  return `Halo is running: ${shape}

  URL      ${url}
  Console  ${isProxied ? "disabled on a host that serves HALO_ORIGIN" : `${url}/console`}
  Token    ${token}

  curl -X PUT ${url}/v1/kv/greeting ${authorization} -H 'Content-Type: text/plain' --data 'Hello, Halo'
  curl -i ${url}/v1/kv/greeting ${authorization}
  curl ${url}/v1/status ${authorization}

\`npx halo-cache status\` in another terminal connects to it. Press Ctrl-C to stop.`;
}

const USAGE = `npm start -- [options]      a replicated cluster on this machine, with durable data

  --shards N or MIN-MAX     default: 4; within a range, the cluster grows by itself
  --replicas N              1, 3 or 5 per shard; default: from wrangler.toml
  --platform NAME or FILE   imposes Cloudflare's latencies and limits: free, paid, worst, or a file from selftest --json
  --port N                  default: 8787, or the next free port
  --data DIR                where data, token and log are kept; default: .halo

Settings (docs/operate/settings.md) are taken from the environment: HALO_LEASE_MS=500 npm start`;

await runCommand(USAGE, main);

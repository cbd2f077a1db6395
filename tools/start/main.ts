// `npm start`: starts a replicated cluster with persistent data on this machine. In a terminal, one key starts sample
// traffic and another kills the leader. Without a terminal, the command only serves.

import path from "node:path";
import { EXIT } from "../../cli/exit.ts";
import { announce } from "../../cli/local/running.ts";
import { Halo } from "../../client/halo.ts";
import { plural } from "../../common/plural.ts";
import { variablesFrom } from "../local/cluster-options.ts";
import { parseOptions, parsePort, runCommand, UsageError, untilAskedToEnd } from "../local/command.ts";
import { lockDataFolder } from "../local/lock.ts";
import { parsePlatform } from "../local/platform.ts";
import { freePortFrom, isFree } from "../local/ports.ts";
import { stateDir } from "../local/project.ts";
import { keptToken } from "../local/token.ts";
import { openConsoleLink } from "./console-link.ts";
import { Controls } from "./controls.ts";
import { type Launched, launch, SHARDS_DEFAULT, shapeWarning } from "./launch.ts";
import { SAMPLE_NAMESPACE, SampleTraffic } from "./sample-traffic.ts";
import { figuresText, isInteractive, Terminal } from "./terminal.ts";

const PORT_DEFAULT = 8787;

async function main(): Promise<number> {
  const values = parseOptions({
    port: { type: "string" },
    shards: { type: "string" },
    replicas: { type: "string" },
    platform: { type: "string" },
    data: { type: "string", default: stateDir },
  });
  const asked = untilAskedToEnd();
  const options = {
    shards: values.shards,
    replicas: values.replicas,
    platform: parsePlatform(values.platform),
    vars: variablesFrom(process.env),
    port: await choosePort(parsePort(values.port)),
    token: await keptToken(values.data),
    directory: values.data,
  };
  const folder = path.relative(process.cwd(), values.data) || ".";
  const unlock = lockDataFolder(values.data);
  if (process.stdout.isTTY) console.log("Starting Halo.");
  const cluster = await Promise.race([launch(options), asked.then(() => undefined)]);
  // Exits without waiting for the start, which may hang for a minute. The cluster's processes end by themselves when
  // this process does (runtime-child.ts).
  if (cluster === undefined) process.exit(EXIT.interrupted);
  const withdraw = await announce(cluster, process.env);
  try {
    const warning = shapeWarning(options, cluster.status);
    if (warning !== undefined) console.error(warning);
    const simulated = values.platform === undefined ? "" : `, simulated platform: ${values.platform}`;
    await serve(cluster, `${shapeOf(cluster)}, data in ${folder}${simulated}`, asked);
  } finally {
    await withdraw();
    await cluster.stop();
    unlock();
  }
  console.log("Stopped. The data is kept for the next `npm start`.");
  return 0;
}

/** Prints how to use the cluster, and resolves when the command is `asked` to end or the user presses a key for that. */
async function serve(cluster: Launched, shape: string, asked: Promise<unknown>): Promise<void> {
  const { url, token, processes } = cluster;
  const traffic = new SampleTraffic(new Halo({ url, token, namespace: SAMPLE_NAMESPACE }));
  let terminal: Terminal | undefined;
  const controls = new Controls({ processes, traffic, onStep: (step) => terminal?.print(step) });
  const { link, close } = await openConsoleLink(cluster, () => terminal && controls.report);
  try {
    console.log(welcome(cluster, shape, link));
    const exit = Promise.withResolvers<void>();
    const onKey = (name: string) => {
      if (name === "t") controls.toggleTraffic();
      else if (name === "k") controls.killLeader();
      else if (name === "x") exit.resolve();
    };
    const footer = () => ["", ...(traffic.isRunning ? [figuresText(traffic.figures)] : []), controls.keys];
    if (isInteractive()) terminal = new Terminal({ onKey, onInterrupt: exit.resolve, footer });
    await Promise.race([asked, exit.promise]);
  } finally {
    terminal?.close();
    terminal = undefined;
    console.log("\nStopping.");
    await Promise.all([controls.close(), close()]);
  }
}

async function choosePort(preferred: number | undefined): Promise<number> {
  if (preferred === undefined) return await freePortFrom(PORT_DEFAULT);
  if (await isFree(preferred)) return preferred;
  throw new UsageError(`--port ${preferred} is in use by another program: choose another port, or omit the option`);
}

function shapeOf({ status, processes }: Launched): string {
  const replicas = Math.max(...status.shards.map((group) => group.replicas.length));
  const where = processes === undefined ? "" : ` in ${processes.machines.length} processes`;
  return `${plural(status.shards.length, "shard")} × ${plural(replicas, "replica")}${where}`;
}

function welcome({ url, token, note }: Launched, shape: string, link: string): string {
  const authorization = `-H 'Authorization: Bearer ${token}'`;
  return `Halo is running: ${shape}${note === undefined ? "" : `\n${note}`}

  URL      ${url}
  Console  ${link}
  Token    ${token}

  curl -X PUT ${url}/v1/kv/greeting ${authorization} -H 'Content-Type: text/plain' --data 'Hello, Halo'
  curl -i ${url}/v1/kv/greeting ${authorization}
  curl ${url}/v1/count ${authorization}

\`npx halo-cache status\` in another terminal connects to it. Press Ctrl-C to stop.
`;
}

const USAGE = `npm start -- [options]      a replicated cluster on this machine, with durable data

  --shards N or MIN-MAX     default: ${SHARDS_DEFAULT}; within a range, the cluster grows by itself, and you can resize it
  --replicas N              1, 3 or 5 per shard, each in its own process; default: from wrangler.toml
  --platform NAME or FILE   imposes Cloudflare's latencies and limits: free, paid, worst, or a file from selftest --json
  --port N                  default: 8787, or the next free port
  --data DIR                where data, token and log are kept; default: .halo

Existing data keeps its replicas, and its shards until it needs more. To change them now, choose a new --data folder.
In a terminal, t starts and stops sample traffic, k kills the leader, and x exits.
Settings (docs/operate/settings.md) are taken from the environment: HALO_LEASE_MS=500 npm start`;

await runCommand(USAGE, main);

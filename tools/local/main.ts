// `npm run cluster`: starts a cluster with one process for each replica of a shard, and prints the ids of the processes,
// so that you can kill them by hand.

import { announce } from "../../cli/local/running.ts";
import { variablesFrom } from "./cluster-options.ts";
import { parseOptions, parsePort, runCommand, untilAskedToEnd } from "./command.ts";
import { lockDataFolder } from "./lock.ts";
import { untilStarted } from "./startup.ts";
import { startRegionCluster } from "./supervisor.ts";
import { keptToken, newToken } from "./token.ts";

async function main(): Promise<number> {
  const values = parseOptions({
    shards: { type: "string" },
    port: { type: "string" },
    data: { type: "string" },
  });
  const asked = untilAskedToEnd();
  const token = values.data === undefined ? newToken() : await keptToken(values.data);
  const unlock = values.data === undefined ? undefined : lockDataFolder(values.data);
  const cluster = await startRegionCluster({
    shards: values.shards,
    port: parsePort(values.port),
    dataDir: values.data,
    vars: variablesFrom(process.env),
    token,
    untilReady: untilStarted,
  });
  const withdraw = await announce(cluster, process.env);
  try {
    const processes = cluster.pids().map(({ name, node, workerd }) => `  ${name}: node ${node}, workerd ${workerd}`);
    console.log(`Halo is running, with a process for each replica of a shard.

  URL      ${cluster.url}
  Console  ${cluster.url}/console
  Token    ${cluster.token}
  Logs     ${cluster.runDir}/logs

${processes.join("\n")}

  curl ${cluster.url}/v1/count -H 'Authorization: Bearer ${cluster.token}'

\`kill -9 <node>\` stops a machine permanently; killing only its workerd makes it respawn.
Press Ctrl-C to stop all processes.`);
    await asked;
  } finally {
    await withdraw();
    await cluster.stop();
    unlock?.();
  }
  return 0;
}

const USAGE = `npm run cluster -- [options]    a multi-process cluster for manual failure testing

  --shards N or MIN-MAX         default: 4
  --port N                      default: one that is free
  --data DIR                    keeps the data, which is temporary otherwise

Settings (docs/operate/settings.md) are taken from the environment: HALO_PLACEMENT=spread npm run cluster`;

await runCommand(USAGE, main);

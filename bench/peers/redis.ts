// One redis behind a small HTTP front (redis-front.ts), because Halo is measured over HTTP. It shows the cost of a
// cache in memory that neither replicates nor persists. It promises less than Halo, but is what most people use.

import { fileURLToPath } from "node:url";
import { freePort, LOOPBACK } from "../../tools/local/ports.ts";
import { KEY_PATHS } from "../mixes/dialect.ts";
import { type Peer, startPeer, untilListening } from "./peer.ts";

const FRONT = fileURLToPath(new URL("redis-front.ts", import.meta.url));

export async function startRedis(directory: string): Promise<Peer | undefined> {
  return await startPeer(directory, {
    name: "redis",
    program: "redis-server",
    versionFlag: "--version",
    dialect: KEY_PATHS,
    async start(run, data) {
      const [redisPort, port] = [await freePort(), await freePort()];
      const where = ["--port", String(redisPort), "--bind", LOOPBACK, "--dir", data];
      await untilListening(redisPort, run("redis-server", [...where, "--save", "", "--appendonly", "no"]));
      return await untilListening(port, run(process.execPath, [FRONT, String(redisPort), String(port)]));
    },
  });
}

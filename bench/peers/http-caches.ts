// nginx and varnish with one page in their cache. They show the cost of a cache hit in a specialized program. Their
// origin is the constant Worker.

import { mkdirSync, writeFileSync } from "node:fs";
import path from "node:path";
import { freePort, LOOPBACK } from "../../tools/local/ports.ts";
import { type Peer, startPeer, untilListening } from "./peer.ts";

export async function startNginx(directory: string, origin: string): Promise<Peer | undefined> {
  return await startPeer(directory, {
    name: "nginx",
    program: "nginx",
    versionFlag: "-v",
    async start(run, data) {
      for (const each of ["cache", "temporary"]) mkdirSync(path.join(data, each));
      const port = await freePort();
      const configuration = path.join(data, "nginx.conf");
      writeFileSync(configuration, nginxConfiguration(data, port, origin));
      return await untilListening(port, run("nginx", ["-c", configuration, "-e", path.join(data, "log")]));
    },
  });
}

function nginxConfiguration(data: string, port: number, origin: string): string {
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
    .map((name) => `  ${name}_temp_path ${data}/temporary;`)
    .join("\n");
  return `daemon off;
worker_processes 1;
pid ${data}/pid;
events { worker_connections 512; }
http {
  access_log off;
${temporary}
  proxy_cache_path ${data}/cache keys_zone=bench:1m;
  server {
    listen ${LOOPBACK}:${port};
    keepalive_requests 1000000000;
    location / {
      proxy_pass ${origin};
      proxy_cache bench;
      proxy_cache_valid 200 1h;
    }
  }
}
`;
}

export async function startVarnish(directory: string, origin: string): Promise<Peer | undefined> {
  return await startPeer(directory, {
    name: "varnish",
    program: "varnishd",
    versionFlag: "-V",
    async start(run, data) {
      const port = await freePort();
      const where = ["-n", path.join(data, "work"), "-a", `${LOOPBACK}:${port}`, "-b", new URL(origin).host];
      const child = run("varnishd", ["-F", "-j", "none", ...where, "-t", "3600", "-s", "malloc,16m"]);
      return await untilListening(port, child);
    },
  });
}

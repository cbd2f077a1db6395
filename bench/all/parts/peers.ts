// Compares Halo with the installed peers in one run: in a closed loop, and in an open loop at fixed rates.

import { type Contender, cpuUs, type Figure, interleave, p99 } from "../../harness/contender.ts";
import type { Stage } from "../../harness/stage.ts";
import { bar, type Finding } from "../../harness/targets.ts";
import { startEtcd } from "../../peers/etcd.ts";
import { startNginx, startVarnish } from "../../peers/http-caches.ts";
import type { Peer } from "../../peers/peer.ts";
import { startRedis } from "../../peers/redis.ts";
import type { Part } from "../part.ts";

const GET_RATE = 1_000;
const PUT_RATE = 800;
const CONTENDERS = 17;

const PACKAGES = { etcd: "etcd-server", redis: "redis-server", nginx: "nginx-light", varnish: "varnish" } as const;

export const peers: Part = {
  id: "peers",
  title: "Halo beside etcd, redis, nginx and varnish",
  bars: [
    bar("strong_get_cpu_vs_etcd", "CPU of a strong GET ÷ etcd's, saturated", { most: 0.75 }),
    bar("strong_get_cpu_vs_etcd_at_1000", "CPU of a strong GET ÷ etcd's, at 1,000/s", { most: 0.4 }),
    bar("put_cpu_vs_etcd", "CPU of a PUT ÷ etcd's, saturated", { most: 0.95 }),
    bar("put_cpu_vs_etcd_at_800", "CPU of a PUT ÷ etcd's, at 800/s", { most: 0.55 }),
    bar("put_p99_vs_etcd_at_800", "p99 of a PUT ÷ etcd's, at 800/s", { most: 1 }),
  ],
  estimate: ({ rounds, seconds, warmupSeconds }) => 40 + CONTENDERS * rounds * (seconds + warmupSeconds),
  async run(stage, size) {
    const constant = await stage.path("constant");
    const started = new Map<string, Peer>();
    for (const start of [startEtcd, startRedis, startNginx, startVarnish]) {
      const peer = await start(stage.directory, constant.target.url);
      if (peer !== undefined) started.set(peer.name, stage.adopt(peer));
    }
    const absent = Object.entries(PACKAGES).filter(([name]) => !started.has(name));
    for (const [name, debian] of absent) stage.progress(`  ${name} is not installed (package ${debian}): skipped`);
    const laps = await interleave([constant, ...(await contenders(stage, started))], size, stage);

    /**
     * Compares a path of Halo with one of etcd. `floor`: a path that does as little as possible in one object, without
     * replicas. The note compares `floor` with etcd too, to show the platform's own cost.
     */
    const againstEtcd = (path: string, floor: string, etcd: string, figure: Figure): Finding => {
      if (!started.has("etcd")) return { reason: `etcd is not installed (package ${PACKAGES.etcd})` };
      const least = laps.ratio(floor, etcd, figure)?.median.toFixed(2);
      return laps.finding(path, etcd, figure, `unreplicated, bare: ${least} ×`);
    };
    const put = (figure: Figure) => againstEtcd("put_at_rate", "bare_row_write_at_rate", "etcd_put_at_rate", figure);
    return {
      figures: {
        paths: laps.summary(),
        versions: Object.fromEntries([...started].map(([name, { version }]) => [name, version])),
        skipped: absent.map(([name]) => name),
      },
      findings: {
        strong_get_cpu_vs_etcd: againstEtcd("strong_get", "bare_read", "etcd_get", cpuUs),
        strong_get_cpu_vs_etcd_at_1000: againstEtcd(
          "strong_get_at_rate",
          "bare_read_at_rate",
          "etcd_get_at_rate",
          cpuUs,
        ),
        put_cpu_vs_etcd: againstEtcd("put", "bare_row_write", "etcd_put", cpuUs),
        put_cpu_vs_etcd_at_800: put(cpuUs),
        put_p99_vs_etcd_at_800: put(p99),
      },
    };
  },
};

/**
 * Returns the paths to measure, in their order. Paths that are compared with each other are adjacent, so they run at
 * nearly the same time.
 */
async function contenders(stage: Stage, peers: ReadonlyMap<string, Peer>): Promise<Contender[]> {
  const etcd = peers.get("etcd");
  const found: Contender[] = [];
  for (const [getRate, putRate] of [[], [GET_RATE, PUT_RATE]] as const) {
    const path = async (id: string, ratePerSecond: number | undefined) =>
      await stage.path(id, ratePerSecond === undefined ? {} : { id: `${id}_at_rate`, ratePerSecond });
    found.push(await path("bare_read", getRate), await path("strong_get", getRate));
    found.push(...pathOf(etcd, stage.connections, "get", getRate));
    found.push(await path("bare_row_write", putRate), await path("put", putRate));
    found.push(...pathOf(etcd, stage.connections, "put", putRate));
  }
  const others = [...peers.values()].filter((peer) => peer !== etcd);
  for (const peer of others) {
    found.push(...pathOf(peer, stage.connections, "get"), ...pathOf(peer, stage.connections, "put"));
  }
  return found;
}

/** Returns the path of a peer in a list. The list is empty if the peer is not installed, or cannot write. */
function pathOf(
  peer: Peer | undefined,
  connections: number,
  method: "get" | "put",
  ratePerSecond?: number,
): Contender[] {
  const workload = method === "get" ? peer?.reads : peer?.writes;
  if (peer === undefined || workload === undefined) return [];
  const { name, target, pids } = peer;
  const [suffix, at] = ratePerSecond === undefined ? ["", ""] : ["_at_rate", ` at ${ratePerSecond}/s`];
  const [id, title] = [`${name}_${method}${suffix}`, `${name}, ${method}${at}`];
  return [{ id, title, target, pids, connections, workload: () => workload(), ratePerSecond }];
}

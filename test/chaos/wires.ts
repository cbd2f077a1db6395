// Where the processes of a region cluster run, and what makes them distant from each other. By default all use the
// loopback interface, and the proxies between them delay the bytes. With network namespaces, each region has its own, and
// `wirefilter` delays the packets. Then TCP feels the distance too, in its handshakes and its slow start.
//
//   region weur ◀── veth ──▶ this process: clients, proxies ◀── veth ──▶ region enam
//               ◀── 86 ms ── calls from enam     calls from weur ── 86 ms ──▶

import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { networkInterfaces, tmpdir } from "node:os";
import path from "node:path";
import type { Region } from "../../routing/regions/region.ts";
import { UsageError } from "../../tools/local/command.ts";
import type { Host } from "../../tools/local/network.ts";
import { LOOPBACK } from "../../tools/local/ports.ts";
import { until } from "../../tools/local/until.ts";

/** Returns the round trip between two regions, in milliseconds. */
export type RoundTrips = (from: Region, to: Region) => number;

export interface Wire {
  /** The address at which the calling process reaches its proxy. */
  readonly proxyAddress: string;
  /** The address at which the proxy reaches the called process. */
  readonly targetAddress: string;
  /** The round trip that the proxy must add. */
  readonly roundTripMs: number;
}

export interface Wires {
  between(from: Region, to: Region): Wire;
  /** Undefined: the processes of the region run beside this one. */
  hostOf(region: Region): Host | undefined;
  close(): void;
}

export function loopbackWires(roundTripMs: RoundTrips = () => 0): Wires {
  return {
    between: (from, to) => ({ proxyAddress: LOOPBACK, targetAddress: LOOPBACK, roundTripMs: roundTripMs(from, to) }),
    hostOf: () => undefined,
    close: () => undefined,
  };
}

const START_TIMEOUT_MS = 10_000;

/** All processes listen on loopback. This makes them reachable at every address of their namespace. */
const OPEN_LOOPBACK = `ip link set lo up
echo 1 > /proc/sys/net/ipv4/conf/all/route_localnet
nft 'table ip halo { chain in { type nat hook prerouting priority -100; ip protocol tcp dnat to ${LOOPBACK}; }; }'`;

export class NamespaceWires implements Wires {
  readonly #regions: readonly Region[];
  readonly #roundTripMs: RoundTrips;
  readonly #directory = mkdtempSync(path.join(tmpdir(), "halo-wires-"));
  /** Each of these ends when its standard input does, so none outlives this process. */
  readonly #children: ChildProcess[] = [];
  /** By region: id of the process that keeps its namespace alive. */
  readonly #holders = new Map<Region, number | undefined>();

  private constructor(regions: readonly Region[], roundTripMs: RoundTrips) {
    this.#regions = regions;
    this.#roundTripMs = roundTripMs;
  }

  /** Throws a `UsageError` unless this process has a new network namespace, because it changes the one that it is in. */
  static async open(regions: readonly Region[], roundTripMs: RoundTrips): Promise<NamespaceWires> {
    if (Object.keys(networkInterfaces()).length > 0) {
      throw new UsageError("--namespaces needs a network of its own: put `unshare --net` before the command, as root");
    }
    const wires = new NamespaceWires([...new Set(regions)], roundTripMs);
    try {
      runScript(OPEN_LOOPBACK);
      for (const region of wires.#regions) await wires.#addRegion(region);
      return wires;
    } catch (error) {
      wires.close();
      throw error;
    }
  }

  between(from: Region, to: Region): Wire {
    return {
      proxyAddress: `${this.#subnet(from, from)}.1`,
      targetAddress: `${this.#subnet(from, to)}.2`,
      roundTripMs: from === to ? this.#roundTripMs(from, to) : 0,
    };
  }

  hostOf(region: Region): Host {
    return {
      launcher: ["nsenter", "--net", `--target=${this.#holders.get(region)}`],
      address: `${this.#subnet(region, region)}.2`,
    };
  }

  close(): void {
    for (const child of this.#children) child.kill("SIGKILL");
    rmSync(this.#directory, { recursive: true, force: true });
  }

  #subnet(from: Region, to: Region): string {
    return `10.${this.#regions.indexOf(from)}.${this.#regions.indexOf(to)}`;
  }

  async #addRegion(region: Region): Promise<void> {
    const holder = await this.#start("unshare", "--net", "sh", "-c", "echo ready; exec cat");
    await once(holder.stdout, "data", { signal: AbortSignal.timeout(START_TIMEOUT_MS) });
    this.#holders.set(region, holder.pid);
    const { launcher } = this.hostOf(region);
    runScript(OPEN_LOOPBACK, launcher);
    for (const from of this.#regions) {
      const subnet = this.#subnet(from, region);
      const [near, far] = [`near${subnet}`, `far${subnet}`];
      if (from === region) runScript(`ip link add ${near} type veth peer name ${far}`);
      else await this.#addDelayedPair(near, far, this.#roundTripMs(from, region) / 2);
      runScript(
        `ip link set ${far} netns ${holder.pid}; ip address add ${subnet}.1/24 dev ${near}; ip link set ${near} up`,
      );
      runScript(`ip address add ${subnet}.2/24 dev ${far}; ip link set ${far} up`, launcher);
    }
  }

  /** Creates two devices. What enters one leaves the other `oneWayMs` later. */
  async #addDelayedPair(near: string, far: string, oneWayMs: number): Promise<void> {
    const socket = path.join(this.#directory, near);
    const deadline = { timeoutMs: START_TIMEOUT_MS };
    await this.#start("vde_switch", "--hub", "--tap", near, "--sock", socket);
    await until("vde_switch listens", () => existsSync(path.join(socket, "ctl")), deadline);
    await this.#start("wirefilter", "-v", `${socket}:tap://${far}`, "-d", String(oneWayMs));
    await until("wirefilter has created its device", () => runScript("ip link").includes(`${far}:`), deadline);
  }

  async #start(program: string, ...args: readonly string[]) {
    const child = spawn(program, args, { stdio: ["pipe", "pipe", "ignore"] });
    this.#children.push(child);
    await once(child, "spawn");
    return child;
  }
}

function runScript(script: string, launcher: readonly string[] = []): string {
  return execFileSync("env", [...launcher, "sh", "-ec", script], { encoding: "utf8" });
}

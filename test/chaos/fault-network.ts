// A network between the processes of a region cluster that can be cut (also in one direction), delayed and broken. It
// needs no code in Halo or workerd: Miniflare's dev registry tells each process the TCP addresses of the others, and
// this network writes its own addresses there.
//
//   region weur                                                 region enam
//   registry/weur/weur   written by weur     ── read ──▶
//   registry/weur/enam   written here: Link weur▸enam           registry/enam/enam  written by enam
//
// Each ordered pair of processes has a Route (whether bytes pass, and with which delay) and a Link (the proxy for calls
// from the first to the second). The processes' clocks do not matter.
//
// Miniflare 5 keeps a broken connection for as long as the address and the instance id in the registry stay the same.
// So this network rewrites the entry with a new instance id whenever it has broken connections. Otherwise, two live
// processes would never reconnect.

import { mkdirSync, readFileSync, renameSync, utimesSync, writeFileSync } from "node:fs";
import path from "node:path";
import type { Region } from "../../routing/regions/region.ts";
import type { ClusterNetwork, Host, OpenNetwork, Site } from "../../tools/local/network.ts";
import { Link } from "./link.ts";
import { Route } from "./route.ts";
import { loopbackWires, type Wires } from "./wires.ts";

/** How often to check whether Miniflare has rewritten an entry. It does so when it respawns workerd. */
const LOOK_EVERY_MS = 20;
/**
 * How often to refresh the entries. Miniflare drops entries after 90 s without a refresh, and its processes refresh
 * their own every 10 s.
 */
const REFRESH_EVERY_MS = 10_000;

/** The fields of Miniflare's entry that this network changes. It copies all others. */
interface Registration {
  readonly debugPortAddress: string;
  readonly instanceId: string;
}

interface Node {
  readonly name: string;
  readonly region: Region;
  readonly registryDir: string;
  /** The process's own entry in the registry, as the process last wrote it. Undefined: it has not registered yet. */
  written: string | undefined;
  registration: Registration | undefined;
}

export class FaultNetwork implements ClusterNetwork {
  readonly #directory: string;
  readonly #wires: Wires;
  readonly #nodes: readonly Node[];
  readonly #routes = new Map<string, Route>();
  readonly #links = new Map<string, Link>();
  #timers: NodeJS.Timeout[] = [];
  /** The number of entries written so far. It makes instance ids unique. */
  #editions = 0;

  private constructor(directory: string, sites: readonly Site[], wires: Wires) {
    this.#wires = wires;
    this.#directory = directory;
    this.#nodes = sites.map(({ processName, region }) => ({
      name: processName,
      region,
      registryDir: path.join(directory, processName),
      written: undefined,
      registration: undefined,
    }));
    for (const { registryDir } of this.#nodes) mkdirSync(registryDir, { recursive: true });
  }

  /**
   * Returns the function that opens the network. Pass it to `startRegionCluster`. `onOpen` receives the network.
   * The network closes `wires` at its end. Default: loopback, without distances.
   */
  static opener(onOpen: (network: FaultNetwork) => void, wires = loopbackWires()): OpenNetwork {
    return async (directory, sites) => {
      const network = new FaultNetwork(directory, sites, wires);
      await network.#open();
      onOpen(network);
      return network;
    };
  }

  async #open(): Promise<void> {
    for (const [from, to] of this.#pairs()) {
      const oneWayMs = this.#wires.between(this.#node(from).region, this.#node(to).region).roundTripMs / 2;
      this.#routes.set(pairName(from, to), new Route(oneWayMs));
    }
    for (const [from, to] of this.#pairs()) {
      const { targetAddress } = this.#wires.between(this.#node(from).region, this.#node(to).region);
      this.#links.set(pairName(from, to), await Link.open(this.route(from, to), this.route(to, from), targetAddress));
    }
    this.#timers = [
      setInterval(() => this.#look(), LOOK_EVERY_MS),
      setInterval(() => this.#refresh(), REFRESH_EVERY_MS),
    ];
  }

  hostOf(processName: string): Host | undefined {
    return this.#wires.hostOf(this.#node(processName).region);
  }

  registryDirOf(processName: string): string {
    return this.#node(processName).registryDir;
  }

  /** Returns the route for everything that `from` sends to `to`: requests and replies. */
  route(from: string, to: string): Route {
    const route = this.#routes.get(pairName(from, to));
    if (route === undefined) throw new Error(`no route from ${from} to ${to} in this network`);
    return route;
  }

  /**
   * Breaks all connections between two processes. They can reconnect at once. Returns the number of broken connections.
   */
  breakConnections(one: string, other: string): number {
    let broken = 0;
    for (const [from, to] of [
      [one, other],
      [other, one],
    ] as const) {
      broken += this.#links.get(pairName(from, to))?.breakConnections() ?? 0;
      this.#announce(this.#node(to), this.#node(from));
    }
    return broken;
  }

  async close(): Promise<void> {
    for (const timer of this.#timers) clearInterval(timer);
    for (const link of this.#links.values()) link.close();
    this.#wires.close();
  }

  /** Announces processes that have registered or changed their entry, and points their links to the new port. */
  #look(): void {
    for (const node of this.#nodes) {
      const written = readIfThere(path.join(node.registryDir, node.name));
      if (written === undefined || written === node.written) continue;
      const registration = parseRegistration(written);
      // The process is still writing the entry. The next check finds it complete.
      if (registration === undefined) continue;
      node.written = written;
      node.registration = registration;
      for (const other of this.#nodes) if (other !== node) this.#announce(node, other);
    }
  }

  /** Tells the process `to` to reach `node` at the link's port, under a new instance id. */
  #announce(node: Node, to: Node): void {
    const link = this.#links.get(pairName(to.name, node.name));
    if (link === undefined || node.registration === undefined) return;
    link.targetPort = Number(new URL(`tcp://${node.registration.debugPortAddress}`).port);
    this.#editions += 1;
    const entry = {
      ...node.registration,
      debugPortAddress: `${this.#wires.between(to.region, node.region).proxyAddress}:${link.port}`,
      instanceId: `${node.registration.instanceId}-${this.#editions}`,
    };
    // Renames the file into place, so that no process reads half an entry.
    const draft = path.join(this.#directory, `draft-${this.#editions}`);
    writeFileSync(draft, JSON.stringify(entry));
    renameSync(draft, path.join(to.registryDir, node.name));
  }

  #refresh(): void {
    const now = new Date();
    for (const [reader, named] of this.#pairs()) {
      const file = path.join(this.registryDirOf(reader), named);
      if (readIfThere(file) !== undefined) utimesSync(file, now, now);
    }
  }

  #pairs(): readonly (readonly [string, string])[] {
    const names = this.#nodes.map(({ name }) => name);
    return names.flatMap((from) => names.filter((to) => to !== from).map((to) => [from, to] as const));
  }

  #node(processName: string): Node {
    const node = this.#nodes.find(({ name }) => name === processName);
    if (node === undefined) throw new Error(`no process ${processName} in this network`);
    return node;
  }
}

function pairName(from: string, to: string): string {
  return `${from}▸${to}`;
}

function readIfThere(file: string): string | undefined {
  try {
    return readFileSync(file, "utf8");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
}

function parseRegistration(text: string): Registration | undefined {
  try {
    const { debugPortAddress, instanceId } = JSON.parse(text) as Partial<Registration>;
    if (typeof debugPortAddress !== "string" || typeof instanceId !== "string") return undefined;
    return JSON.parse(text) as Registration;
  } catch {
    return undefined;
  }
}

// Starts and ends faults on a running cluster. Two faults of an episode may cut the same route, so cuts are counted:
// the route opens when both faults are over.

import type { Machine, Place } from "../../tools/local/machines.ts";
import type { RegionCluster } from "../../tools/local/supervisor.ts";
import { type Fault, isCut, routesOf } from "./episodes.ts";
import type { FaultNetwork } from "./fault-network.ts";

export class Striker {
  readonly #cluster: RegionCluster;
  readonly #network: FaultNetwork;
  readonly #cuts = new Map<string, number>();

  constructor(cluster: RegionCluster, network: FaultNetwork) {
    this.#cluster = cluster;
    this.#network = network;
  }

  async begin(fault: Fault): Promise<void> {
    const { kind, machine } = fault;
    if (kind === "kill") await this.#cluster.kill(machine);
    else if (kind === "kill_all") await Promise.all(this.#machines.map((each) => this.#cluster.kill(each)));
    else if (kind === "kill_workerd") await this.#cluster.killWorkerdOnly(machine);
    else if (kind === "freeze") this.#cluster.freeze(machine);
    else if (kind === "break_connections") this.#breakConnections(fault);
    else if (kind === "slow") this.#slow(fault, fault.delayMs ?? 0);
    else if (isCut(kind)) this.#cut(fault);
  }

  async end(fault: Fault): Promise<void> {
    const { kind, machine } = fault;
    if (kind === "kill") await this.#cluster.restart(machine);
    else if (kind === "kill_all") await Promise.all(this.#machines.map((each) => this.#cluster.restart(each)));
    else if (kind === "freeze") this.#cluster.thaw(machine);
    else if (kind === "slow") this.#slow(fault, 0);
    else if (isCut(kind)) this.#join(fault);
  }

  get #machines(): readonly Machine[] {
    return this.#cluster.machines;
  }

  #routesOf(fault: Fault): readonly (readonly [Place, Place])[] {
    const edges = this.#cluster.edges.map(({ place }) => place);
    return routesOf(fault, this.#machines, edges);
  }

  #cut(fault: Fault): void {
    for (const [from, to] of this.#routesOf(fault)) {
      const name = `${from}▸${to}`;
      this.#cuts.set(name, (this.#cuts.get(name) ?? 0) + 1);
      this.#route(from, to).cut();
    }
    if (fault.breaks?.atStart === true) this.#breakConnections(fault);
  }

  #join(fault: Fault): void {
    // The connections break before the routes open, so that the held bytes are lost.
    if (fault.breaks?.atEnd === true) this.#breakConnections(fault);
    for (const [from, to] of this.#routesOf(fault)) {
      const name = `${from}▸${to}`;
      const cuts = (this.#cuts.get(name) ?? 0) - 1;
      this.#cuts.set(name, cuts);
      if (cuts === 0) this.#route(from, to).join();
    }
  }

  #slow(fault: Fault, ms: number): void {
    for (const [from, to] of this.#routesOf(fault)) this.#route(from, to).slow(ms);
  }

  #breakConnections(fault: Fault): void {
    const pairs = new Map(this.#routesOf(fault).map(([one, other]) => [[one, other].sort().join(), [one, other]]));
    for (const [one, other] of pairs.values()) {
      if (one !== undefined && other !== undefined) {
        this.#network.breakConnections(this.#cluster.processName(one), this.#cluster.processName(other));
      }
    }
  }

  #route(from: Place, to: Place) {
    return this.#network.route(this.#cluster.processName(from), this.#cluster.processName(to));
  }
}

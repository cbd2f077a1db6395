// Halo in the comparison: the production core, storage adapter and shard client.

import type { KeyMutation } from "../../durable/store/command.ts";
import { Edge } from "../../test/simulation/edge.ts";
import { loseDataCentre, stallStorage } from "../../test/simulation/platform-faults.ts";
import type { ReplicaHost } from "../../test/simulation/replica-host.ts";
import type { SwarmConfig } from "../../test/simulation/swarm.ts";
import { target, transactionOf } from "../../test/simulation/transactions/requests.ts";
import { bytesOf } from "../../test/simulation/values.ts";
import { Bill, type Usage } from "../trickle/bill.ts";
import { type Fault, HOME, LOST_DATA_CENTRE, Subject } from "./subject.ts";

export class HaloSubject extends Subject {
  readonly #bill: Bill;
  readonly #reader: Edge | undefined;
  #edge: Edge;
  #writes = 0;

  /** `readsFromNewIsolates`: each GET comes from an isolate that knows nothing about the shard. */
  constructor(config: SwarmConfig, { readsFromNewIsolates = false } = {}) {
    super(config);
    if (readsFromNewIsolates) this.#reader = new Edge(this.world, 1, this.random.fork("reader"), HOME);
    this.#edge = new Edge(this.world, 0, this.random.fork("edge"), HOME);
    this.#bill = new Bill(this.world);
  }

  get usage(): Usage {
    return this.#bill.usage;
  }

  async get(key: string): Promise<boolean> {
    this.#reader?.restart();
    return (await (this.#reader ?? this.#edge).client.read({ ...target(key), level: "strong" })).status === "ok";
  }

  put(key: string): Promise<boolean> {
    return this.#write(this.#putOf(key));
  }

  /** Sets all keys in one transaction. */
  putAll(keys: readonly string[]): Promise<boolean> {
    return this.#write(transactionOf({ onSuccess: keys.map((key) => this.#putOf(key)) }));
  }

  strike(fault: Fault): void {
    const { world } = this;
    switch (fault) {
      case "stall":
        stallStorage(world, this.#leader);
        break;
      case "reset":
        this.#leader.leaveHost("reset");
        break;
      case "deploy":
        for (const host of world.hosts) host.leaveHost("deploy");
        // Requests under way end in the old isolate. The new one knows no leader.
        this.#edge = new Edge(world, 0, this.random.fork("new edge"), HOME);
        break;
      case "data_centre":
        loseDataCentre(world, HOME, LOST_DATA_CENTRE);
        break;
    }
  }

  get #leader(): ReplicaHost {
    const leader = this.world.hosts.find(({ current }) => current?.core.status.role === "leader");
    if (leader === undefined) throw new Error("no replica leads");
    return leader;
  }

  /** Every value is new: the simulator's checkers tell writes apart by it. */
  #putOf(key: string) {
    return { kind: "put", ...target(key), value: bytesOf(`v${++this.#writes}`), contentType: "text/plain" } as const;
  }

  /** With an idempotency key, as the client sends it. */
  async #write(mutation: KeyMutation): Promise<boolean> {
    const id = `w${this.#writes}`;
    return (await this.#edge.client.write({ ...mutation, idempotency: { id, fingerprint: id } })).status === "ok";
  }
}

// Halo in the comparison: the production core, storage adapter and shard client.

import type { KeyMutation } from "../../durable/store/command.ts";
import { Edge } from "../../test/simulation/edge.ts";
import { loseDataCentre, reachLimit, stallStorage } from "../../test/simulation/platform-faults.ts";
import type { ReplicaHost } from "../../test/simulation/replica-host.ts";
import type { SwarmConfig } from "../../test/simulation/swarm.ts";
import { target, transactionOf } from "../../test/simulation/transactions/requests.ts";
import { bytesOf } from "../../test/simulation/values.ts";
import { Bill, type Usage } from "../trickle/bill.ts";
import { breakCalls } from "./broken-calls.ts";
import { ERROR_SHARE, FAULT_MS, type Fault, HOME, LOST_DATA_CENTRE, Subject } from "./subject.ts";

export class HaloSubject extends Subject {
  readonly #bill: Bill;
  readonly #valueBytes: number;
  #edges: readonly Edge[];
  #writes = 0;

  constructor(config: SwarmConfig, isolates = 1, valueBytes = 0) {
    super(config, isolates);
    this.#valueBytes = valueBytes;
    this.#edges = this.#newEdges(isolates, "edge");
    this.#bill = new Bill(this.world);
  }

  get usage(): Usage {
    return this.#bill.usage;
  }

  async get(key: string): Promise<boolean> {
    return (await this.#drawEdge().client.read({ ...target(key), level: "strong" })).status === "ok";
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
    const leader = this.#lastLeader;
    switch (fault) {
      case "none":
        break;
      case "errors":
        breakCalls(world, "lost", FAULT_MS, () => this.random.chance(ERROR_SHARE));
        break;
      case "read_only":
        reachLimit(world, [leader], "databaseFull", FAULT_MS);
        break;
      case "damaged":
        damageLastLogRow(leader);
        break;
      case "outbound":
        breakCalls(world, "lost", FAULT_MS, (from) => from === leader.name);
        break;
      case "hang":
        breakCalls(world, "hung", FAULT_MS, (_, to) => to === leader.name);
        break;
      case "rejecting":
        breakCalls(world, "overloaded", FAULT_MS, (_, to) => to === leader.name);
        break;
      case "stall":
        stallStorage(world, leader);
        break;
      case "reset":
        leader.leaveHost("reset");
        break;
      case "deploy":
        for (const host of world.hosts) host.leaveHost("deploy");
        // Requests under way end in the old isolates. The new ones know no leader.
        this.#edges = this.#newEdges(this.#edges.length, "new edge");
        break;
      case "data_centre":
        loseDataCentre(world, HOME, LOST_DATA_CENTRE);
        break;
    }
  }

  /** The replica that leads, or that led when its group hibernated. */
  get #lastLeader(): ReplicaHost {
    const { hosts } = this.world;
    const term = Math.max(...hosts.map(({ disk }) => disk.hardState.term));
    const hasVotedForItself = ({ disk: { hardState }, member }: ReplicaHost) =>
      hardState.term === term && hardState.vote === member;
    const leader = hosts.find(({ current }) => current?.core.status.role === "leader") ?? hosts.find(hasVotedForItself);
    if (leader === undefined) throw new Error("no replica has led");
    return leader;
  }

  #newEdges(count: number, name: string): readonly Edge[] {
    return Array.from({ length: count }, (_, at) => new Edge(this.world, at, this.random.fork(`${name} ${at}`), HOME));
  }

  #drawEdge(): Edge {
    const { number, isNew } = this.drawIsolate();
    const edge = this.#edges[number];
    if (edge === undefined) throw new RangeError(`no isolate ${number}`);
    if (isNew) edge.restart();
    return edge;
  }

  /** Creates a PUT with a unique value, because the simulator's checkers tell writes apart by their values. */
  #putOf(key: string) {
    const value = bytesOf(`v${++this.#writes}`.padEnd(this.#valueBytes, "."));
    return { kind: "put", ...target(key), value, contentType: "text/plain" } as const;
  }

  /** Writes with an idempotency key, as the client does. */
  async #write(mutation: KeyMutation): Promise<boolean> {
    const id = `w${this.#writes}`;
    return (await this.#drawEdge().client.write({ ...mutation, idempotency: { id, fingerprint: id } })).status === "ok";
  }
}

/** Corrupts the checksum of the last log row. The replica hibernates first, so that its next start finds the damage. */
function damageLastLogRow(host: ReplicaHost): void {
  host.crash("hibernates");
  const { rows } = host.disk;
  const last = rows.pop();
  if (last === undefined) throw new Error(`${host.name} has no log row to damage`);
  rows.push({ ...last, checksum: last.checksum ^ 1 });
  host.hasRotted = true;
}

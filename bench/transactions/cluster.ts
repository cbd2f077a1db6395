// A healthy simulated cluster with one edge at its home. The production code runs in virtual time, so every shard has a
// processor and a disk of its own, as on the platform. In a local workerd, all shards would share one thread.

import type { KeyMutation, Outcome } from "../../durable/store/command.ts";
import type { ReadEntry } from "../../durable/wire/protocol.ts";
import { Edge } from "../../test/simulation/edge.ts";
import { Trace } from "../../test/simulation/trace.ts";
import { target } from "../../test/simulation/transactions/requests.ts";
import { World } from "../../test/simulation/world.ts";
import { Bill } from "../trickle/bill.ts";
import { healthy, JITTER_MS } from "../world/planet.ts";

export class Cluster {
  readonly world: World;
  readonly #bill: Bill;
  readonly #edge: Edge;

  private constructor(shards: number) {
    const config = { ...healthy(["weur"], JITTER_MS, shards), keysPerShard: 0, standby: undefined };
    this.world = new World(config, new Trace({ keepsText: false }));
    const { network, random } = this.world;
    this.world.isStormy = false;
    network.isCalm = true;
    this.#edge = new Edge(this.world, 0, random.fork("edge"), "weur");
    this.#bill = new Bill(this.world);
  }

  /** Advances virtual time until `work` has ended. Throws if a checker has found a violation. */
  static async run<T>(shards: number, work: (cluster: Cluster) => Promise<T>): Promise<T> {
    const cluster = new Cluster(shards);
    const { checks, loop } = cluster.world;
    const running = async (): Promise<void> => {
      await loop.run(Number.MAX_SAFE_INTEGER);
      const [violation] = checks.violations;
      if (violation !== undefined) throw new Error(`${violation.checker}: ${violation.message}`);
    };
    try {
      const working = cluster.sleep(0).then(() => work(cluster));
      return (await Promise.all([working.finally(() => loop.stop()), running()]))[0];
    } finally {
      cluster.world.dispose();
    }
  }

  get nowMs(): number {
    return this.world.loop.nowMs;
  }

  /** Calls to objects so far, from the edge and from replicas. */
  get calls(): number {
    return this.#bill.usage.calls;
  }

  /** Rows written so far, and rows that the replicas will have to write later because of them. */
  get rows(): number {
    return this.#bill.usage.rows;
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.world.loop.after(ms, resolve));
  }

  /** Writes with an idempotency key, and waits as long as an overloaded shard asks, as the client does. */
  async write(mutation: KeyMutation): Promise<Outcome> {
    const id = `${this.world.random.next()}`;
    const reply = await this.#edge.client.write({ ...mutation, idempotency: { id, fingerprint: id } });
    if (reply.status === "overloaded") {
      await this.sleep(reply.retryAfterMs * (1 + this.world.random.next()));
      return this.write(mutation);
    }
    if (reply.status !== "ok") throw new Error(`a write has failed: ${JSON.stringify(reply)}`);
    return reply.outcome;
  }

  /** Reads an existing key strongly. */
  async read(key: string): Promise<ReadEntry> {
    const reply = await this.#edge.client.read({ ...target(key), level: "strong" });
    if (reply.status !== "ok" || reply.entry === undefined)
      throw new Error(`a read has failed: ${JSON.stringify(reply)}`);
    return reply.entry;
  }
}

// A move of the home in simulated time, with the distances of real regions, under load: as `halo-cache home move` does it.

import { expect, test } from "vitest";
import { stepsOf } from "../../cli/commands/home.ts";
import { DEFAULT_TIMING } from "../../common/time/replica-timing.ts";
import { regionsOfShard } from "../../routing/regions/home.ts";
import type { Region } from "../../routing/regions/region.ts";
import { TopologyView } from "../../routing/topology/topology-view.ts";
import { sweep } from "../support/effort.ts";
import { Client } from "./clients.ts";
import { Edge } from "./edge.ts";
import type { Operation } from "./history.ts";
import type { ReplicaHost } from "./replica-host.ts";
import { drawSwarm, type SwarmConfig } from "./swarm.ts";
import { TopologyPublisher } from "./topology-publisher.ts";
import { Trace } from "./trace.ts";
import { World } from "./world.ts";

const POLL_MS = 500;
const CLIENTS = 6;
/** Between the clients in `weur` and the new home. */
const ROUND_TRIP_MS = 86;
/** What queues, disks and jitter add to a round trip. */
const NEAR_MS = 50;
/** The longest that a write waits after the death of a leader whose followers are near, beside its round trip. */
const FAILOVER_MS = 300;

function configOf(seed: number): SwarmConfig {
  // The bounds are those of the protocol, without the time that the platform takes to create the new objects.
  const far = drawSwarm(seed, "far", null);
  return {
    ...far,
    cluster: { cluster: "sim", replicas: 3, regions: ["weur"], shards: 1 },
    edgeRegions: ["weur"],
    timing: DEFAULT_TIMING,
    levels: undefined,
    writeShare: 0.5,
    thinkMs: 20,
    clients: CLIENTS,
    burstMs: undefined,
    hibernatesAfterMs: undefined,
    network: { ...far.network, jitterMs: 2, slowKind: undefined },
    faults: {},
    limits: {},
  };
}

class Run {
  readonly world: World;
  readonly history: Operation[] = [];

  constructor(seed: number) {
    this.world = new World(configOf(seed), new Trace({ keepsText: false }));
    const { keys, random } = this.world;
    const edges = [new Edge(this.world, 0, random.fork("edge"))];
    for (let number = 0; number < CLIENTS; number++) {
      new Client(this.world, number, edges, keys, random.fork(`client ${number}`), this.history).start();
    }
  }

  get leader(): ReplicaHost | undefined {
    return this.world.listedHostsOf(0).find(({ current }) => current?.replica.status().role === "leader");
  }

  async moveHome(home: Region): Promise<void> {
    for (;;) {
      const [shard] = new TopologyView(this.world.directory).shards;
      if (shard === undefined) throw new Error("a cluster has shards");
      const [step] = stepsOf({ ...shard, leader: this.leader?.options.name ?? null }, regionsOfShard(home, "home", 3));
      if (step === undefined) return;
      const change = { kind: "replace_replica", shard: 0, replica: step.replica, region: step.to } as const;
      expect(await new TopologyPublisher(this.world).change(change)).toMatchObject({ status: "ok" });
      do await this.pass(POLL_MS);
      while (this.leader?.current?.replica.status().isSettled !== true);
    }
  }

  pass(ms: number): Promise<void> {
    return new Promise((resolve) => this.world.loop.after(ms, resolve));
  }

  /** The longest time that an operation took. `read`: reads that any replica may answer. `write`: all others. */
  longestMs(kind: "write" | "read"): number {
    const ended = this.history.filter(({ returnedMs }) => Number.isFinite(returnedMs));
    const meant = ended.filter((one) => isForAnyReplica(one) === (kind === "read"));
    return Math.max(...meant.map(({ invokedMs, returnedMs }) => returnedMs - invokedMs));
  }
}

/** During the move, data of a follower is older than a round trip. So only the leader meets a shorter bound. */
function isForAnyReplica(operation: Operation): boolean {
  if (operation.kind !== "read" || operation.level === "strong") return false;
  return operation.level !== "bounded" || (operation.boundMs ?? 0) > ROUND_TRIP_MS;
}

test.each(sweep([1, 2, 3]))(
  "with seed %i, nothing is lost, and no request waits longer than for a failover",
  async (seed) => {
    const run = new Run(seed);
    const { loop, checks } = run.world;
    await loop.run(1_000);
    let isMoved = false;
    run.moveHome("enam").then(() => {
      isMoved = true;
    }, checks.failed);
    await loop.run(8_000);
    checks.finished(run.history);
    run.world.dispose();
    expect([checks.violations, isMoved]).toEqual([[], true]);
    expect(run.history.filter(({ outcome, returnedMs }) => Number.isFinite(returnedMs) && outcome !== "ok")).toEqual(
      [],
    );
    expect(run.longestMs("write") - ROUND_TRIP_MS).toBeLessThan(FAILOVER_MS);
    // An edge that has not heard of the move asks a replica that has left, and then a new one on the other side.
    expect(run.longestMs("read") - ROUND_TRIP_MS).toBeLessThan(ROUND_TRIP_MS + NEAR_MS);
  },
);

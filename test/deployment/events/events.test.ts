// Every feature after every event. Each suite writes the state of all features, causes one kind of event and proves that
// it has happened. Then it checks that state, and runs the client's whole contract.

import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { Halo, text } from "../../../client/index.ts";
import { DEFAULT_CHECKPOINT_LIMITS } from "../../../durable/shard/host/checkpoint-limits.ts";
import { readReplicaIn } from "../../../routing/topology/read-replicas.ts";
import { contractSuite } from "../../support/client-contract.ts";
import { sweep } from "../../support/effort.ts";
import { ORIGIN, TOKEN, type Variables } from "../../support/platform/deployment.ts";
import { type Cluster, Platform } from "../../support/platform/fixture.ts";
import { FEATURES, type Feature, lifetimes } from "./features.ts";

const STATES = Object.entries({ ...FEATURES, lifetimes }).map(([name, write]) => {
  return { name, write, namespace: name.replaceAll(" ", "-") };
});

interface ClusterEvent {
  readonly variables?: Variables;
  /** Creates the client that checks the state. The contract needs the default client, so it does not run then. */
  client?(cluster: Cluster): Halo;
  readonly hasLeaderChanged?: true;
  /** Runs before the state is written. */
  prepare?(cluster: Cluster): Promise<void>;
  /** Causes the event once. May return another cluster, which has imported the data. */
  once?(cluster: Cluster, platform: Platform): Promise<Cluster | undefined>;
  /** Causes the event before each test, so that the test's first request is the first one after it. */
  each?(cluster: Cluster): Promise<void>;
  /** Runs after all tests. */
  verify?(cluster: Cluster): Promise<void>;
}

function describeEvent(title: string, event: ClusterEvent): void {
  describe(title, () => {
    let platform: Platform;
    let cluster: Cluster;
    let halo: Halo;
    let isImported = false;
    const checks = new Map<string, Awaited<ReturnType<Feature>>>();
    /** The event also happens whenever a test lets time pass. */
    const pass = async (ms: number) => {
      await cluster.time.pass(ms);
      await event.each?.(cluster);
    };

    beforeAll(async () => {
      platform = new Platform();
      cluster = platform.deploy(event.variables);
      await event.prepare?.(cluster);
      for (const { name, write, namespace } of STATES) checks.set(name, await write(cluster.halo.namespace(namespace)));
      const importer = await event.once?.(cluster, platform);
      isImported = importer !== undefined;
      cluster = importer ?? cluster;
      halo = event.client?.(cluster) ?? cluster.deployment.client();
    });
    beforeEach(() => event.each?.(cluster));
    afterAll(async () => {
      try {
        await event.verify?.(cluster);
      } finally {
        platform.close();
      }
    });

    test.each(STATES)("$name are as before", async ({ name, namespace }) => {
      const survival = { isImported, hasLeaderChanged: event.hasLeaderChanged === true, pass };
      await checks.get(name)?.(halo.namespace(namespace), survival);
      expect.hasAssertions();
    });
    if (event.client === undefined) contractSuite(() => ({ halo, pass }), { concurrent: false });
  });
}

const EVENTS = new Map<string, ClusterEvent>();

EVENTS.set("after hibernation", {
  async each({ deployment, operator }) {
    await operator.untilHibernated();
    for (const { name, hibernations } of deployment.objects.values()) expect(hibernations, name).toBeGreaterThan(0);
  },
});

EVENTS.set("after a failover", {
  hasLeaderChanged: true,
  async each({ deployment, operator }) {
    for (const object of deployment.objects.values()) object.isDown = false;
    const before = await operator.shards();
    for (const { leader } of before) operator.object(leader).stop();
    for (const [at, { leader, term }] of (await operator.shards()).entries()) {
      expect(leader).not.toBe(before[at]?.leader);
      expect(term).toBeGreaterThan(before[at]?.term ?? Number.POSITIVE_INFINITY);
    }
  },
});

EVENTS.set("after every slot has moved", {
  hasLeaderChanged: true,
  async once({ operator }) {
    const before = await operator.slots();
    await operator.change({ kind: "move_slots", to: (owner) => 1 - owner, slots: [...before.keys()] });
    expect(await operator.slots()).toEqual(before.map((shard) => 1 - shard));
  },
});

EVENTS.set("on leaders that have installed a snapshot", {
  hasLeaderChanged: true,
  // A leader keeps its log for the standby.
  variables: { HALO_STANDBY: "off" },
  async prepare({ operator }) {
    for (const { replicas } of await operator.shards()) operator.object(replicas[2]?.name).stop();
  },
  async once({ halo, operator, time }) {
    const filler = halo.namespace("filler");
    // A log keeps its last entries, and is compacted only when a checkpoint is due.
    const store = (value: string) =>
      filler.setMany(
        [..."abcdefgh"].map((key) => [key, value]),
        text,
      );
    for (let entries = 0; entries < DEFAULT_CHECKPOINT_LIMITS.entriesKept; entries++) await store("v");
    for (let round = 0; round < 4; round++)
      await filler.setMany(
        [..."abcdefgh"].map((key) => [key + round, "v".repeat(500_000)]),
        text,
      );
    await time.pass(1_000);
    for (const { shard, replicas } of await operator.shards()) {
      const { name } = operator.object(replicas[2]?.name);
      operator.object(name).isDown = false;
      await operator.transferLeadership(shard, 2);
      expect(await operator.status(name)).toMatchObject({ role: "leader", counters: { snapshots_installed: 1 } });
    }
  },
});

EVENTS.set("after a recovery", {
  hasLeaderChanged: true,
  variables: { HALO_STANDBY: "enam" },
  async once({ deployment, operator, time }) {
    await time.pass(60_000);
    await operator.loseHomeAndRecover("enam");
    const replicas = (await operator.shards()).flatMap(({ replicas }) => replicas);
    expect(replicas.map(({ region }) => region)).toEqual(Array(6).fill("enam"));
    expect(deployment.log.filter((line) => line.includes("standby_taken_over"))).toHaveLength(2);
  },
});

EVENTS.set("after an export and an import into a cluster of another shape", {
  async once({ operator }, platform) {
    const target = platform.deploy({ HALO_CLUSTER: "target", HALO_SHARDS: "3" });
    const file = await operator.export();
    expect((await target.operator.import(file, { includesEvictable: true })).stored).toBeGreaterThan(40);
    return target;
  },
});

const BOUND_MS = 1_000;
const READ_REPLICAS = [0, 1].map((shard) => readReplicaIn("apac", { cluster: "halo", shard }).name);

/** A distant client whose bounded reads must show all of its writes, because it lets the bound pass before each request. */
function boundedClient({ deployment, time }: Cluster): Halo {
  const fetch = async (url: string, init: RequestInit) => {
    await time.pass(BOUND_MS);
    return await deployment.fetch(url, init, "apac");
  };
  return new Halo({ url: ORIGIN, token: TOKEN, consistency: { boundedMs: BOUND_MS }, fetch });
}

/** `restart`: ends the read replica's object. */
function onReadReplica(restart: (cluster: Cluster, name: string) => void): ClusterEvent {
  let answered = 0;
  /** The edge learns of read replicas from replies, and avoids one for a while after a failed or late call. */
  async function untilBothAnswer({ deployment, operator }: Cluster): Promise<undefined> {
    const reader = deployment.client({ consistency: { boundedMs: BOUND_MS } }, "apac").namespace("unused");
    const shards = new Set<string | undefined>();
    deployment.onResponse = ({ headers }) => void shards.add(shardOfReadReplica(headers));
    await operator.until("the edge reads from both read replicas", async () => {
      // The near cache cannot answer for a new key.
      for (const tag of "abcdefgh") await reader.get(`{${tag}}${crypto.randomUUID()}`, text);
      return shards.has("0") && shards.has("1");
    });
    deployment.onResponse = ({ headers }) => {
      if (shardOfReadReplica(headers) !== undefined) answered++;
    };
  }
  return {
    client: boundedClient,
    variables: { HALO_READ_REPLICAS: "apac" },
    once: untilBothAnswer,
    async each(cluster) {
      for (const name of READ_REPLICAS) restart(cluster, name);
      await untilBothAnswer(cluster);
    },
    async verify() {
      expect(answered, "reads that read replicas have answered").toBeGreaterThan(STATES.length);
    },
  };
}

/** The shard whose read replica has served a response. Undefined: none has. */
function shardOfReadReplica(headers: Headers): string | undefined {
  return /shard=(\d+), replica=1\d\d(?!.*tier=)/.exec(headers.get("Halo-Served-By") ?? "")?.[1];
}

EVENTS.set(
  "on a read replica that starts empty",
  onReadReplica(({ deployment }, name) => {
    deployment.objects.get(name)?.close();
    deployment.objects.delete(name);
  }),
);

EVENTS.set(
  "on a read replica that starts with old data",
  onReadReplica(({ deployment }, name) => deployment.objects.get(name)?.crash()),
);

for (const [title, event] of sweep([...EVENTS])) describeEvent(title, event);

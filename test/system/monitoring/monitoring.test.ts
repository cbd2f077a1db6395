// The dashboard and the alert rules, on the scrapes of simulated deployments. Invariants: a healthy cluster raises no
// alert, and an outage raises a critical one, whichever isolate answers the scrapes.

import { describe, expect, test } from "vitest";
import { type Halo, op } from "../../../client/index.ts";
import { PLATFORM_ERRORS } from "../../../tools/platform/profiles.ts";
import { ORIGIN, TOKEN } from "../../support/platform/deployment.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";
import { releaseWith, THIS_RELEASE } from "../../support/platform/isolate.ts";
import type { ObjectHost } from "../../support/platform/object-host.ts";
import { ALARM_KEY, lacksFormat } from "../../support/platform/object-storage.ts";
import { evaluate, SCRAPE_SECONDS } from "./prometheus.ts";

const ONE_SHARD = { HALO_SHARDS: "1" };
const SMALL_QUOTA = { ...ONE_SHARD, HALO_NAMESPACES: '{"": {"evict": false, "quotaBytesPerShard": 1048576}}' };
const SMALL_BUDGET = { ...ONE_SHARD, HALO_STORAGE_BYTES_MAX: "2000000" };
const ALLOWS_SMALL_BUDGET = releaseWith(["STORAGE_BYTES_MIN = 64 * 1024 * 1024", "STORAGE_BYTES_MIN = 1024"]);
const READS = /^\s*SELECT/;
const WRITES = /^\s*(INSERT|UPDATE|REPLACE)/;
const LEADERLESS = "Shards without a leader";
const REFUSING = "Shards that refused writes";

interface Traffic {
  readonly everySeconds?: number;
  readonly visit?: (halo: Halo, second: number) => Promise<unknown>;
  /** Whether the isolate of the visits answers the scrapes. By default, a new isolate answers each. */
  readonly isScraped?: boolean;
}

const writeAndRead = (halo: Halo, second: number) => halo.set(`key-${second}`, 1).then(() => halo.get("key-0"));
/** Loads 2.6 MB in the first three minutes. The cache then stays full. */
const loadPage = async (halo: Halo, second: number) =>
  second < 180 && halo.getOrSet(`page-${second}`, () => "x".repeat(100_000));
const IDLE: Traffic = { visit: async () => undefined };

/** Writes often enough to wake a quiescent shard. */
async function wake(halo: Halo): Promise<void> {
  for (let write = 0; write < 25; write++) await halo.increment("visits");
}

/** Runs the traffic, and returns the scrapes of that time. */
async function watch({ deployment, time }: Cluster, minutes: number, traffic: Traffic = {}): Promise<string[]> {
  const { everySeconds = 7, visit = writeAndRead, isScraped = false } = traffic;
  const halo = deployment.client({ retry: { attemptsMax: 1 } });
  const headers = { Authorization: `Bearer ${TOKEN}` };
  const visits: Promise<unknown>[] = [];
  const scrapes: Promise<string>[] = [];
  for (let second = 0; second < minutes * 60; second++) {
    if (second % everySeconds === 0) visits.push(visit(halo, second).catch(() => undefined));
    if (second % SCRAPE_SECONDS === 3) {
      const reply = deployment.fetch(`${ORIGIN}/metrics`, { headers }, undefined, isScraped ? 0 : second);
      scrapes.push(reply.then((response) => (response.ok ? response.text() : "")));
    }
    await time.pass(1_000);
  }
  await Promise.all(visits);
  return Promise.all(scrapes);
}

/** Starts the cluster, and returns the voters of its first shard, the leader first. */
async function start({ halo, operator }: Cluster) {
  await halo.set("first", 1);
  const [shard] = await operator.shards();
  const replicas = shard?.replicas.toSorted((one, other) => +(other.role === "leader") - +(one.role === "leader"));
  return replicas?.map(({ name }) => operator.object(name)) as [ObjectHost, ObjectHost, ObjectHost];
}

async function fillNamespace({ halo }: Cluster): Promise<void> {
  let id = 0;
  for (const size of [100_000, 5_000, 200, 1]) {
    await expect(async () => {
      for (;;) await halo.set(`f${id++}`, "x".repeat(size));
    }).rejects.toMatchObject({ slug: "storage-full" });
  }
}

function failStatements(objects: Iterable<ObjectHost>, statements: RegExp, message: string): void {
  for (const { disk } of objects) {
    disk.onStatement = (query, [key]) => {
      const error = statements.test(query) ? new Error(message) : undefined;
      // The simulated platform itself reads the alarm and the format, and no quota applies to that.
      if (error !== undefined && key !== ALARM_KEY && !error.stack?.includes(lacksFormat.name)) throw error;
    };
  }
}

describe("a healthy cluster", () => {
  test.for(["weur", "weur,enam"])("in %s has data in every panel", (homes) =>
    withCluster({ HALO_HOME: homes }, async (cluster) => {
      const { empty, fired, panels } = evaluate(await watch(cluster, 6, { everySeconds: 3, isScraped: true }));
      // The first of this panel's two queries lists only the breakers that are not closed.
      expect(empty).toEqual(["Circuit breakers and load shedding"]);
      expect(panels).toMatchObject({ "Error rate": [0], "Hit ratio": [1], "Replicas down": [0] });
      expect(fired).toEqual([]);
    }),
  );

  test.for([7, 31, 60, 3_600])("raises no alert with a visit every %i seconds", (everySeconds) =>
    withCluster(ONE_SHARD, async (cluster) => {
      const seen = evaluate(await watch(cluster, 22, { everySeconds }));
      expect(seen).toMatchObject({ fired: [], panels: { [LEADERLESS]: [0], [REFUSING]: [0] } });
    }),
  );

  test("raises no alert while a full namespace evicts", () =>
    withCluster({ ...ONE_SHARD, HALO_NAMESPACES: '{"": {"quotaBytesPerShard": 1048576}}' }, async (cluster) => {
      const scrapes = await watch(cluster, 18, { visit: loadPage });
      expect(scrapes[3]).toMatch(/rows_evicted_total.* [1-9]/);
      expect(evaluate(scrapes).fired).toEqual([]);
    }));

  test("raises no alert while a full shard evicts", () =>
    withCluster(SMALL_BUDGET, async (cluster) => {
      cluster.deployment.releaseOf = () => ALLOWS_SMALL_BUDGET;
      const scrapes = await watch(cluster, 19, { visit: loadPage });
      expect(scrapes[3]).toMatch(/rows_evicted_total.* [1-9]/);
      expect(evaluate(scrapes)).toMatchObject({ fired: [], panels: { "Kept share": [0] } });
    }));
});

describe("a full namespace", () => {
  test.for<[string, Traffic]>([
    ["single writes", {}],
    ["batches", { visit: (halo) => halo.batch([op.get("f0"), op.set("another", 1)]) }],
    ["transactions", { visit: (halo) => halo.transaction({ onSuccess: [op.set("another", 1), op.set("third", 1)] }) }],
    ["counters", { visit: (halo) => halo.increment("another") }],
    ["one write between hibernations, so that each scrape has the same count", { everySeconds: 60 }],
    ["writes so rare that most scrapes find none", { everySeconds: 180 }],
  ])("is critical if it refuses %s", ([, traffic]) =>
    withCluster(SMALL_QUOTA, async (cluster) => {
      await fillNamespace(cluster);
      await cluster.operator.untilHibernated();
      const seen = evaluate(await watch(cluster, 5, traffic));
      expect(seen).toMatchObject({ critical: ["HaloWritesRefused"], panels: { [REFUSING]: [1] } });
    }),
  );

  test("is critical while the followers run a release without the counter, and no longer once it has space", () =>
    withCluster(SMALL_QUOTA, async (cluster) => {
      const [leader, ...followers] = await start(cluster);
      const other = releaseWith(["writes_refused: 0,", ""]);
      cluster.deployment.releaseOf = (name) => (name === leader.name ? THIS_RELEASE : other);
      for (const follower of followers) follower.crash();
      await fillNamespace(cluster);
      const scrapes = await watch(cluster, 3);
      expect(scrapes.at(-1)?.match(/^halo_replica_writes_refused_total/gm)).toHaveLength(1);
      for (const key of ["f0", "f1", "f2"]) await cluster.halo.delete(key);
      scrapes.push(...(await watch(cluster, 17)));
      expect(evaluate(scrapes)).toMatchObject({
        fired: ["HaloWritesRefused"],
        firing: [],
        panels: { [REFUSING]: [0] },
      });
    }));

  test("raises no alert for one burst of refusals, even if later scrapes fail", () =>
    withCluster(SMALL_QUOTA, async (cluster) => {
      await fillNamespace(cluster);
      await cluster.halo.delete("f0");
      const scrapes = (await watch(cluster, 6)).with(2, "").with(4, "");
      expect(evaluate(scrapes)).toMatchObject({ fired: [], panels: { [REFUSING]: [1] } });
    }));
});

describe.for([
  ["one replica", { HALO_REPLICAS: "1" }, 7],
  ["one replica that hibernates", { HALO_REPLICAS: "1" }, 180],
  ["three replicas", {}, 7],
  ["two homes", { HALO_HOME: "weur,enam" }, 7],
] as const)("with %s", ([, variables, everySeconds]) => {
  test.for(["rowsWritten", "rowsRead", "objectRequests"] as const)("the used-up daily quota %s is critical", (quota) =>
    withCluster({ ...ONE_SHARD, HALO_PLAN: "free", ...variables }, async (cluster) => {
      const { deployment } = cluster;
      await start(cluster);
      // The last commits end, and the replicas stay in memory.
      await cluster.time.pass(3_000);
      const message = PLATFORM_ERRORS[quota];
      if (quota === "objectRequests") deployment.onCall = () => Promise.reject(new Error(message));
      else failStatements(deployment.objects.values(), quota === "rowsRead" ? READS : WRITES, message);
      await expect(cluster.halo.set("second", 1)).rejects.toThrow();
      const { critical, panels } = evaluate(await watch(cluster, 3, { everySeconds }));
      expect(critical).toContain("HaloDailyQuotaUsedUp");
      expect(panels[REFUSING]?.[0]).toBeGreaterThan(0);
    }),
  );
});

test("the alerts end after the quota of rows read is reset, even if only reads follow", () =>
  withCluster({ ...ONE_SHARD, HALO_REPLICAS: "1" }, async (cluster) => {
    const [voter] = await start(cluster);
    await cluster.time.pass(3_000);
    failStatements([voter], READS, PLATFORM_ERRORS.rowsRead);
    const scrapes = await watch(cluster, 1);
    voter.disk.onStatement = () => undefined;
    scrapes.push(...(await watch(cluster, 16, { visit: (halo) => halo.get("first", { consistency: "strong" }) })));
    expect(evaluate(scrapes)).toMatchObject({ fired: ["HaloDailyQuotaUsedUp"], firing: [] });
  }));

describe("a broken cluster", () => {
  test.for([
    [1, ["HaloReplicaDown"], 0],
    [2, ["HaloReplicaDown", "HaloShardDown"], 1],
    [3, ["HaloReplicaDown", "HaloShardDown"], 1],
  ] as const)("that is idle and has lost %i replicas raises %j", ([lost, fired, leaderless]) =>
    withCluster(ONE_SHARD, async (cluster) => {
      const voters = await start(cluster);
      await cluster.operator.untilHibernated();
      for (const voter of voters.slice(0, lost)) voter.stop();
      const seen = evaluate(await watch(cluster, 7, IDLE));
      expect(seen).toMatchObject({ fired, panels: { "Replicas down": [lost], [LEADERLESS]: [leaderless] } });
    }),
  );

  test("whose replicas cannot call each other has no leader, and its requests are slow and fail", () =>
    withCluster(ONE_SHARD, async (cluster) => {
      for (const voter of await start(cluster)) voter.fault = { outgoing: "fail" };
      expect(evaluate(await watch(cluster, 18, { isScraped: true }))).toMatchObject({
        firing: ["HaloErrors", "HaloNoLeader", "HaloSlowRequests"],
        critical: ["HaloNoLeader"],
        panels: { [LEADERLESS]: [1] },
      });
    }));

  test.for([1, 2])("with %i full databases is down only if they are a majority", (full) =>
    withCluster(ONE_SHARD, async (cluster) => {
      failStatements((await start(cluster)).slice(-full), WRITES, PLATFORM_ERRORS.databaseFull);
      const { critical, firing } = evaluate(await watch(cluster, 7));
      expect(firing).toContain("HaloReplicaFaulty");
      expect(critical).toEqual(full === 1 ? [] : expect.arrayContaining(["HaloShardDown"]));
    }),
  );

  test("that refuses the scrapes is critical, and its panels do not claim that all is well", () =>
    withCluster(ONE_SHARD, async (cluster) => {
      const before = await watch(cluster, 2);
      cluster.deployment.deploy({ HALO_TOKEN: `another-${TOKEN}` });
      expect(evaluate([...before, ...(await watch(cluster, 7, IDLE))])).toMatchObject({
        critical: ["HaloMetricsMissing"],
        panels: { "Error rate": [], "Replicas down": [], [LEADERLESS]: [], [REFUSING]: [] },
      });
    }));
});

describe("a warning is raised for", () => {
  test("a busy shard whose replicas keep restarting", () =>
    withCluster(ONE_SHARD, async (cluster) => {
      const voters = await start(cluster);
      const visit = (halo: Halo) => {
        for (const voter of voters) voter.crash();
        return wake(halo);
      };
      expect(evaluate(await watch(cluster, 13, { everySeconds: 60, visit })).fired).toEqual(["HaloFrequentElections"]);
    }));

  test("a replica that its busy leader cannot reach", () =>
    withCluster(ONE_SHARD, async (cluster) => {
      const [, , { name }] = await start(cluster);
      cluster.deployment.onCall = ({ from, to }) => {
        if (from !== "edge" && [from, to].includes(name)) throw new Error(PLATFORM_ERRORS.connectionLost);
      };
      for (let entry = 0; entry < 1_001; entry++) await cluster.halo.increment("visits");
      expect(evaluate(await watch(cluster, 7, { everySeconds: 60, visit: wake })).fired).toEqual(["HaloReplicaLag"]);
    }));

  test("a shard that sheds requests", () =>
    withCluster({ ...ONE_SHARD, HALO_REPLICA_REQUESTS_PER_SECOND: "10" }, async (cluster) => {
      const visit = (halo: Halo, second: number) =>
        Promise.allSettled(Array.from({ length: second % 60 === 0 ? 50 : 1 }, (_, at) => halo.set(`key-${at}`, 1)));
      expect(evaluate(await watch(cluster, 13, { everySeconds: 6, visit })).fired).toEqual(["HaloOverloaded"]);
    }));

  test("a quota that is full of kept data", () =>
    withCluster(SMALL_QUOTA, async (cluster) => {
      await fillNamespace(cluster);
      expect(evaluate(await watch(cluster, 17, IDLE)).fired).toEqual(["HaloStorageNearlyFull"]);
    }));

  test("kept data from 75% of the deployed budget, before any write is refused", () =>
    withCluster(SMALL_BUDGET, async (cluster) => {
      cluster.deployment.releaseOf = () => ALLOWS_SMALL_BUDGET;
      await cluster.halo.set("orders", "x".repeat(730_000));
      await cluster.halo.set("seats", "x".repeat(730_000));
      expect(evaluate(await watch(cluster, 17, IDLE)).fired).toEqual([]);
      await cluster.halo.set("sessions", "x".repeat(60_000));
      expect(evaluate(await watch(cluster, 17, IDLE))).toMatchObject({
        fired: ["HaloStorageNearlyFull"],
        panels: { "Kept share": [expect.closeTo(0.76, 2)] },
      });
    }));

  test("databases that fill 75% of a free account, although their budgets are nearly empty", () =>
    withCluster({ ...ONE_SHARD, HALO_REPLICAS: "1", HALO_PLAN: "free" }, async (cluster) => {
      const release = releaseWith(["accountStorageBytes: 5e9", "accountStorageBytes: 4e6"]);
      cluster.deployment.releaseOf = () => release;
      await cluster.halo.set("orders", "x".repeat(200_000));
      expect(evaluate(await watch(cluster, 17, IDLE)).fired).toEqual([]);
      for (const key of ["seats", "sessions"]) await cluster.halo.set(key, "x".repeat(900_000));
      expect(evaluate(await watch(cluster, 17, IDLE)).fired).toEqual(["HaloAccountNearlyFull"]);
    }));

  test("slot moves that stay paused, although their shard hibernates", () =>
    withCluster({ HALO_SHARDS: "1-2" }, async (cluster) => {
      await start(cluster);
      await cluster.operator.send("POST", "/admin/v1/background", JSON.stringify({ paused: true, forMs: 7_200_000 }));
      await cluster.operator.publish({ kind: "resize", shards: 2 });
      expect(evaluate(await watch(cluster, 63, { everySeconds: 180, isScraped: true })).fired).toEqual([
        "HaloSlotMovesStuck",
      ]);
    }));
});

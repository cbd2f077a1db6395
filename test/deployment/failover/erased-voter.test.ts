// A voter that has lost its storage never takes part again, and a new one still starts while another object is down.

import { expect, test } from "vitest";
import type { Halo, HaloError } from "../../../client/index.ts";
import { sweep } from "../../support/effort.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";

const ONE_SHARD = { HALO_SHARDS: "1", HALO_STANDBY: "off" };
const DIRECTORY = "halo:halo:directory";
const [R0, R1, R2] = ["halo:halo:s0:r0:g1", "halo:halo:s0:r1:g1", "halo:halo:s0:r2:g1"];
const SUCCESSOR = "halo:halo:s0:r2:g2";
const REPLACE_R2 = { kind: "replace_replica", shard: 0, replica: 2, region: "weur" } as const;
const CRON_MS = 600_000;

function erase({ deployment, operator }: Cluster, name: string): void {
  const object = operator.object(name);
  object.close();
  deployment.objects.delete(name);
  deployment.addObject(object.className, name, object.region);
}

/** Makes exactly these objects unreachable. */
function cutOff({ deployment }: Cluster, ...names: readonly string[]): void {
  deployment.onCall = ({ from, to }) => {
    if (names.includes(to) || names.includes(from)) throw new Error("Network connection lost.");
  };
}

function failRegistrations({ deployment }: Cluster): void {
  deployment.onCall = ({ to, method }) => {
    if (to === DIRECTORY && method === "registerVoter") throw new Error("Network connection lost.");
  };
}

function isRetryableRefusal({ slug, retryable }: HaloError): boolean {
  return slug === "unavailable" && retryable !== false;
}

async function loseDirectory(cluster: Cluster): Promise<void> {
  erase(cluster, DIRECTORY);
  await cluster.operator.published();
}

async function runHealthChecks({ deployment, time }: Cluster): Promise<void> {
  for (let run = 0; run < 5; run++) await deployment.cron().then(() => time.pass(CRON_MS));
}

test.for(["up", "down", "lost"])(
  "race: an erased leader and a voter that has never started form no majority, with the Directory %s",
  (state) =>
    withCluster(ONE_SHARD, async (cluster) => {
      const { deployment, halo } = cluster;
      cutOff(cluster, R2);
      await halo.set("k", "v");
      if (state === "lost") await loseDirectory(cluster);
      erase(cluster, R0);
      cutOff(cluster, R1, ...(state === "down" ? [DIRECTORY] : []));
      const once = () => deployment.client({ retry: { attemptsMax: 1 } });
      await expect(once().get("k")).rejects.toMatchObject({ slug: "unavailable" });
      await expect(once().set("other", 1)).rejects.toThrow();
      cutOff(cluster);
      await cluster.time.pass(30_000);
      await halo.set("other", 2);
      expect(await halo.get("k")).toBe("v");
    }),
);

test("an erased leader fails no request, however often it is erased, and the health check replaces it", () =>
  withCluster(ONE_SHARD, async (cluster) => {
    const { deployment, halo, operator } = cluster;
    await halo.set("k", "v");
    for (const value of [1, 2]) await halo.set("other", value);
    for (const consistency of ["strong", "eventual"] as const) {
      erase(cluster, R0);
      deployment.endEdges();
      const once = deployment.replicaReader(undefined, { consistency, retry: { attemptsMax: 1 } });
      await once.set("other", consistency);
      for (let read = 0; read < 6; read++) expect(await once.get("k")).toBe("v");
      await expect(operator.status(R0)).rejects.toThrow("has lost its storage");
    }
    await runHealthChecks(cluster);
    const { shards, underReplicated } = await operator.admin.cluster();
    expect(shards[0]?.replicas.map(({ name }) => name)).not.toContain(R0);
    expect([underReplicated, (await operator.published()).shards[0]?.former]).toEqual([[], undefined]);
    expect(deployment.log.filter((line) => line.includes('"replica_erased"'))).toHaveLength(2);
    // Now it has lost its retirement record, too.
    erase(cluster, R0);
    deployment.endEdges();
    await expect(operator.status(R0)).rejects.toThrow("is not part of the topology");
    expect(await halo.get("k")).toBe("v");
  }));

test("the peers keep the record if the Directory and the first voter are erased together", () =>
  withCluster(ONE_SHARD, async (cluster) => {
    await cluster.halo.set("k", "v");
    for (const name of [DIRECTORY, R0]) erase(cluster, name);
    await expect(cluster.operator.status(R0)).rejects.toThrow("has lost its storage");
    expect(await cluster.halo.get("k")).toBe("v");
  }));

test("a voter that an earlier release has registered without the Directory is not new when the Directory alone says so", () =>
  withCluster(ONE_SHARD, async (cluster) => {
    await cluster.halo.set("k", "v");
    await cluster.operator.untilHibernated();
    cluster.operator.object(DIRECTORY).disk.observe().sql.exec("DELETE FROM _cf_KV WHERE key = 'storage_ids'");
    erase(cluster, R0);
    cutOff(cluster, R1, R2);
    await expect(cluster.operator.status(R0)).rejects.toThrow("cannot start");
    cutOff(cluster);
    await expect(cluster.operator.status(R0)).rejects.toThrow("has lost its storage");
  }));

test.for(["kept", "lost"])("a replacement starts once, with the Directory's records %s", (records) =>
  withCluster(ONE_SHARD, async (cluster) => {
    const { halo, operator } = cluster;
    await halo.set("k", "v");
    cutOff(cluster, SUCCESSOR);
    await operator.publish(REPLACE_R2);
    if (records === "lost") await loseDirectory(cluster);
    cutOff(cluster);
    await operator.untilSettled();
    erase(cluster, SUCCESSOR);
    await expect(operator.status(SUCCESSOR)).rejects.toThrow("has lost its storage");
  }),
);

test.for(["kept", "lost"])(
  "an erased voter is refused after another has registered, with the Directory's records %s",
  (records) =>
    withCluster(ONE_SHARD, async (cluster) => {
      const { halo, operator } = cluster;
      await halo.set("k", "v");
      await operator.change(REPLACE_R2);
      if (records === "lost") await loseDirectory(cluster);
      await operator.change({ ...REPLACE_R2, replica: 1 });
      erase(cluster, SUCCESSOR);
      await expect(operator.status(SUCCESSOR)).rejects.toThrow("has lost its storage");
      expect(await halo.get("k")).toBe("v");
    }),
);

test("race: a voter that restarts during its registration is still new", () =>
  withCluster(ONE_SHARD, async ({ deployment, halo, operator }) => {
    let crashes = 0;
    deployment.onCommit = ({ object, changes }) =>
      object.name === R0 && changes.includes("registration") && crashes++ === 0 ? "before" : undefined;
    await halo.set("k", "v");
    expect((await operator.status(R0)).voters).toHaveLength(3);
    expect(crashes).toBe(2);
  }));

test("registered voters ask no other object when they restart", () =>
  withCluster(ONE_SHARD, async ({ deployment, halo, operator }) => {
    await halo.set("k", "v");
    await operator.untilHibernated();
    const methods: string[] = [];
    deployment.onCall = ({ method }) => void methods.push(method);
    await halo.set("k", "w");
    expect(methods).not.toContain("registerVoter");
  }));

test("an erased only replica refuses requests, and the standby restores its data", () =>
  withCluster({ HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_STANDBY: "enam" }, async (cluster) => {
    const { deployment, halo, operator, time } = cluster;
    await halo.set("k", "v");
    await time.pass(61_000);
    erase(cluster, R0);
    const once = deployment.client({ retry: { attemptsMax: 1 } });
    await expect(once.get("k")).rejects.toThrow("has lost its storage");
    await operator.loseHomeAndRecover("enam");
    await operator.admin.topology();
    expect(await halo.get("k")).toBe("v");
  }));

test("erased voters do not keep a removed shard from being wiped", () =>
  withCluster({ HALO_SHARDS: "2" }, async (cluster) => {
    const { deployment, halo, operator } = cluster;
    await halo.setMany(Array.from({ length: 8 }, (_, at) => [`key:${at}`, at]));
    for (const name of [R0, "halo:halo:s1:r0:g1"]) erase(cluster, name);
    deployment.deploy({ HALO_SHARDS: "1" });
    await runHealthChecks(cluster);
    const { shards, retired } = await operator.published();
    expect([shards.length, retired, await halo.count()]).toEqual([1, undefined, 8]);
  }));

const CALLS: Readonly<Record<string, (halo: Halo) => Promise<unknown>>> = {
  set: (halo) => halo.set("other", 1),
  strong: (halo) => halo.get("k"),
  bounded: (halo) => halo.get("k", { consistency: { boundedMs: 100 } }),
  eventual: (halo) => halo.get("k", { consistency: "eventual" }),
  head: (halo) => halo.head("k"),
  getMany: (halo) => halo.getMany(["k", "other"]),
  setMany: (halo) =>
    halo.setMany([
      ["a", 1],
      ["b", 2],
    ]),
  count: (halo) => halo.count(),
  fill: (halo) => halo.getOrSet("missing", () => 1, { ttlMs: 1_000, onUnavailable: "throw" }),
};
const CAUSE_AND_ADVICE = /has lost its storage.*restore a backup/;

function withLost(replicas: number, lost: readonly number[], run: (cluster: Cluster) => Promise<void>) {
  return withCluster({ ...ONE_SHARD, HALO_REPLICAS: `${replicas}` }, async (cluster) => {
    await cluster.halo.set("k", "v");
    await cluster.operator.untilHibernated();
    for (const replica of lost) erase(cluster, `halo:halo:s0:r${replica}:g1`);
    await run(cluster);
  });
}

async function expectRefusal(call: () => Promise<unknown>, withinMs: number, name?: string): Promise<void> {
  const startedMs = performance.now();
  await expect(call(), name).rejects.toMatchObject({
    slug: "unavailable",
    message: expect.stringMatching(CAUSE_AND_ADVICE),
  });
  expect(performance.now() - startedMs, name).toBeLessThan(withinMs);
}

test.for(sweep([1, 3, 5]))("if all %s replicas are erased, every call is refused at once, with the cause", (replicas) =>
  withLost(replicas, [...Array(replicas).keys()], async ({ deployment, halo }) => {
    for (const [name, call] of Object.entries(CALLS)) {
      deployment.endEdges();
      await expectRefusal(() => call(halo), 1_000, name);
    }
    const startedMs = performance.now();
    await expect(halo.purge({ tags: ["pages"], keys: ["k"] })).rejects.toThrow(CAUSE_AND_ADVICE);
    expect(performance.now() - startedMs).toBeLessThan(1_000);
  }),
);

/** The key "c" is in shard 0, and "a" is in shard 1, whose replicas `lost` are erased. */
function withLostInSecondShard(replicas: number, lost: readonly number[], run: (cluster: Cluster) => Promise<void>) {
  return withCluster({ ...ONE_SHARD, HALO_SHARDS: "2", HALO_REPLICAS: `${replicas}` }, async (cluster) => {
    for (const key of ["c", "a"]) await cluster.halo.set(key, 1);
    await cluster.operator.untilHibernated();
    for (const replica of lost) erase(cluster, `halo:halo:s1:r${replica}:g1`);
    await run(cluster);
  });
}

const writeBoth = (halo: Halo) =>
  halo.transaction(async (tx) => {
    for (const key of ["c", "a"]) tx.set(key, 2);
  });

test.for(
  sweep([
    { replicas: 1, lost: [0], withinMs: 1_000 },
    { replicas: 3, lost: [0, 1, 2], withinMs: 1_500 },
    { replicas: 3, lost: [0, 1], withinMs: 4_500 },
  ]),
)("a transaction gets the cause if a participant has lost $lost of $replicas, and its coordinator serves on", (given) =>
  withLostInSecondShard(given.replicas, given.lost, async ({ halo }) => {
    const readBoth = () => halo.transaction((tx) => Promise.all([tx.get("c"), tx.get("a")]));
    await expectRefusal(() => writeBoth(halo), given.withinMs);
    await expectRefusal(readBoth, given.withinMs);
    expect(await halo.get("c")).toBe(1);
    await halo.set("c", 3);
  }),
);

test("a transaction commits if a participant has lost a minority", () =>
  withLostInSecondShard(3, [0], async ({ halo }) => {
    await writeBoth(halo);
    expect(await halo.get("a")).toBe(2);
  }));

test("race: a purge is repeated for a shard that is briefly away, although another has lost its storage", () =>
  withLostInSecondShard(1, [0], async (cluster) => {
    cutOff(cluster, R0);
    cluster.time.after(6_000, () => cutOff(cluster));
    await expect(cluster.halo.purge({ keys: ["c", "a"] })).rejects.toThrow(CAUSE_AND_ADVICE);
    cutOff(cluster);
    expect(await cluster.halo.get("c")).toBeUndefined();
  }));

test.for(
  sweep([
    { replicas: 3, lost: [0, 1] },
    { replicas: 3, lost: [1, 2] },
    { replicas: 5, lost: [0, 1, 2] },
    { replicas: 5, lost: [2, 3, 4] },
  ]),
)(
  "if $lost of $replicas are erased, only eventual reads are served, and the rest get the cause",
  ({ replicas, lost }) =>
    withLost(replicas, lost, async ({ halo }) => {
      await expectRefusal(() => halo.get("k"), 3_500);
      await Promise.all(Array.from({ length: 50 }, () => expectRefusal(() => halo.set("k", 1), 100)));
      for (const [name, call] of Object.entries(CALLS)) {
        if (name === "eventual") expect(await call(halo)).toBe("v");
        else await expectRefusal(() => call(halo), name === "bounded" ? 2_500 : 500, name);
      }
    }),
);

test.for(
  sweep([
    { replicas: 5, lost: [0, 1] },
    { replicas: 3, lost: [0] },
    { replicas: 3, lost: [2] },
  ]),
)("if $lost of $replicas are erased, every call succeeds", ({ replicas, lost }) =>
  withLost(replicas, lost, async ({ deployment }) => {
    for (const call of Object.values(CALLS)) {
      deployment.endEdges();
      await call(deployment.client({ retry: { attemptsMax: 1 } }));
    }
  }),
);

test("race: a write outlasts the short absence of a replica while another one is erased", () =>
  withLost(3, [0], async (cluster) => {
    cutOff(cluster, R1);
    cluster.time.after(6_000, () => cutOff(cluster));
    await cluster.halo.set("k", "w");
    expect(await cluster.halo.get("k")).toBe("w");
  }));

test("race: a write that the leader has logged before it learns of its erased followers has an unknown outcome", () =>
  withCluster(ONE_SHARD, async (cluster) => {
    await cluster.halo.set("k", "v");
    for (const name of [R1, R2]) erase(cluster, name);
    const message = expect.stringMatching(CAUSE_AND_ADVICE);
    await expect(cluster.halo.set("k", "w")).rejects.toMatchObject({ slug: "unknown-outcome", message });
  }));

test("a cache falls back to its loader without a majority, and reports the cause while its circuit is open", () =>
  withLost(3, [1, 2], async ({ halo, time }) => {
    const errors: HaloError[] = [];
    for (const key of ["a", "b", "c"]) {
      expect(await halo.getOrSet(key, () => 1, { ttlMs: 1_000, onError: (error) => errors.push(error) })).toBe(1);
      await time.pass(1_000);
    }
    expect(errors.at(-1)?.message).toMatch(CAUSE_AND_ADVICE);
  }));

test.for([
  { pauseMs: 5_000, first: ["set"] },
  { pauseMs: 10_000, first: ["set", "strong", "count"] },
])(
  "an isolate that has refused calls serves $first at once, $pauseMs ms after the files are back",
  ({ pauseMs, first }) =>
    withLost(1, [], async (cluster) => {
      const { deployment, halo, operator, time } = cluster;
      const original = operator.object(R0);
      deployment.objects.delete(R0);
      deployment.addObject(original.className, R0, original.region);
      await expectRefusal(() => halo.set("a", 1), 1_000);
      // The first refusal makes the isolate read the topology, and so forget what it has found.
      await time.pass(1_000);
      await expectRefusal(() => halo.set("a", 1), 1_000);
      operator.object(R0).close();
      deployment.objects.set(R0, original);
      await time.pass(pauseMs);
      await Promise.all(first.map((name) => CALLS[name]?.(halo)));
      await halo.set("b", 1);
      expect(await halo.count()).toBe(3);
    }),
);

test.for([500, 1_500, 4_000])(
  "race: all voters are erased, and the Directory refuses them only after %i ms",
  (lateMs) =>
    withLost(3, [0, 1, 2], async ({ deployment, halo, time }) => {
      deployment.onCall = ({ to, method }) =>
        to === DIRECTORY && method === "registerVoter" && new Promise<void>((resolve) => time.after(lateMs, resolve));
      await expect(halo.get("k")).rejects.toThrow("has lost its storage");
    }),
);

test("erased voters refuse retryably while the Directory cannot register them, and for good once it can", () =>
  withLost(3, [0, 1, 2], async (cluster) => {
    failRegistrations(cluster);
    const once = cluster.deployment.client({ retry: { attemptsMax: 1 } });
    await expect(once.get("k")).rejects.toSatisfy(isRetryableRefusal);
    cutOff(cluster);
    await expect(cluster.halo.get("k")).rejects.toThrow("has lost its storage");
  }));

test("a new shard waits for the Directory, and a shard with data starts without it", () =>
  withCluster(ONE_SHARD, async (cluster) => {
    const { deployment, halo, operator } = cluster;
    failRegistrations(cluster);
    const once = deployment.client({ retry: { attemptsMax: 1 } });
    await expect(once.set("k", "v")).rejects.toSatisfy(isRetryableRefusal);
    cutOff(cluster);
    await halo.set("k", "v");
    await operator.untilHibernated();
    deployment.endEdges();
    cutOff(cluster, DIRECTORY);
    await once.set("k", "w");
    expect(await once.get("k")).toBe("w");
  }));

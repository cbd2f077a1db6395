// A voter that has lost its storage never takes part again, and a new one still starts while another object is down.

import { expect, test } from "vitest";
import { type Cluster, withCluster } from "../support/platform/fixture.ts";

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

test("race: a voter that has registered without the Directory is not new when the Directory alone says so", () =>
  withCluster(ONE_SHARD, async (cluster) => {
    cluster.deployment.onCall = ({ to, method }) => {
      if (to === DIRECTORY && method === "registerVoter") throw new Error("Network connection lost.");
    };
    await cluster.halo.set("k", "v");
    await cluster.operator.untilHibernated();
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

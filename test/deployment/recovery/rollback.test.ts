// Invariant: once a health check has reached the replicas of an earlier incarnation, a rollback gets none of their data.

import { expect, test } from "vitest";
import { variablesFor } from "../../../cli/recover.ts";
import type { Region } from "../../../routing/regions/region.ts";
import { standbysSchema } from "../../../worker/admin/admin-schemas.ts";
import type { DeployOptions } from "../../support/platform/deployment.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";

const SITE = { HALO_SHARDS: "2", HALO_STANDBY: "enam" };
const CRON_MS = 600_000;
const DIRECTORY = "halo:halo:directory";
/** "c" is in shard 0, and "a" in shard 1. */
const KEYS = ["c", "a"];
const REASON = /a recovery has replaced this replica by incarnation \d/;

async function runHealthCheck({ deployment, time }: Cluster): Promise<void> {
  await deployment.cron();
  await time.pass(CRON_MS);
}

async function setAll({ halo, time }: Cluster, value: string): Promise<void> {
  for (const key of KEYS) await halo.set(key, value);
  await time.pass(61_000);
}

function cutOff({ deployment }: Cluster, names: readonly string[]): void {
  deployment.onCall = ({ to }) => {
    if (names.includes(to)) throw new Error("Network connection lost.");
  };
}

function objectsIn({ deployment }: Cluster, region: Region): readonly string[] {
  return [...deployment.objects.values()].filter((object) => object.region === region).map(({ name }) => name);
}

function standbysIn({ operator }: Cluster, region: Region) {
  return operator.admin.read(`/admin/v1/standbys?region=${region}`, standbysSchema);
}

/** Deploys the next incarnation. Returns the variables of a rollback. */
async function recover(cluster: Cluster, from: Region, options: DeployOptions = {}) {
  const earlier = { HALO_INCARNATION: "", ...cluster.deployment.variables };
  const { incarnation, homeSetting } = await standbysIn(cluster, from);
  cluster.deployment.deploy({ ...variablesFor(incarnation + 1, from, [], homeSetting), HALO_STANDBY: "wnam" }, options);
  return earlier;
}

async function expectRefusals({ deployment }: Cluster, region?: Region): Promise<void> {
  const halo = deployment.replicaReader(region, { retry: { attemptsMax: 1 } });
  for (const key of KEYS) {
    await expect(halo.get(key)).rejects.toThrow(REASON);
    await expect(halo.get(key, { consistency: "eventual" })).rejects.toThrow(REASON);
    await expect(halo.set(key, "lost")).rejects.toMatchObject({
      slug: "unavailable",
      message: expect.stringMatching(REASON),
    });
  }
}

/** Returns the objects that one health check calls to retire an incarnation. */
async function calledByHealthCheck(cluster: Cluster): Promise<readonly string[]> {
  const { onCall } = cluster.deployment;
  const called: string[] = [];
  cluster.deployment.onCall = (call) => {
    if (call.method === "supersede" || (call.method === "storedTopology" && call.to === DIRECTORY))
      called.push(call.to);
    return onCall(call);
  };
  await runHealthCheck(cluster);
  cluster.deployment.onCall = onCall;
  return called;
}

test("a rollback is refused with the reason, the standbys stay readable, and the next deployment serves again", () =>
  withCluster(SITE, async (cluster) => {
    const { deployment, halo, time } = cluster;
    await setAll(cluster, "old");
    const { standbys } = await standbysIn(cluster, "enam");
    const lost = objectsIn(cluster, "weur");
    cutOff(cluster, lost);
    const earlier = await recover(cluster, "enam");
    const recovered = deployment.variables;
    await setAll(cluster, "new");
    await runHealthCheck(cluster);
    cutOff(cluster, []);
    await runHealthCheck(cluster);
    deployment.deploy(earlier);
    await expectRefusals(cluster);
    await runHealthCheck(cluster);
    await time.pass(3 * 86_400_000);
    expect((await standbysIn(cluster, "enam")).standbys).toMatchObject(standbys.map(({ keys }) => ({ keys })));
    deployment.deploy(recovered);
    expect(await halo.getMany(KEYS)).toEqual(["new", "new"]);
  }));

test("the retired replicas keep their data", () =>
  withCluster(SITE, async (cluster) => {
    await setAll(cluster, "old");
    await cluster.operator.untilHibernated();
    const replicas = objectsIn(cluster, "weur").filter((name) => name.includes(":s"));
    const tables = () => replicas.map((name) => cluster.operator.object(name).stored.tables);
    const before = tables();
    expect(before.filter((ofOne) => ofOne.length > 0)).toHaveLength(6);
    const earlier = await recover(cluster, "enam");
    await runHealthCheck(cluster);
    cluster.deployment.deploy(earlier);
    await runHealthCheck(cluster);
    await cluster.time.pass(3 * 86_400_000);
    expect(tables()).toEqual(before);
  }));

test("a health check makes no call for this in the first incarnation, or once all have answered", () =>
  withCluster(SITE, async (cluster) => {
    await setAll(cluster, "old");
    expect(await calledByHealthCheck(cluster)).toEqual([]);
    const silent = objectsIn(cluster, "weur").filter((name) => name.includes(":s1:r2:"));
    await recover(cluster, "enam");
    cutOff(cluster, silent);
    expect(await calledByHealthCheck(cluster)).toEqual(expect.arrayContaining([DIRECTORY, ...silent]));
    expect(await calledByHealthCheck(cluster)).toEqual(silent);
    cutOff(cluster, []);
    expect(await calledByHealthCheck(cluster)).toEqual(silent);
    expect(await calledByHealthCheck(cluster)).toEqual([]);
  }));

test("nothing is retired while one shard has not recovered, so a rollback still finds the old home", () =>
  withCluster(SITE, async (cluster) => {
    const { deployment, halo } = cluster;
    await setAll(cluster, "old");
    const earlier = await recover(cluster, "enam");
    deployment.onCall = ({ to, method }) => {
      if (method === "handOver" && to.includes(":s1:")) throw new Error("Network connection lost.");
    };
    expect(await halo.get("c")).toBe("old");
    expect(await calledByHealthCheck(cluster)).toEqual([]);
    deployment.deploy(earlier);
    expect(await halo.getMany(KEYS)).toEqual(["old", "old"]);
  }));

test("replicas that no standby knows are found without the old Directory", () =>
  withCluster({ ...SITE, HALO_REPLICAS: "1" }, async (cluster) => {
    await setAll(cluster, "old");
    cutOff(cluster, objectsIn(cluster, "enam"));
    await cluster.operator.change({ kind: "replace_replica", shard: 1, replica: 0, region: "weur" });
    await cluster.operator.untilHibernated();
    cutOff(cluster, [DIRECTORY]);
    const earlier = await recover(cluster, "enam");
    await runHealthCheck(cluster);
    cutOff(cluster, []);
    cluster.deployment.deploy(earlier);
    await expectRefusals(cluster);
  }));

test("a read replica in another region refuses too", () =>
  withCluster(SITE, async (cluster) => {
    const { deployment, time } = cluster;
    await setAll(cluster, "old");
    const distant = deployment.replicaReader("oc", { consistency: "eventual" });
    for (let read = 0; read < 100; read++) await Promise.all([...KEYS.map((key) => distant.get(key)), time.pass(200)]);
    const readReplicas = objectsIn(cluster, "oc").filter((name) => name.includes(":s"));
    expect(readReplicas).toHaveLength(2);
    const earlier = await recover(cluster, "enam");
    await runHealthCheck(cluster);
    deployment.deploy(earlier);
    await expectRefusals(cluster, "oc");
    for (const name of readReplicas) await expect(cluster.operator.status(name)).rejects.toThrow(REASON);
  }));

test("race: a replica that still runs with the old variables stops serving", () =>
  withCluster(SITE, async (cluster) => {
    const { deployment, halo } = cluster;
    await setAll(cluster, "old");
    for (const key of KEYS) await halo.set(key, "busy");
    const earlier = await recover(cluster, "enam", { deferredMs: CRON_MS });
    await deployment.cron();
    deployment.deploy(earlier, { deferredMs: CRON_MS });
    await expectRefusals(cluster);
  }));

test("a second recovery retires both earlier incarnations, although the first stays silent for a while", () =>
  withCluster(SITE, async (cluster) => {
    const { deployment } = cluster;
    await setAll(cluster, "first");
    cutOff(cluster, objectsIn(cluster, "weur"));
    const first = await recover(cluster, "enam");
    await setAll(cluster, "second");
    const second = await recover(cluster, "wnam");
    const third = deployment.variables;
    await runHealthCheck(cluster);
    deployment.deploy(second);
    await expectRefusals(cluster);
    deployment.deploy(third);
    cutOff(cluster, []);
    await runHealthCheck(cluster);
    deployment.deploy(first);
    await expectRefusals(cluster);
  }));

test("the cluster can move back to the region of its retired replicas", () =>
  withCluster({ ...SITE, HALO_SHARDS: "1", HALO_REPLICAS: "1" }, async (cluster) => {
    const { halo, operator } = cluster;
    await setAll(cluster, "old");
    await recover(cluster, "enam");
    await runHealthCheck(cluster);
    await operator.change({ kind: "replace_replica", shard: 0, replica: 0, region: "weur" });
    await runHealthCheck(cluster);
    await halo.set("a", "back");
    expect(await halo.getMany(KEYS)).toEqual(["old", "back"]);
    expect((await operator.published()).shards[0]?.replicas).toMatchObject([{ region: "weur" }]);
  }));

test.for(["wnam", "off"])(
  "an incarnation from a region without data can be taken back, with the standby %s",
  (HALO_STANDBY) =>
    withCluster({ ...SITE, HALO_STANDBY }, async ({ deployment, halo, time }) => {
      for (const key of ["c", "a"]) await halo.set(key, "only copy");
      await time.pass(61_000);
      const earlier = { HALO_INCARNATION: "", ...deployment.variables };
      deployment.deploy({ HALO_INCARNATION: "2:enam" });
      expect(await halo.getMany(["c", "a"])).toEqual([undefined, undefined]);
      for (let checks = 0; checks < 2; checks++) await deployment.cron().then(() => time.pass(CRON_MS));
      deployment.deploy(earlier);
      expect(await halo.getMany(["c", "a"])).toEqual(["only copy", "only copy"]);
    }),
);

test("an incarnation from a region that has a former standby of only one shard can be taken back", () =>
  withCluster({ ...SITE, HALO_STANDBY: "oc" }, async (cluster) => {
    const { deployment, halo, time } = cluster;
    await halo.set("c", "old");
    await time.pass(61_000);
    deployment.deploy(SITE);
    await setAll(cluster, "only copy");
    expect((await standbysIn(cluster, "oc")).standbys.map(({ keys }) => keys)).toEqual([1, 0]);
    const earlier = { HALO_INCARNATION: "", ...deployment.variables };
    deployment.deploy({ HALO_INCARNATION: "2:oc" });
    expect(await halo.getMany(KEYS)).toEqual(["old", undefined]);
    for (let checks = 0; checks < 2; checks++) await runHealthCheck(cluster);
    deployment.deploy(earlier);
    expect(await halo.getMany(KEYS)).toEqual(["only copy", "only copy"]);
  }));

test("a recovery retires the old replicas of a cluster that has only a lock", () =>
  withCluster({ ...SITE, HALO_SHARDS: "1" }, async (cluster) => {
    await cluster.halo.lock("job").acquire({ ttlMs: 600_000 });
    await cluster.time.pass(61_000);
    const earlier = await recover(cluster, "enam");
    await setAll(cluster, "new");
    await runHealthCheck(cluster);
    cluster.deployment.deploy(earlier);
    await expectRefusals(cluster);
  }));

test("a recovery retires the old replicas although one shard was never written", () =>
  withCluster(SITE, async (cluster) => {
    await cluster.halo.set("c", "old");
    await cluster.time.pass(61_000);
    const earlier = { HALO_INCARNATION: "", ...cluster.deployment.variables };
    const { incarnation, homeSetting } = await standbysIn(cluster, "enam");
    cluster.deployment.deploy(variablesFor(incarnation + 1, "enam", [], homeSetting));
    await setAll(cluster, "new");
    await runHealthCheck(cluster);
    cluster.deployment.deploy(earlier);
    const reader = cluster.deployment.replicaReader(undefined, { retry: { attemptsMax: 1 } });
    await expect(reader.get("c")).rejects.toThrow(REASON);
  }));

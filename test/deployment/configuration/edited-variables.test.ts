// HALO_SHARDS and HALO_REPLICAS may be edited at any time. No object acts on what follows from them alone, and no request
// notices the edit.

import { describe, expect, test } from "vitest";
import type { Halo } from "../../../client/index.ts";
import { slotOf } from "../../../routing/slots.ts";
import { restoredTopology } from "../../../routing/topology/restoration.ts";
import { sweep } from "../../support/effort.ts";
import type { Variables } from "../../support/platform/deployment.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";

const KEYS = Array.from({ length: 24 }, (_, at) => `key:${at}`);
const DIRECTORY = "halo:halo:directory";
const STANDBY_MS = 61_000;
const TAGGED = { tags: ["all"] };

const store = (halo: Halo) => Promise.all(KEYS.map((key) => halo.set(key, key, TAGGED)));

/** A client that does not retry, in a new isolate. */
function newIsolate({ deployment }: Cluster): Halo {
  deployment.endEdges();
  return deployment.client({ retry: { attemptsMax: 1 } });
}

function replicasWithData({ deployment }: Cluster): readonly string[] {
  const replicas = [...deployment.objects.values()].filter(({ name }) => /:r\d:/.test(name));
  return replicas.flatMap(({ name, stored }) => (stored.tables.length > 0 ? [name] : [])).sort();
}

const EDITS: readonly Variables[] = [
  { HALO_SHARDS: "1-64", HALO_REPLICAS: "1" },
  { HALO_SHARDS: "5", HALO_REPLICAS: "5" },
];

describe.for(sweep(EDITS))("after an edit to %o", (edit) => {
  test.for(sweep(["up", "down"]))(
    "with the Directory %s, each kind of request works as the first of an isolate",
    (state) =>
      withCluster({ HALO_SHARDS: "3" }, async (cluster) => {
        const { deployment, halo, operator } = cluster;
        await store(halo);
        await operator.transferLeadership(0, 2);
        const before = replicasWithData(cluster);
        deployment.deploy(edit);
        if (state === "down") operator.object(DIRECTORY).stop();
        for (const key of KEYS.slice(0, 4)) {
          await newIsolate(cluster).set(key, key, TAGGED);
          expect(await newIsolate(cluster).get(key)).toBe(key);
        }
        await newIsolate(cluster).setMany(
          KEYS.map((key) => [key, key]),
          TAGGED,
        );
        expect(await newIsolate(cluster).getMany(KEYS)).toEqual(KEYS);
        expect(await newIsolate(cluster).count()).toBe(KEYS.length);
        await newIsolate(cluster).purge({ tags: ["all"] });
        expect(await halo.getMany(KEYS)).toEqual(KEYS.map(() => undefined));
        expect(replicasWithData(cluster)).toEqual(before);
      }),
  );

  test("a Directory that has lost its storage continues with the newest topology of the replicas", () =>
    withCluster({ HALO_SHARDS: "1-64" }, async (cluster) => {
      const { deployment, halo, operator } = cluster;
      await store(halo);
      await operator.change({ kind: "resize", shards: 2 });
      // The first shard does not hear of this change.
      await operator.change({ kind: "replace_replica", shard: 1, replica: 2, region: "weur" });
      const before = await operator.published();
      deployment.deploy(edit);
      operator.object(DIRECTORY).close();
      deployment.objects.delete(DIRECTORY);
      for (const key of KEYS) expect(await newIsolate(cluster).get(key)).toBe(key);
      expect((await operator.admin.topology()).topology).toEqual(restoredTopology(before));
      expect(deployment.log.filter((line) => line.includes('"cluster_started"'))).toHaveLength(1);
    }));

  test("a recovery keeps every shard", () =>
    withCluster({ HALO_SHARDS: "3", HALO_STANDBY: "enam" }, async (cluster) => {
      const { deployment, halo, operator, time } = cluster;
      // Shard 0 stays unused, so its standby knows nothing of the others.
      const slots = await operator.slots();
      const keys = KEYS.filter((key) => slots[slotOf(key)] !== 0);
      for (const key of keys) await halo.set(key, key);
      await time.pass(STANDBY_MS);
      deployment.deploy(edit);
      await operator.loseHomeAndRecover("enam");
      await operator.admin.topology();
      expect(await halo.getMany(keys)).toEqual(keys);
      expect((await operator.shards()).map(({ replicas }) => replicas.length)).toEqual([3, 3, 3]);
    }));
});

test("race: two new followers form no empty majority while the Directory and the only voter are silent", () =>
  withCluster({ HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_STANDBY: "off" }, async (cluster) => {
    const { deployment, halo, time } = cluster;
    await halo.set("k", "v");
    deployment.deploy({ HALO_REPLICAS: "3" });
    deployment.onCall = ({ to }) => (to === DIRECTORY || to.includes(":r0:") ? time.pass(30_000) : undefined);
    await expect(newIsolate(cluster).get("k")).rejects.toMatchObject({ slug: "unavailable" });
    await expect(newIsolate(cluster).set("other", "lost")).rejects.toThrow();
    expect(replicasWithData(cluster)).toEqual(["halo:halo:s0:r0:g1"]);
    deployment.onCall = () => undefined;
    expect(await halo.get("k")).toBe("v");
  }));

test("race: a purge that began by a guess stays one, although another request has corrected the isolate", () =>
  withCluster({ HALO_SHARDS: "3" }, async (cluster) => {
    const { deployment, halo, time } = cluster;
    await store(halo);
    deployment.deploy({ HALO_SHARDS: "1" });
    let correction: Promise<unknown> | undefined;
    deployment.onCall = async ({ method, args: [call] }) => {
      if (method !== "ask" || call !== "purge" || correction !== undefined) return;
      correction = halo.get("any");
      await time.pass(2_000);
    };
    await halo.purge({ tags: ["all"] });
    await correction;
    expect(await halo.getMany(KEYS)).toEqual(KEYS.map(() => undefined));
  }));

test("race: old and new variables begin one cluster side by side", () =>
  withCluster({ HALO_SHARDS: "2" }, async ({ deployment, operator }) => {
    deployment.variablesOf = (name, region) => (/:r[12]:/.test(name) || region === "eeur" ? EDITS[1] : undefined);
    const [old, edited] = [deployment.client({}, "weur"), deployment.client({}, "eeur")];
    await Promise.all(KEYS.map((key, at) => (at % 2 === 0 ? old : edited).set(key, key)));
    for (const halo of [old, edited]) expect(await halo.getMany(KEYS)).toEqual(KEYS);
    expect((await operator.shards()).map(({ replicas }) => replicas.length)).toEqual([3, 3]);
  }));

test("race: the Directory of a new incarnation does not begin with the variables of the old one", () =>
  withCluster({ HALO_STANDBY: "enam" }, async ({ deployment, halo, operator, time }) => {
    await store(halo);
    await time.pass(STANDBY_MS);
    await operator.loseHomeAndRecover("enam");
    deployment.variablesOf = (name) => (name.includes("directory") ? { HALO_INCARNATION: "1" } : undefined);
    await expect(deployment.client({ retry: { attemptsMax: 1 } }).get("key:0")).rejects.toMatchObject({
      slug: "unavailable",
    });
    deployment.variablesOf = () => undefined;
    deployment.deploy();
    await operator.admin.topology();
    expect(await halo.getMany(KEYS)).toEqual(KEYS);
  }));

test.for(sweep(["fails", "hangs"]))("a shard that was never used starts once a Directory that %s is back", (fault) =>
  withCluster({ HALO_SHARDS: "3" }, async (cluster) => {
    const { deployment, halo, operator, time } = cluster;
    await halo.set("key:0", "v");
    const owners = await operator.slots();
    const ofUnused = KEYS.find((key) => owners[slotOf(key)] !== owners[slotOf("key:0")] && owners[slotOf(key)] !== 0);
    deployment.onCall = ({ to }) => {
      if (to !== DIRECTORY) return undefined;
      return fault === "fails" ? Promise.reject(new Error("Network connection lost.")) : time.pass(60_000);
    };
    const once = newIsolate(cluster);
    await once.set("key:0", "w");
    await expect(once.get(ofUnused ?? "")).rejects.toMatchObject({ slug: "unavailable" });
    deployment.onCall = () => undefined;
    await store(halo);
    expect(await halo.count()).toBe(KEYS.length);
  }),
);

test("an edge with another home routes by the regions in which the replicas are", () =>
  withCluster({ HALO_SHARDS: "1", HALO_STANDBY: "off" }, async ({ deployment, halo }) => {
    await halo.set("k", "v");
    deployment.deploy({ HALO_HOME: "apac" });
    const besideVoters = deployment.client({ consistency: "eventual" }, "weur");
    for (let read = 0; read < 100; read++) await besideVoters.get(`key:${read}`);
    expect([...deployment.objects.keys()].filter((name) => /:r1\d\d:/.test(name))).toEqual([]);
  }));

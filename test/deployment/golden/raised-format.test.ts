// An object of format 5 stores 6 when it opens, and always before any data of format 6. The earlier release here is this
// one with the number 5. golden.test.ts opens the data that the real one has written.

import { describe, expect, test } from "vitest";
import { checkFormat } from "../../../cli/doctor/format.ts";
import { FORMAT_KEY } from "../../../durable/persistence/stored-format.ts";
import { PLATFORM_ERRORS } from "../../../tools/platform/profiles.ts";
import { sweep } from "../../support/effort.ts";
import { dumpDatabase } from "../../support/platform/database-dump.ts";
import { isRunner } from "../../support/platform/deployment.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";
import { type Release, releaseWith, THIS_RELEASE } from "../../support/platform/isolate.ts";
import { withFormats } from "../../support/platform/next-release.ts";
import type { ObjectHost } from "../../support/platform/object-host.ts";
import { readKey } from "../../support/platform/object-storage.ts";

const ONE = { HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_STANDBY: "off" };
const THREE = { ...ONE, HALO_REPLICAS: "3" };
const FORMAT_5 = releaseWith(withFormats(4, 5));

function deploy({ deployment }: Cluster, release: Release, names = /./): void {
  deployment.releaseOf = (name) => (names.test(name) ? release : THIS_RELEASE);
  deployment.deploy();
}

const formatOf = ({ disk }: ObjectHost) => readKey(disk.observe(), FORMAT_KEY);
const objectsOf = ({ deployment }: Cluster) => [...deployment.objects.values()].filter(({ name }) => !isRunner(name));
const votersOf = (cluster: Cluster) => objectsOf(cluster).filter(({ name }) => /:r\d:/.test(name));
const databasesOf = (objects: readonly ObjectHost[]) => objects.map(({ disk }) => dumpDatabase(disk.observe()));
const formatCheck = async ({ operator }: Cluster) => checkFormat(await operator.admin.cluster());

/** Makes a call that opens the object, and has nothing to write. */
function open({ time }: Cluster, object: ObjectHost): Promise<unknown> {
  return time.until(object.call(object.className === "HaloDirectory" ? "health" : "storedTopology", [object.name]));
}

async function writeInFormat5(cluster: Cluster): Promise<void> {
  deploy(cluster, FORMAT_5);
  await cluster.halo.set("order", "paid");
  await cluster.operator.untilHibernated();
}

test("every kind of object stores 6 when it opens, only once, and format 5 then refuses it unchanged", () =>
  withCluster({ ...THREE, HALO_STANDBY: "enam", HALO_READ_REPLICAS: "apac" }, async (cluster) => {
    const { deployment, halo, operator, time } = cluster;
    await writeInFormat5(cluster);
    const far = deployment.client({}, "apac");
    for (let read = 0; read < 3; read++) await far.get(`absent ${read}`, { consistency: "eventual" });
    await time.pass(120_000);
    await operator.untilHibernated();
    const objects = objectsOf(cluster).filter((object) => formatOf(object) !== undefined);
    expect(objects.map(({ name }) => name).join()).toMatch(/:directory/);
    expect(objects.filter(({ name }) => /:r1\d\d:/.test(name))).toHaveLength(2);
    const before = databasesOf(objects);
    expect(new Set(objects.map(formatOf))).toEqual(new Set([5]));

    const inserts: string[] = [];
    for (const { disk, name } of objects)
      disk.onStatement = (query) => query.startsWith("INSERT") && inserts.push(name);
    for (let start = 0; start < 2; start++) {
      deploy(cluster, THIS_RELEASE);
      for (const object of objects) await open(cluster, object);
      expect(inserts).toEqual(objects.map(({ name }) => name));
    }
    const raised = before.map(({ keys, tables }) => ({ tables, keys: { ...keys, [FORMAT_KEY]: 6 } }));
    expect(databasesOf(objects)).toEqual(raised);

    deploy(cluster, FORMAT_5);
    for (const object of objects) await expect(open(cluster, object)).rejects.toThrow("the stored data has format 6");
    await expect(halo.set("order", "lost")).rejects.toMatchObject({ status: 503 });
    expect(databasesOf(objects)).toEqual(raised);
    deploy(cluster, THIS_RELEASE);
    expect(await halo.get("order")).toBe("paid");
  }));

test("format 5 restores its export into a cluster of another name, beside the upgraded one", () =>
  withCluster(THREE, async (cluster) => {
    const { deployment, halo, operator } = cluster;
    await writeInFormat5(cluster);
    const file = await operator.export();
    deploy(cluster, THIS_RELEASE);
    for (const object of objectsOf(cluster)) await open(cluster, object);
    deployment.releaseOf = () => FORMAT_5;
    deployment.deploy({ HALO_CLUSTER: "again" });
    expect(await operator.import(file)).toMatchObject({ stored: 1 });
    expect(await halo.get("order")).toBe("paid");
  }));

test("an empty object stays empty when it opens", () =>
  withCluster(ONE, async (cluster) => {
    const objects = [
      cluster.deployment.addObject("HaloReplica", "halo:halo:s9:r0:g1", "weur"),
      cluster.deployment.addObject("HaloDirectory", "halo:other:directory", "weur"),
    ];
    for (const object of objects) await open(cluster, object);
    expect(databasesOf(objects)).toEqual(objects.map(() => ({ tables: {}, keys: {} })));
  }));

test("status and doctor show each replica's format until the deployment is finished", () =>
  withCluster(THREE, async (cluster) => {
    await writeInFormat5(cluster);
    deploy(cluster, FORMAT_5, /:r[12]:/);
    expect(await formatCheck(cluster)).toMatchObject({
      verdict: "warn",
      text: "6 (code supports formats 4 to 6) on 1 replica; 5 (code supports formats 4 to 5) on 2 replicas",
      advice: "finish the deployment",
    });
    deploy(cluster, THIS_RELEASE);
    expect(await formatCheck(cluster)).toMatchObject({
      verdict: "pass",
      text: "6 (code supports formats 4 to 6) on 3 replicas",
    });
  }));

describe.each(sweep(["rowsWritten", "databaseFull"] as const))("if the first start meets the limit %s", (limit) => {
  /** Upgrades while no insert succeeds. `unmarked` collects the inserts into the tables of an object of format 5. */
  async function upgradeAtLimit(cluster: Cluster) {
    await writeInFormat5(cluster);
    const state = { isAtLimit: true, unmarked: [] as string[] };
    for (const object of objectsOf(cluster)) {
      object.disk.onStatement = (query) => {
        if (!query.startsWith("INSERT")) return;
        if (state.isAtLimit) throw new Error(PLATFORM_ERRORS[limit]);
        if (!query.includes("_cf_KV") && formatOf(object) !== 6) state.unmarked.push(query);
      };
    }
    deploy(cluster, THIS_RELEASE);
    return state;
  }

  test.each(sweep([ONE, THREE]))("reads go on, and the number precedes the first write afterwards (%#)", (variables) =>
    withCluster(variables, async (cluster) => {
      const { halo, operator } = cluster;
      const state = await upgradeAtLimit(cluster);
      expect(await halo.get("order")).toBe("paid");
      expect((await operator.admin.topology()).topology.epoch).toBe(0);
      // Three full voters cannot elect a leader, with or without an upgrade.
      const name = limit === "databaseFull" && variables === THREE ? "HaloUnknownOutcomeError" : "HaloFullError";
      await expect(halo.set("refused", "value")).rejects.toMatchObject({ name });
      expect((await formatCheck(cluster)).text).toMatch(/^5 \(code supports formats 4 to 6\) on \d replicas?$/);

      state.isAtLimit = false;
      await operator.until("the limit has ended", () =>
        halo.set("page", "html", { evictable: true }).then(Boolean, () => false),
      );
      await operator.until("all voters have the write", () => votersOf(cluster).every((one) => formatOf(one) === 6));
      expect((await formatCheck(cluster)).text).toMatch(/^6 \(code supports formats 4 to 6\) on \d replicas?$/);
      expect(state.unmarked).toEqual([]);
      expect(await halo.getMany(["order", "page"])).toEqual(["paid", "html"]);
    }),
  );
});

describe("while releases are mixed, a purge of a tag fails, and removes nothing", () => {
  const SPELLING = ", spelling: optional(tagField)";

  test.each([
    ["an earlier edge", /^edge$/, releaseWith(["spelling: isTag(exact) ? exact : lower", "spelling: undefined"])],
    ["earlier shards", /:r\d:/, releaseWith([SPELLING, ""])],
  ])("with %s", (_, names, release) =>
    withCluster(ONE, async (cluster) => {
      const purge = () => cluster.halo.purge({ tags: ["user:Ada"] });
      await cluster.halo.set("session", 1, { tags: ["user:Ada"] });
      deploy(cluster, release, names);
      await expect(purge()).rejects.toMatchObject({ slug: "purge-incomplete" });
      expect(await cluster.halo.get("session")).toBe(1);
      deploy(cluster, THIS_RELEASE);
      await purge();
      expect(await cluster.halo.get("session")).toBeUndefined();
    }),
  );
});

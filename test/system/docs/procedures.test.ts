// Follows the procedures of docs/operate/ step by step, and checks that each has the effect that its page promises.

import { mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import { EXIT } from "../../../cli/exit.ts";
import { ORIGIN } from "../../support/platform/deployment.ts";
import type { Cluster } from "../../support/platform/fixture.ts";
import { clientOf, lose, valuesIn } from "../../support/platform/homes.ts";
import { follow, inProject, type Reader, runInProject } from "../../support/platform/procedure.ts";

const KEYS = 250;
const STANDBY_MS = 60_000;
/** `doctor` has an extra line for a cluster in its first week. */
const EIGHT_DAYS_MS = 8 * 86_400_000;

const RECOVERY = ["docs/operate/standby.md", "docs/operate/runbooks/lost-region.md"];

async function writeUsers({ halo }: Cluster): Promise<void> {
  await halo.setMany(Array.from({ length: KEYS }, (_, id) => [`user:${id}`, { id, plan: "free" }] as const));
}

test("a backup and its restore", () =>
  follow(["docs/operate/backup.md", "docs/operate/restore.md"], async (reader) => {
    const settings = { HALO_NAMESPACES: '{"sessions":{"ttlMs":1800000}}' };
    await writeUsers(await reader.deploy(settings));
    await reader.run("1. Export the data");
    await reader.run("2. Encrypt the file");

    const { halo } = await reader.deploy({});
    await halo.set("user:1", "newer");
    await reader.run("1. Decrypt the file");
    await reader.run("2. Restore the settings");
    await reader.run("2. Restore the settings");
    expect(reader.variables).toMatchObject(settings);
    await reader.run("3. Save the current data");
    await reader.run("4. Import the values");
    await reader.run("5. Verify the data");
    expect([await halo.count(), await halo.get("user:1")]).toEqual([KEYS, "newer"]);

    await reader.run("Undo a restore");
    expect(await halo.getMany(["user:1", "user:2"])).toEqual(["newer", undefined]);

    const moved = await reader.deploy(settings);
    await reader.run("Move a cluster");
    expect(await moved.halo.count()).toBe(KEYS);

    await restoreOneTenant(reader);
  }));

async function restoreOneTenant(reader: Reader): Promise<void> {
  const cluster = await reader.deploy({});
  const shop = cluster.halo.namespace("shop");
  const keys = ["acme:1", "acme:2", "acme:3", "acme-labs:1", "acme-labs:2"];
  await shop.setMany(keys.map((key) => [key, "old"] as const));
  writeFileSync("backup.ndjson", await cluster.operator.export());
  await shop.setMany(keys.map((key) => [key, "new"] as const));
  await shop.purge({ keys: ["acme:3", "acme-labs:2"] });
  await reader.run("Restore one tenant");
  expect(await shop.getMany(keys)).toEqual(["old", "old", "old", "new", undefined]);
  await reader.run("Undo the restore of a prefix");
  expect(await shop.getMany(keys)).toEqual(["new", "new", undefined, "new", undefined]);
}

async function deployWithStandby(reader: Reader): Promise<Cluster> {
  const cluster = await reader.deploy({ HALO_STANDBY: "enam" });
  await writeUsers(cluster);
  await cluster.time.pass(STANDBY_MS);
  await cluster.operator.shards();
  return cluster;
}

function loseRegion({ deployment }: Cluster, alsoLost?: RegExp): void {
  deployment.onCall = ({ to }) => {
    const isLost = deployment.objects.get(to)?.region === "weur" || alsoLost?.test(to) === true;
    if (isLost) throw new Error("Network connection lost.");
  };
  for (const object of deployment.objects.values()) if (object.region === "weur") object.stop();
}

test("the recovery from a lost region", () =>
  follow(RECOVERY, async (reader) => {
    const cluster = await deployWithStandby(reader);
    expect(await reader.run("Before you need it")).toMatch(/^standby +enam: up to date$/m);
    loseRegion(cluster);
    await reader.run("1. Confirm that the region is lost", EXIT.unavailable);
    await reader.run("2. See what you would lose");
    expect(reader.variables.HALO_INCARNATION).toBeUndefined();
    await reader.run("3. Run the recovery");
    expect(reader.variables).toMatchObject(reader.variablesUnder("4. Commit the configuration"));
    await cluster.operator.untilSettled();
    await cluster.halo.set("user:1", "written after the recovery");
    await cluster.time.pass(STANDBY_MS);
    await cluster.operator.shards();
    expect(await cluster.halo.count()).toBe(KEYS);
    expect(await reader.run("5. Verify the cluster")).toMatch(/6 of 6 reachable.*^standby +wnam: up to date$/ms);

    const other = await deployWithStandby(reader);
    loseRegion(other, /:s1:r\d\d+:/);
    await reader.run("A standby does not answer", EXIT.failed);
    expect(reader.variables.HALO_INCARNATION).toBeUndefined();
    await reader.run("A standby does not answer");
    expect(await other.halo.count()).toSatisfy((keys: number) => keys > 0 && keys < KEYS);
  }));

test("a recovery changes the Worker that contains Halo, and never an application that binds to it", () =>
  inProject(RECOVERY, async (reader) => {
    const cluster = await deployWithStandby(reader);
    const recover = () => runInProject({ app: cluster }, ["recover", "--from", "enam", "--yes"]);
    const { name } = JSON.parse(readFileSync("wrangler.jsonc", "utf8"));
    const services = [{ binding: "HALO", service: name, entrypoint: "HaloEntrypoint" }];
    const application = JSON.stringify({ name: "shop", services });
    renameSync("wrangler.jsonc", "halo.jsonc");
    writeFileSync("wrangler.jsonc", application);
    expect(await recover()).toMatchObject({ status: EXIT.usage, stderr: expect.stringContaining("Halo's classes") });

    mkdirSync("halo");
    renameSync("halo.jsonc", "halo/wrangler.jsonc");
    expect(await recover()).toMatchObject({ status: EXIT.ok });
    expect(readFileSync("halo/wrangler.jsonc", "utf8")).toContain('"2:enam"');
    expect(readFileSync("wrangler.jsonc", "utf8")).toBe(application);
  }));

// upgrade.test.ts runs different releases side by side. Here, each deployment restarts the same release.
test("an upgrade", () =>
  follow(["docs/operate/upgrade.md"], async (reader) => {
    const cluster = await deployWithStandby(reader);
    await cluster.time.pass(EIGHT_DAYS_MS);
    await cluster.deployment.cron();
    await cluster.operator.shards();
    expect(await reader.run("1. Check the cluster")).toMatch(/6 of 6 reachable.*version .*^format /ms);
    for (const step of ["2. Back up the data", "3. Install the release", "4. Deploy"]) await reader.run(step);
    await cluster.halo.set("user:1", "upgraded");
    await cluster.operator.shards();
    expect(await reader.run("5. Verify the upgrade")).toMatch(/^✓ version .*^✓ format .*0 failed, 0 warnings/ms);
    expect(await cluster.halo.get("user:1")).toBe("upgraded");
  }));

test("docs/operate/homes.md", () =>
  follow(["docs/operate/homes.md"], async (reader) => {
    const cluster = await reader.deploy({ ...reader.variablesUnder("The list of homes"), HALO_SHARDS: "1" });
    for (const home of ["weur", "enam", "oc"]) await clientOf(cluster, home).set("name", home, { tags: ["pages"] });
    expect((await reader.run("See the homes")).match(/^home .*/gm)).toEqual([
      "home weur (main)",
      "home enam",
      "home oc",
    ]);
    await reader.run("The CLI");
    const heal = lose(cluster, "enam");
    await reader.run("When a home is lost", EXIT.unknownOutcome);
    heal();
    expect(await valuesIn(cluster, ["weur", "enam"])).toEqual([undefined, "enam"]);
    await reader.run("When a home is lost");
    expect(await valuesIn(cluster, ["enam"])).toEqual([undefined]);
  }));

test("docs/operate/tokens.md", () =>
  follow(["docs/operate/tokens.md"], async (reader) => {
    const { deployment } = await reader.deploy({});
    const [token] = (await reader.run("Create a scoped token")).split("\n");
    await reader.run("Create a scoped token");
    deployment.deploy({ HALO_TOKENS: readFileSync(".halo/tokens.json", "utf8") });
    const statusIn = async (namespace: string) => {
      const headers = { Authorization: `Bearer ${token}`, "Halo-Namespace": namespace };
      return (await deployment.fetch(`${ORIGIN}/v1/kv/cart`, { headers })).status;
    };
    expect([await statusIn("shop"), await statusIn("other")]).toEqual([404, 403]);
  }));

// A free account whose storage is used up is a full database with its own cure, and no daily quota. Nothing restarts (the
// fixture checks the log). Halo warns of it by the sum of its databases.

import { describe, expect, test } from "vitest";
import { ACCOUNT_CURE } from "../../../common/plan-limits.ts";
import { PLATFORM_ERRORS } from "../../../tools/platform/profiles.ts";
import { runCli } from "../../support/platform/cli.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";
import { releaseWith } from "../../support/platform/isolate.ts";
import type { ObjectHost } from "../../support/platform/object-host.ts";

const ONE = { HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_PLAN: "free" };
const THREE = { ...ONE, HALO_REPLICAS: "3" };
const VALUE = "v".repeat(200_000);
const FULL = { slug: "storage-full", status: 507, message: expect.stringContaining(ACCOUNT_CURE) };
const REFUSING = "writes are being refused, because the account has used up the free plan's storage";

function storedBytes({ deployment }: Cluster): number {
  return [...deployment.objects.values()].reduce((sum, { disk }) => sum + disk.observe().sql.databaseSize, 0);
}

/** Fails each statement that adds data while `isFull` is true, also in objects that do not exist yet. */
function refuseWhile({ deployment }: Cluster, isFull: (object: ObjectHost) => boolean, message: string): void {
  const install = () => {
    for (const object of deployment.objects.values()) {
      object.disk.onStatement = (query) => {
        if (/^\s*(INSERT|CREATE TABLE (?!IF))/.test(query) && isFull(object)) throw new Error(message);
      };
    }
  };
  install();
  deployment.onCall = install;
}

async function writeFiles({ halo, time }: Cluster, count: number): Promise<void> {
  await halo.set("session", "signed in");
  for (let at = 0; at < count; at++) await halo.set(`file ${at}`, VALUE);
  await time.pass(200_000);
}

/** Stores 4 MB, and leaves the account no more space than that takes. Returns a function that lifts the limit. */
async function fillAccount(cluster: Cluster, message: string = PLATFORM_ERRORS.accountFull): Promise<() => void> {
  await writeFiles(cluster, 20);
  let bytesMax = storedBytes(cluster);
  refuseWhile(cluster, () => storedBytes(cluster) >= bytesMax, message);
  return () => {
    bytesMax = Number.POSITIVE_INFINITY;
  };
}

/** Writes until a write is refused. The released reserve may still take the first. */
async function refusal({ halo }: Cluster): Promise<void> {
  for (let at = 0; at < 3; at++) await halo.set(`new ${at}`, VALUE);
}

async function writesAgain({ halo, time }: Cluster): Promise<void> {
  for (let round = 0; round < 6; round++) {
    await time.pass(30_000);
    await halo.set("probe", 1).catch(() => undefined);
  }
  await halo.set("again", VALUE);
  expect(await halo.get("session")).toBe("signed in");
}

describe.each([
  ["one replica", ONE],
  ["three replicas", THREE],
  ["a deployment that has not named its plan", { ...ONE, HALO_PLAN: "paid" }],
])("in a full account with %s", (_, variables) => {
  test("writes are refused at once, reads go on, and the operator is told", () =>
    withCluster(variables, async (cluster) => {
      const { halo, time } = cluster;
      await fillAccount(cluster);
      for (const pauseMs of [0, 200, 120_000]) {
        await time.pass(pauseMs);
        const startedMs = time.nowMs;
        await expect(refusal(cluster)).rejects.toMatchObject(FULL);
        expect(time.nowMs - startedMs).toBeLessThan(1_000);
        expect(await halo.get("session")).toBe("signed in");
      }
      const { stdout } = await runCli(cluster, ["status"]);
      expect(stdout).toContain(REFUSING);
      const { output } = await runCli(cluster, ["doctor"]);
      expect(output).toContain(ACCOUNT_CURE);
      expect(stdout + output).not.toMatch(/daily|00:00|add a shard/);
    }));

  test("a purge makes room", () =>
    withCluster(variables, async (cluster) => {
      await fillAccount(cluster);
      await expect(refusal(cluster)).rejects.toMatchObject(FULL);
      await cluster.halo.purge({ prefixes: ["file "] });
      await writesAgain(cluster);
    }));

  test("writes resume once the account has space, and the warning ends", () =>
    withCluster(variables, async (cluster) => {
      const lift = await fillAccount(cluster);
      await expect(refusal(cluster)).rejects.toMatchObject(FULL);
      lift();
      await writesAgain(cluster);
      expect((await runCli(cluster, ["status"])).stdout).toMatch(/^health +healthy/);
    }));
});

test("an idle cluster stops saying that writes are refused once the account has space", () =>
  withCluster(ONE, async (cluster) => {
    const lift = await fillAccount(cluster);
    await expect(refusal(cluster)).rejects.toMatchObject(FULL);
    lift();
    for (let round = 0; round < 2; round++) {
      await cluster.time.pass(600_000);
      await cluster.deployment.cron();
    }
    expect((await runCli(cluster, ["status"])).stdout).toMatch(/^health +healthy/);
  }));

test("the leader names the account if only a follower has met its limit", () =>
  withCluster(THREE, async (cluster) => {
    await writeFiles(cluster, 20);
    await cluster.halo.set("wake", 1);
    const [shard] = await cluster.operator.shards();
    const follower = shard?.replicas.find(({ role }) => role === "follower")?.name ?? "";
    const object = cluster.operator.object(follower);
    const bytesMax = object.disk.observe().sql.databaseSize;
    const isFull = (one: ObjectHost) => one === object && one.disk.observe().sql.databaseSize >= bytesMax;
    refuseWhile(cluster, isFull, PLATFORM_ERRORS.accountFull);
    await expect(refusal(cluster)).rejects.toMatchObject(FULL);
  }));

test.each([ONE, THREE])(
  "a new cluster in a full account names the cure, and starts once there is space (%#)",
  (variables) =>
    withCluster(variables, async (cluster) => {
      let isFull = true;
      refuseWhile(cluster, () => isFull, PLATFORM_ERRORS.accountFull);
      await expect(cluster.halo.set("key", 1)).rejects.toMatchObject(FULL);
      isFull = false;
      await cluster.time.pass(5_000);
      await cluster.halo.set("key", 1);
    }),
);

test("a single full database is not blamed on the account", () =>
  withCluster(ONE, async (cluster) => {
    await fillAccount(cluster, PLATFORM_ERRORS.databaseFull);
    await expect(refusal(cluster)).rejects.toThrow("the shard's Durable Object is full");
    expect((await runCli(cluster, ["status"])).stdout).not.toContain(REFUSING);
  }));

describe("in an account of 30 MB", () => {
  const SMALL_ACCOUNT = releaseWith(["accountStorageBytes: 5e9", "accountStorageBytes: 30e6"]);
  const withFiles = (variables: Record<string, string>, files: number, work: (cluster: Cluster) => Promise<void>) =>
    withCluster(variables, async (cluster) => {
      cluster.deployment.releaseOf = () => SMALL_ACCOUNT;
      await writeFiles(cluster, files);
      await work(cluster);
    });

  test("`status` and `doctor` warn by the replica and its standby, although the budget is nearly empty", () =>
    withFiles(ONE, 20, async (cluster) => {
      const warning = /Halo's databases fill \d+ % of .*the free plan's storage/;
      expect((await runCli(cluster, ["status"])).stdout).toMatch(warning);
      expect((await runCli(cluster, ["doctor"])).output).toMatch(warning);
      const { usedBytes = 0 } = (await cluster.operator.admin.cluster()).accountStorage ?? {};
      expect(usedBytes).toBeGreaterThan(storedBytes(cluster));
      expect(usedBytes).toBeLessThan(2 * storedBytes(cluster));
    }));

  test.each([
    ["less data", ONE, 5],
    ["no standby", { ...ONE, HALO_STANDBY: "off" }, 20],
    ["the paid plan", { ...ONE, HALO_PLAN: "paid" }, 20],
  ])("they do not warn with %s", (_, variables, files) =>
    withFiles(variables, files, async (cluster) => {
      expect((await runCli(cluster, ["status"])).stdout).toMatch(/^health +healthy/);
    }),
  );

  test("the parts of the homes add up to the account", () =>
    withFiles({ ...ONE, HALO_HOME: "weur,oc" }, 0, async (cluster) => {
      const { homes } = JSON.parse((await runCli(cluster, ["status", "--json"])).stdout);
      expect(homes).toMatchObject([15e6, 15e6].map((limitBytes) => ({ view: { accountStorage: { limitBytes } } })));
    }));
});

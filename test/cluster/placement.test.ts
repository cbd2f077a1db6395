// `halo place` and HALO_JURISDICTION in real workerd. The model of the platform derives an object's data centre from its
// name, so every run has the same placement.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, type TestContext, test } from "vitest";
import { Halo } from "../../client/index.ts";
import { EXIT } from "../../tools/cli/exit.ts";
import { tally } from "../../tools/cli/selftest/estimates.ts";
import type { ClusterOptions } from "../../tools/local/cluster-options.ts";
import { startLocal } from "../../tools/local/local.ts";
import { injectFault, listObjects } from "../../tools/local/platform.ts";
import { type Endpoint, untilAllAnswer } from "../../tools/local/status.ts";
import { newToken } from "../../tools/local/token.ts";
import { until } from "../../tools/local/until.ts";
import { profileNamed } from "../../tools/platform/profiles.ts";
import type { ClusterView } from "../../worker/admin/admin-schemas.ts";
import { startUnder } from "../support/platform-cluster.ts";
import { type HaloOptions, runHalo } from "./support/halo-command.ts";

const WAIT = { timeoutMs: 60_000, everyMs: 300 };
const PLACE = ["place", "--candidates", "4"];

async function start({ onTestFinished }: TestContext, options: ClusterOptions) {
  const cluster = await startUnder(profileNamed("paid"), { shards: 1, ...options });
  onTestFinished(cluster.stop);
  return cluster;
}

function run({ url, token }: Endpoint, args: readonly string[], options: Pick<HaloOptions, "interruptAt"> = {}) {
  return runHalo(args, { environment: { HALO_URL: url, HALO_TOKEN: token }, cwd: tmpdir(), ...options });
}

async function viewOf({ url, token }: Endpoint): Promise<ClusterView> {
  const response = await fetch(`${url}/admin/v1/cluster`, { headers: { Authorization: `Bearer ${token}` } });
  return (await response.json()) as ClusterView;
}

/** The data centres of the first shard's voters, as the model knows them. */
async function dataCentresOf(cluster: Endpoint): Promise<(string | undefined)[]> {
  const [{ shards }, objects] = [await viewOf(cluster), await listObjects(cluster)];
  return shards[0]?.replicas.map(({ name }) => objects.find((object) => object.name === name)?.dataCentre) ?? [];
}

async function placementCheck(cluster: Endpoint): Promise<unknown> {
  const { checks } = JSON.parse((await run(cluster, ["doctor", "--json"])).stdout);
  return checks.find(({ name }: { readonly name: string }) => name === "placement");
}

const candidatesOf = async (cluster: Endpoint) =>
  (await listObjects(cluster)).filter(({ name }) => /:g\d{10}$/.test(name));

test.concurrent("three voters in a jurisdiction move apart while they are written to, also after an interruption", async (context) => {
  const cluster = await start(context, {
    vars: { HALO_CLUSTER: "place-26", HALO_JURISDICTION: "us", HALO_HOME: "enam", HALO_STANDBY_SECONDS: "1" },
  });
  await cluster.halo.increment("count");
  expect(new Set(await dataCentresOf(cluster)).size).toBe(1);
  expect(await placementCheck(cluster)).toMatchObject({ verdict: "warn", advice: expect.stringContaining("place") });

  const unconfirmed = await run(cluster, PLACE);
  expect(unconfirmed).toMatchObject({ status: EXIT.usage, stderr: expect.stringContaining("--yes") });
  expect(unconfirmed.stdout).toMatch(/^0 +(\w+) \1 \1 +\w+ \w+ \w+ +\d+ → \d+ ms$/m);
  expect((await candidatesOf(cluster)).map(({ hasWritten }) => hasWritten)).toEqual(Array(12).fill(false));
  expect((await viewOf(cluster)).epoch).toBe(0);

  let [count, isOver] = [1n, false];
  const writing = (async () => {
    while (!isOver) expect(await cluster.halo.increment("count")).toBe(++count);
  })();
  try {
    const interruptAt = (output: string) => output.split("moving to").length > 2;
    expect(await run(cluster, [...PLACE, "--yes"], { interruptAt })).toMatchObject({ status: EXIT.interrupted });
    await until("all replicas vote", async () => (await viewOf(cluster)).underReplicated.length === 0, WAIT);
    const placed = await run(cluster, [...PLACE, "--yes"]);
    expect(placed.status, placed.stderr).toBe(EXIT.ok);
    expect(placed.stderr).not.toContain("does not lead");
  } finally {
    isOver = true;
    await writing;
  }
  expect(new Set(await dataCentresOf(cluster)).size).toBe(3);
  expect(await placementCheck(cluster)).toMatchObject({
    verdict: "pass",
    text: expect.stringContaining("no majority"),
  });
  // Each epoch has adopted one candidate.
  const written = (await candidatesOf(cluster)).filter(({ hasWritten }) => hasWritten);
  expect(written).toHaveLength((await viewOf(cluster)).epoch);
  await injectFault(cluster, { kind: "deploy" });
  expect(await cluster.halo.increment("count")).toBe(count + 1n);

  const objects = await listObjects(cluster);
  for (const kind of [":directory", ":r0:g1", ":r100:"]) expect(objects.map(({ name }) => name).join()).toContain(kind);
  expect(objects.filter(({ jurisdiction, hint }) => jurisdiction !== "us" || !/^[ew]nam$/.test(`${hint}`))).toEqual([]);
  for (const args of [["weur"], ["wnam", "--spread"]]) {
    const refused = await run(cluster, ["home", "move", ...args, "--yes"]);
    expect(refused).toMatchObject({
      status: EXIT.usage,
      stderr: expect.stringContaining("outside the jurisdiction us"),
    });
  }
});

test.concurrent("five voters lose their shared majority, and keep their data", async (context) => {
  const cluster = await start(context, { vars: { HALO_CLUSTER: "place-10", HALO_REPLICAS: "5" } });
  await cluster.halo.set("k", "v");
  const largest = async () => Math.max(...Object.values(tally((await dataCentresOf(cluster)).map(String))));
  expect(await largest()).toBeGreaterThanOrEqual(3);
  const placed = await run(cluster, ["place", "--candidates", "2", "--yes", "--json"]);
  expect(placed.status, placed.stderr).toBe(EXIT.ok);
  const [{ after }] = JSON.parse(placed.stdout).shards;
  expect(await dataCentresOf(cluster)).toEqual(
    after.voters.map(({ dataCentre }: { readonly dataCentre: string }) => dataCentre),
  );
  expect(await largest()).toBeLessThan(3);
  expect(await cluster.halo.get("k")).toBe("v");
});

test.concurrent("plain workerd runs a cluster with a jurisdiction, and `place` says why it does nothing there", async (context) => {
  const directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  context.onTestFinished(() => rm(directory, { recursive: true, force: true }));
  const vars = { HALO_JURISDICTION: "eu", HALO_REPLICAS: "1" };
  const cluster = await startLocal({ shards: 1, vars, persistTo: directory, token: newToken() });
  context.onTestFinished(() => cluster.stop());
  await untilAllAnswer(cluster, WAIT.timeoutMs);
  expect(await new Halo({ url: cluster.url, token: cluster.token }).increment("count")).toBe(1n);
  expect(await run(cluster, PLACE)).toMatchObject({
    status: EXIT.ok,
    stdout: "nothing to place: each shard has one voter\n",
  });
  await run(cluster, ["replica", "count", "3", "--yes"]);
  await until("all replicas vote", async () => (await viewOf(cluster)).underReplicated.length === 0, WAIT);
  expect(await run(cluster, PLACE)).toMatchObject({
    status: EXIT.failed,
    stderr: expect.stringContaining("HALO_COLO_URL"),
  });
});

// Placement and HALO_JURISDICTION in real workerd. The model of the platform derives an object's data centre from its
// name, so every run has the same placement.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, type TestContext, test } from "vitest";
import { EXIT } from "../../cli/exit.ts";
import { Halo } from "../../client/index.ts";
import type { ClusterOptions } from "../../tools/local/cluster-options.ts";
import { startLocal } from "../../tools/local/local.ts";
import { injectFault, listObjects, runCron } from "../../tools/local/platform.ts";
import { type Endpoint, untilAllAnswer } from "../../tools/local/status.ts";
import { newToken } from "../../tools/local/token.ts";
import { until } from "../../tools/local/until.ts";
import { profileNamed } from "../../tools/platform/profiles.ts";
import type { ClusterView } from "../../worker/admin/admin-schemas.ts";
import { startUnder } from "../support/platform-cluster.ts";
import { runHalo } from "./support/halo-command.ts";

const WAIT = { timeoutMs: 60_000, everyMs: 300 };

async function start({ onTestFinished }: TestContext, options: ClusterOptions) {
  const cluster = await startUnder(profileNamed("paid"), { shards: 1, ...options });
  onTestFinished(cluster.stop);
  return cluster;
}

function run({ url, token }: Endpoint, args: readonly string[]) {
  return runHalo(args, { environment: { HALO_URL: url, HALO_TOKEN: token }, cwd: tmpdir() });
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

test.concurrent("the health check moves three voters in a jurisdiction apart while they are written to", async (context) => {
  const cluster = await start(context, {
    vars: { HALO_CLUSTER: "place-26", HALO_JURISDICTION: "us", HALO_HOME: "enam", HALO_STANDBY_SECONDS: "1" },
  });
  await cluster.halo.increment("count");
  expect(new Set(await dataCentresOf(cluster)).size).toBe(1);
  expect(await placementCheck(cluster)).toMatchObject({
    verdict: "warn",
    advice: expect.stringContaining("health check"),
  });

  let [count, isOver] = [1n, false];
  const writing = (async () => {
    while (!isOver) expect(await cluster.halo.increment("count")).toBe(++count);
  })();
  try {
    const isPlaced = async () => {
      await runCron(cluster);
      return new Set(await dataCentresOf(cluster)).size === 3;
    };
    await until("the voters are apart", isPlaced, WAIT);
    await until("all replicas vote", async () => (await viewOf(cluster)).underReplicated.length === 0, WAIT);
  } finally {
    isOver = true;
    await writing;
  }
  expect(await placementCheck(cluster)).toMatchObject({
    verdict: "pass",
    text: expect.stringContaining("no majority"),
  });
  expect((await candidatesOf(cluster)).filter(({ hasWritten }) => hasWritten)).toHaveLength(2);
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

test.concurrent("plain workerd runs a cluster with a jurisdiction, and its replicas look up no data centre", async (context) => {
  const directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  context.onTestFinished(() => rm(directory, { recursive: true, force: true }));
  const vars = { HALO_JURISDICTION: "eu" };
  const cluster = await startLocal({ shards: 1, vars, persistTo: directory, token: newToken() });
  context.onTestFinished(() => cluster.stop());
  await untilAllAnswer(cluster, WAIT.timeoutMs);
  expect(await new Halo({ url: cluster.url, token: cluster.token }).increment("count")).toBe(1n);
  expect(await placementCheck(cluster)).toMatchObject({
    verdict: "pass",
    text: expect.stringContaining("outside Cloudflare"),
  });
});

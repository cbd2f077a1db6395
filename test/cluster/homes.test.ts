// Several homes in a cluster of several processes. There, an object that another process calls cannot read its own name.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Halo } from "../../client/index.ts";
import { answeringReplicas, type ClusterStatus } from "../../tools/local/status.ts";
import { type RegionCluster, startRegionCluster } from "../../tools/local/supervisor.ts";
import { newToken } from "../../tools/local/token.ts";
import { until } from "../../tools/local/until.ts";
import { TIMEOUT_MS } from "../support/real-time.ts";
import { clientOf, retryingFetch } from "./support/cluster.ts";

const HOMES = ["weur", "enam", "oc"] as const;
const dataDir = await mkdtemp(path.join(tmpdir(), "halo-test-"));
let cluster: RegionCluster;
let halo: Halo;

async function start(): Promise<void> {
  const vars = { HALO_HOME: HOMES.join(",") };
  // The main home has one machine in enam. The replicas of the home enam must not all run there.
  cluster = await startRegionCluster({
    placement: "spread",
    shards: 1,
    dataDir,
    token: newToken(),
    vars,
  });
  halo = clientOf(cluster);
}

const setInAll = (key: string) => Promise.all(HOMES.map((home) => halo.at(home).set(key, home, { tags: [key] })));
const getFromAll = (key: string) => Promise.all(HOMES.map((home) => halo.at(home).get(key)));

function headersFor(home: string) {
  return { Authorization: `Bearer ${cluster.token}`, "Content-Type": "application/json", "Halo-Home": home };
}

async function answeringIn(home: string) {
  const response = await retryingFetch(`${cluster.url}/v1/status`, { headers: headersFor(home) });
  return answeringReplicas((await response.json()) as ClusterStatus);
}

beforeAll(start);

afterAll(async () => {
  await cluster?.stop();
  await rm(dataDir, { recursive: true, force: true });
});

test("the self-test's probe reaches the replicas of another home", async () => {
  await halo.at("oc").set("creates", "the home");
  const twoAnswer = () => answeringIn("oc").then((replicas) => replicas.length > 1 && replicas);
  const [from, to] = (await until("two replicas answer", twoAnswer, { timeoutMs: TIMEOUT_MS })).map(({ name }) => name);
  const body = JSON.stringify({ kind: "round_trip", from, to, samples: 1 });
  const response = await retryingFetch(`${cluster.url}/admin/v1/probe`, {
    method: "POST",
    headers: headersFor("oc"),
    body,
  });
  expect(response.status, await response.text()).toBe(200);
});

test("every home outlives a machine, and keeps its own data and its purges across a restart", async () => {
  await setInAll("before");
  await setInAll("purged");

  // The first replica of each shard leads at first.
  await cluster.kill("weur");
  expect(await getFromAll("before")).toEqual(HOMES);
  await setInAll("during");
  const answering = () => Promise.all(HOMES.map(async (home) => (await answeringIn(home)).length));
  await expect.poll(answering, { timeout: TIMEOUT_MS }).toEqual([2, 2, 2]);
  await halo.purge({ tags: ["purged"] });

  await cluster.stop();
  await start();
  expect(await getFromAll("before")).toEqual(HOMES);
  expect(await getFromAll("during")).toEqual(HOMES);
  expect(await getFromAll("purged")).toEqual([undefined, undefined, undefined]);
});

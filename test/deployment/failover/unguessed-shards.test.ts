// Invariant: while the Directory and all guessed shards are down, a new isolate still reaches a healthy shard that has an
// object with a fixed name. The search for that object costs an ordinary start nothing, and stores nothing.

import { expect, test } from "vitest";
import { slotOf } from "../../../routing/slots.ts";
import { connectionLost } from "../../simulation/call-errors.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";

const FAULTS = { fail: () => Promise.reject(connectionLost()), hang: () => new Promise(() => {}) };
const GUESSED = /:directory$|:s0:/;
const FURTHER = /:s[1-9]\d*:/;

async function storeInSecondShard({ halo, operator }: Cluster): Promise<string> {
  const owners = await operator.slots();
  const key = [..."abcdefghijklmnop"].find((each) => owners[slotOf(each)] === 1) as string;
  await halo.set(key, "healthy");
  return key;
}

function loseGuessedShard({ deployment }: Cluster, fault: keyof typeof FAULTS): void {
  deployment.endEdges();
  deployment.onCall = ({ to }) => GUESSED.test(to) && FAULTS[fault]();
}

// An edge waits 5 s for a Directory that hangs, and 3 s for shard 0's objects, so its first requests fail.
test.for([
  ["fail", 1],
  ["hang", 3],
] as const)("after HALO_SHARDS was lowered, a new isolate finds shard 1 while the others %s", ([fault, attemptsMax]) =>
  withCluster({ HALO_SHARDS: "2-3", HALO_STANDBY: "off" }, async (cluster) => {
    const key = await storeInSecondShard(cluster);
    cluster.deployment.deploy({ HALO_SHARDS: "1-3" });
    loseGuessedShard(cluster, fault);
    expect(await cluster.deployment.client({ retry: { attemptsMax } }).get(key)).toBe("healthy");
  }),
);

test("after a resize, a new isolate finds shard 1 by its standby", () =>
  withCluster({ HALO_SHARDS: "1-3" }, async (cluster) => {
    await cluster.operator.change({ kind: "resize", shards: 2 });
    const key = await storeInSecondShard(cluster);
    await cluster.time.pass(61_000);
    loseGuessedShard(cluster, "fail");
    expect(await cluster.deployment.client({ retry: { attemptsMax: 1 } }).get(key)).toBe("healthy");
  }));

test("the objects of shards that do not exist store nothing and call nothing, and the cluster can still grow", () =>
  withCluster({ HALO_SHARDS: "1-3" }, async (cluster) => {
    const { deployment, halo, operator, time } = cluster;
    await halo.set("k", 1);
    deployment.endEdges();
    const callers: string[] = [];
    deployment.onCall = ({ from, to }) => callers.push(from) && GUESSED.test(to) && FAULTS.fail();
    await expect(deployment.client({ retry: { attemptsMax: 1 } }).get("k")).rejects.toThrow();
    await time.pass(61_000);
    const asked = [...deployment.objects.values()].filter(({ name }) => FURTHER.test(name));
    expect(asked.map(({ stored }) => stored.tables)).toEqual(Array(8).fill([]));
    expect(
      await Promise.all(asked.map(({ name }) => time.until(operator.object(name).call("storedTopology", [name])))),
    ).toEqual(Array(8).fill(null));
    expect(callers.filter((name) => FURTHER.test(name))).toEqual([]);
    deployment.onCall = () => undefined;
    await operator.change({ kind: "resize", shards: 2 });
    expect(await halo.get(await storeInSecondShard(cluster))).toBe("healthy");
  }));

test.for([0, 2_500])("a start calls no further shard if the Directory takes %i ms", (ms) =>
  withCluster({ HALO_SHARDS: "1-3", HALO_HOME: "weur,enam" }, async ({ deployment, halo, time }) => {
    deployment.onCall = ({ to }) => to.endsWith(":directory") && time.pass(ms);
    for (const client of [halo, halo.at("enam")]) await client.set("k", 1);
    deployment.endEdges();
    expect(await halo.at("enam").get("k")).toBe(1);
    await time.pass(10_000);
    expect([...deployment.objects.keys()].filter((name) => FURTHER.test(name))).toEqual([]);
  }),
);

test("a search takes the answer that the Directory gives while the further shards are asked", () =>
  withCluster({ HALO_SHARDS: "1-3", HALO_HOME: "weur,enam" }, async ({ deployment, halo, time }) => {
    await halo.at("enam").set("k", 1);
    deployment.endEdges();
    deployment.onCall = ({ to, method }) =>
      to.endsWith(":directory") ? time.pass(6_500) : method === "storedTopology" && FAULTS.hang();
    const startedMs = time.nowMs;
    const client = deployment.client({ attemptMs: 20_000, deadlineMs: 20_000, retry: { attemptsMax: 1 } });
    expect(await client.at("enam").get("k")).toBe(1);
    expect(time.nowMs - startedMs).toBeLessThan(8_000);
  }));

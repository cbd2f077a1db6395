// Replicas that were candidates of `halo place`, in the whole Worker. test/cluster/placement.test.ts runs the command.

import { expect, test } from "vitest";
import { candidateGeneration } from "../../routing/topology/candidate.ts";
import { withCluster } from "../support/platform/fixture.ts";

const ONE_SHARD = { HALO_SHARDS: "1" };
const nameOf = (replica: number, generation: number) => `halo:halo:s0:r${replica}:g${generation}`;
const locate = (name: string) => JSON.stringify({ kind: "locate", objects: [name] });

test("a shard of former candidates serves old edges, is repaired and wiped, and is recovered from its standby", () =>
  withCluster(ONE_SHARD, async ({ deployment, halo, operator, time }) => {
    const oldEdge = deployment.client({}, "eeur");
    await oldEdge.increment("n");
    const candidate = candidateGeneration(0, 5);
    for (const replica of [2, 1, 0]) {
      await operator.send("POST", "/admin/v1/probe", locate(nameOf(replica, candidate)));
      await operator.change({ kind: "replace_replica", shard: 0, replica, region: "weur", candidate });
      await halo.increment("n");
    }
    expect(await oldEdge.increment("n")).toBe(5n);
    await operator.untilHibernated();
    deployment.deploy();
    expect(await halo.get("n")).toBe(5);

    await operator.change({ kind: "replace_replica", shard: 0, replica: 1, region: "weur" });
    const replaced = operator.object(nameOf(1, candidate));
    expect(replaced.stored.tables).not.toEqual([]);
    await operator.until("the replaced object is wiped", async () => {
      await deployment.cron();
      return replaced.stored.tables.length === 0;
    });
    await time.pass(120_000);
    await operator.loseHomeAndRecover("eeur");
    expect(await halo.increment("n")).toBe(6n);
  }));

test("only a candidate that could replace a replica is probed, and it stores nothing", () =>
  withCluster(ONE_SHARD, async ({ deployment, operator }) => {
    const generation = candidateGeneration(0, 0);
    const others = [
      nameOf(3, generation),
      nameOf(0, candidateGeneration(1, 0)),
      nameOf(0, 2),
      `halo:other:s0:r0:g${generation}`,
    ];
    for (const name of others)
      await expect(operator.send("POST", "/admin/v1/probe", locate(name))).rejects.toThrow("unknown-replica");
    const writers: string[] = [];
    deployment.onCommit = ({ object }) => void writers.push(object.name);
    await operator.send("POST", "/admin/v1/probe", locate(nameOf(0, generation)));
    await operator.untilHibernated();
    expect([...deployment.objects.keys()]).toEqual(["halo:halo:directory", nameOf(0, generation)]);
    expect(writers).toEqual([]);
  }));

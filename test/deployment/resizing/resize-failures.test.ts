// A resize whose target or source is down ends or rests by itself, loses nothing, and is completed later.

import { expect, test } from "vitest";
import type { MoveRequest } from "../../../durable/wire/move-protocol.ts";
import { isResizing, isUneven } from "../../../routing/topology/resize.ts";
import { IS_FULL_EFFORT } from "../../support/effort.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";
import { releaseWith } from "../../support/platform/isolate.ts";

const VARIABLES = { HALO_SHARDS: "1-8", HALO_REPLICAS: "1", HALO_STANDBY: "off" };
const KEYS = Array.from({ length: 40 }, (_, at) => `key ${at}`);

function withKeys(variables: Record<string, string>, run: (cluster: Cluster) => Promise<void>) {
  return withCluster({ ...VARIABLES, ...variables }, async (cluster) => {
    await cluster.halo.setMany(KEYS.map((key) => [key, key]));
    await run(cluster);
    expect(await cluster.halo.getMany(KEYS)).toEqual(KEYS);
  });
}

/** Fails all calls to the objects, from the first call with `step` on if one is given. Returns the end of the fault. */
function cutOff({ deployment }: Cluster, names: RegExp, step?: string): () => void {
  let isDown = step === undefined;
  deployment.onCall = ({ to, method, args }) => {
    if (!names.test(to)) return;
    const { mutation, followedBy } = (method === "move" ? args[0] : {}) as Partial<MoveRequest>;
    isDown ||= [mutation, followedBy].some((one) => one?.kind === "move" && one.step === step);
    if (isDown) throw new Error("Network connection lost.");
  };
  return () => {
    deployment.onCall = () => undefined;
  };
}

/** Returns the number of rows that were written meanwhile. */
async function runCron({ deployment, time }: Cluster, runs: number): Promise<number> {
  const rows = () => [...deployment.objects.values()].reduce((sum, { rowsWritten }) => sum + rowsWritten, 0);
  const before = rows();
  for (let run = 0; run < runs; run++) await deployment.cron().then(() => time.pass(600_000));
  return rows() - before;
}

test("a target that hangs holds up neither a healthy one nor, after a minute, purges and the next resize", () =>
  withKeys({}, async ({ deployment, halo, operator, time }) => {
    deployment.onCall = ({ to }) => (to.includes(":s1:") ? new Promise(() => undefined) : undefined);
    await operator.publish({ kind: "resize", shards: 3 });
    await time.pass(25_000);
    expect(new Set((await operator.published()).moves?.map(({ to }) => to))).toEqual(new Set([1]));
    await expect(halo.purge({ tags: ["none"] })).rejects.toThrow();
    await time.pass(40_000);
    await halo.purge({ tags: ["none"] });
    await operator.change({ kind: "resize", shards: 3 });
    expect((await operator.published()).shards.map(({ shard }) => shard)).toEqual([0, 2, 3]);
  }));

test("a resize ends without a restart or the cron, although each kind of call between two objects fails once", () =>
  withKeys({ HALO_REPLICAS: "3" }, async ({ deployment, halo, operator, time }) => {
    const failed = new Set<string>();
    deployment.onCall = ({ from, to, method }) => {
      const kind = `${method} ${from} ${to}`;
      if (from === "edge" || failed.has(kind)) return;
      failed.add(kind);
      throw new Error("Network connection lost.");
    };
    await operator.publish({ kind: "resize", shards: 2 });
    // The writes keep the source's leader in memory, with all that it remembers of the failures.
    for (let round = 0; round < 40 && isResizing(await operator.published()); round++)
      await halo.setMany(KEYS.slice(0, 8).map((key) => [key, key])).then(() => time.pass(2_000));
    const topology = await operator.published();
    expect([topology.shards.length, isResizing(topology), isUneven(topology)]).toEqual([2, false, false]);
    expect([...failed].map((kind) => kind.split(" ")[0])).toEqual(expect.arrayContaining(["hasPlan", "move"]));
  }));

test.runIf(IS_FULL_EFFORT)(
  "while no new shard can start, the autopilot tries about once an hour, and grows afterwards",
  () =>
    withKeys({}, async (cluster) => {
      const heal = cutOff(cluster, /:s[1-9]/);
      cluster.deployment.deploy({ HALO_SHARDS: "2-8" });
      await runCron(cluster, 5);
      const { nextShard = 0 } = await cluster.operator.published();
      expect(await runCron(cluster, 7)).toBeLessThan(200);
      expect((await cluster.operator.published()).nextShard).toBe(nextShard + 1);
      heal();
      await runCron(cluster, 7);
      const { shards, retired, moves } = await cluster.operator.published();
      expect([shards.length, retired, moves]).toEqual([2, undefined, undefined]);
    }),
);

test("a target that fails after a decision gets those slots when it returns, and then the cancelled ones", () =>
  withKeys({}, async (cluster) => {
    const heal = cutOff(cluster, /:s1:/, "own");
    await cluster.operator.publish({ kind: "resize", shards: 2 });
    await runCron(cluster, 1);
    expect((await cluster.operator.published()).moves?.length).toBeLessThanOrEqual(128);
    expect(await runCron(cluster, 3)).toBeLessThan(40);
    heal();
    expect(await cluster.halo.getMany(KEYS)).toEqual(KEYS);
    await runCron(cluster, 2);
    const topology = await cluster.operator.published();
    expect([topology.shards.length, isResizing(topology), isUneven(topology)]).toEqual([2, false, false]);
  }));

test.for(["1", "3"])(
  "a target of %s replicas that returns drops the cancelled rows without a client",
  (HALO_REPLICAS) =>
    withKeys({ HALO_SHARDS: "2-8", HALO_REPLICAS }, async (cluster) => {
      const { deployment, operator, time } = cluster;
      const name = [...deployment.objects.keys()].find((one) => one.includes(":s0:r0:")) ?? "";
      const { keys } = await operator.status(name);
      deployment.deploy({ HALO_SHARDS: "1-8" });
      const heal = cutOff(cluster, /:s0:/, "seal");
      await operator.publish({ kind: "resize", shards: 1 });
      await time.pass(120_000);
      expect(isResizing(await operator.published())).toBe(false);
      heal();
      expect((await operator.status(name)).keys).toBeGreaterThan(keys);
      deployment.deploy({ HALO_SHARDS: "2-8" });
      await runCron(cluster, 1);
      const after = await operator.status(name);
      expect([after.isImporting, after.keys]).toEqual([undefined, keys]);
    }),
);

test("a source that is down keeps its moves at no cost, while the other source finishes", () =>
  withKeys({ HALO_SHARDS: "2-8" }, async (cluster) => {
    const heal = cutOff(cluster, /:s1:/);
    await cluster.operator.publish({ kind: "resize", shards: 3 });
    await runCron(cluster, 2);
    expect(new Set((await cluster.operator.published()).moves?.map(({ from }) => from))).toEqual(new Set([1]));
    expect(await runCron(cluster, 3)).toBeLessThan(20);
    heal();
    await runCron(cluster, 1);
    expect(isResizing(await cluster.operator.published())).toBe(false);
  }));

test("a shrink that failed halfway is not reversed, because its silent target would block every resize as a source", () =>
  withKeys({ HALO_SHARDS: "2" }, async (cluster) => {
    const { deployment, operator, time } = cluster;
    await deployment.cron();
    deployment.deploy({ HALO_SHARDS: "1" });
    let heal = (): void => undefined;
    const owned = new Set<number>();
    deployment.onCall = ({ method, args }) => {
      const request = args[0] as MoveRequest;
      for (const { mutation } of method === "move" ? [request, ...(request.more ?? [])] : []) {
        if (mutation.kind === "move" && mutation.step === "own") owned.add(mutation.slot);
      }
      if (owned.size >= 256) heal = cutOff(cluster, /:s0:/, "import");
    };
    await operator.publish({ kind: "resize", shards: 1 });
    await time.pass(120_000);
    await runCron(cluster, 8);
    const topology = await operator.published();
    expect([isUneven(topology), isResizing(topology)]).toEqual([true, false]);
    heal();
    await runCron(cluster, 1);
    expect((await operator.published()).shards.length).toBe(1);
    // Race: the target has hibernated, and needs an election to apply its last slots. The first key is in none of them.
    expect(await cluster.halo.getMany(KEYS)).toEqual(KEYS);
  }));

test("race: a health check wakes a target that has hibernated before it stored that its last slot is committed", () =>
  withCluster({ HALO_SHARDS: "2", HALO_STANDBY: "off" }, async ({ deployment, halo, operator, time }) => {
    // A recount would store the commit index. A pause of background work prevents it too, but would hold up the move.
    const withoutRecounts = releaseWith(["passes.requestRecount(nowMs)", "void 0"]);
    deployment.releaseOf = () => withoutRecounts;
    await halo.set("k", 1);
    const names = (await operator.shards()).flatMap(({ replicas }) => replicas.map(({ name }) => name));
    const importing = async () => {
      await operator.untilHibernated();
      const statuses = await Promise.all(names.map((name) => operator.status(name)));
      return statuses.filter(({ isImporting }) => isImporting).length;
    };
    // The target is quiescent when `own` arrives, so it stores no commit index after that entry.
    const arrivalMs = time.nowMs + 8_000;
    deployment.onCall = ({ method, args }) => {
      const { mutation } = (method === "move" ? args[0] : {}) as Partial<MoveRequest>;
      const isOwn = mutation?.kind === "move" && mutation.step === "own";
      if (isOwn && time.nowMs < arrivalMs) throw new Error("Network connection lost.");
    };
    await operator.change({ kind: "move_slots", key: "k", to: (owner) => 1 - owner });
    expect(await importing()).toBe(3);
    await deployment.cron();
    await time.pass(10_000);
    expect(await importing()).toBe(0);
  }));

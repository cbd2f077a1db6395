// The health check and `doctor` report a replica that answers but is faulty, and a shard that cannot commit. They do so
// also after the replicas have hibernated and forgotten their refused writes.

import { describe, expect, test } from "vitest";
import { checkCluster } from "../../../cli/doctor/cluster.ts";
import type { ReplicaFault } from "../../../durable/wire/health-protocol.ts";
import { PLATFORM_ERRORS } from "../../../tools/platform/profiles.ts";
import { clusterViewSchema } from "../../../worker/admin/admin-schemas.ts";
import { verdictOf } from "../../../worker/admin/verdict.ts";
import { REPLACE_AFTER_MS } from "../../../worker/health-check/failed-replicas.ts";
import { sweep } from "../../support/effort.ts";
import { runCli } from "../../support/platform/cli.ts";
import { isRunner } from "../../support/platform/deployment.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";
import { releaseWith, THIS_RELEASE } from "../../support/platform/isolate.ts";
import type { ObjectHost } from "../../support/platform/object-host.ts";

const THREE = { HALO_SHARDS: "1", HALO_REPLICAS: "3", HALO_STANDBY: "off" };
const ONE = { ...THREE, HALO_REPLICAS: "1" };
/** A fault that two health checks in a row have found is due for a replica replacement. */
const CRON_MS = REPLACE_AFTER_MS;

function voters({ deployment }: Cluster): ObjectHost[] {
  const all = [...deployment.objects.values()].filter(({ className }) => className === "HaloReplica");
  return all.toSorted((one, other) => one.name.localeCompare(other.name));
}

function refuseWrites(objects: Iterable<ObjectHost>, message: string): void {
  for (const { disk } of objects) {
    disk.onStatement = (query) => {
      if (query.startsWith("INSERT")) throw new Error(message);
    };
  }
}

function failCalls({ deployment }: Cluster, fails: (from: string, to: string, method: string) => boolean): void {
  deployment.onCall = ({ from, to, method }) => {
    if (from !== "edge" && !isRunner(from) && fails(from, to, method)) throw new Error(PLATFORM_ERRORS.connectionLost);
  };
}

function damageLastEntry({ disk, stored }: ObjectHost): void {
  const table = stored.tables.findLast((name) => name.startsWith("log_"));
  const query = `UPDATE ${table} SET commit_idx = commit_idx + 64 WHERE last = (SELECT MAX(last) FROM ${table})`;
  disk.observe().sql.exec(query);
  disk.flushed(disk.endTurn());
}

/** Removes the events with this name from the log, and returns them. */
function takeEvents({ deployment: { log } }: Cluster, name: string): Record<string, unknown>[] {
  const lines = log.splice(0);
  const isNamed = (line: string) => line.includes(`"event":"${name}"`);
  log.push(...lines.filter((line) => !isNamed(line)));
  return lines.filter(isNamed).map((line) => JSON.parse(line));
}

/** Runs the next health check, after all objects have hibernated. Returns what it logs. */
async function nextHealthCheck(cluster: Cluster) {
  await cluster.time.pass(CRON_MS);
  await cluster.operator.untilHibernated();
  await cluster.deployment.cron();
  return {
    faulty: takeEvents(cluster, "replica_faulty").map(({ replica, fault }) => [replica, fault]),
    blocked: takeEvents(cluster, "shard_cannot_commit").map(({ reason }) => reason),
    summary: takeEvents(cluster, "health_check").at(-1),
  };
}

/** Runs `work` on a cluster that has a value and has passed a health check. */
function withChecked(variables: Record<string, string>, work: (cluster: Cluster) => Promise<void>): Promise<void> {
  return withCluster(variables, async (cluster) => {
    for (let count = 0; count < 30; count++) await cluster.halo.set("key", "value");
    expect(await nextHealthCheck(cluster)).toMatchObject({ faulty: [], blocked: [], summary: { underReplicated: 0 } });
    await cluster.operator.untilHibernated();
    await work(cluster);
  });
}

async function tryWrites({ deployment }: Cluster): Promise<void> {
  const halo = deployment.client({ retry: { attemptsMax: 1 } });
  for (let count = 0; count < 2; count++) await halo.set("other", count).catch(() => undefined);
}

/** The checks of `doctor` that fail, by name. */
async function doctorFailures({ operator }: Cluster) {
  const view = await operator.admin.post("/admin/v1/check", {}, clusterViewSchema);
  const times = { askedMs: view.recordedAt, answeredMs: view.recordedAt };
  const checks = checkCluster({
    view,
    ...times,
    healthCheck: { atMs: view.recordedAt },
    local: undefined,
    localVersion: view.version,
  });
  const failed = checks.filter(({ verdict }) => verdict === "fail");
  return Object.fromEntries(failed.map(({ name, text, advice }) => [name, `${text} → ${advice}`]));
}

test("a health check of an idle cluster makes three calls per replica, and no replica writes or campaigns", () =>
  withChecked(THREE, async (cluster) => {
    const calls: string[] = [];
    const writes: string[] = [];
    cluster.deployment.onCall = ({ to, method }) => to.endsWith("directory") || isRunner(to) || calls.push(method);
    for (const { disk } of voters(cluster)) {
      disk.onStatement = (query) => void (/^(INSERT|UPDATE|DELETE)/.test(query) && writes.push(query));
    }
    await nextHealthCheck(cluster);
    await cluster.operator.untilHibernated();
    expect(calls.toSorted()).toEqual(["ping", "reaches", "status"].flatMap((method) => [method, method, method]));
    expect(writes).toEqual([]);
  }));

test("`doctor` passes a healthy cluster, commits an entry in each shard, and leaves no key", () =>
  withChecked({ ...THREE, HALO_SHARDS: "2" }, async (cluster) => {
    const ends = async () => {
      const { shards } = await cluster.operator.admin.cluster();
      return shards.map(({ replicas }) => Math.max(...replicas.map(({ lastIndex }) => lastIndex ?? 0)));
    };
    const before = await ends();
    expect(await doctorFailures(cluster)).toEqual({});
    expect((await ends()).map((end, at) => end > (before[at] ?? end))).toEqual([true, true]);
    expect((await cluster.operator.admin.cluster()).shards.map(({ keys }) => keys).toSorted()).toEqual([0, 1]);
  }));

test("`status`, `doctor` and the console report a diverged replica until an operator replaces it", () =>
  withCluster(THREE, async (cluster) => {
    const { deployment, halo, operator } = cluster;
    const name = "halo:halo:s0:r2:g1";
    const buggy = releaseWith(["this.#add(entry.slot, checksum);", "this.#add(entry.slot, checksum + 1);"]);
    deployment.releaseOf = (object) => (object === name ? buggy : THIS_RELEASE);
    for (let count = 0; count < 40; count++) await halo.set("key", count);
    await cluster.time.pass(8_000);
    const status = async () => (await runCli(cluster, ["status"])).stdout;
    expect(await status()).toMatch(/health +degraded.*\n.*1 replica is faulty \(its data differs/);
    await deployment.cron();
    expect(takeEvents(cluster, "replicas_diverged")).toMatchObject([{ differing: [name] }]);
    expect(await doctorFailures(cluster)).toEqual({ replicas: expect.stringMatching(`${name}.*#replicas-differ`) });
    expect(verdictOf(await operator.admin.cluster()).problems[0]?.text).toContain("faulty");
    await operator.change({ kind: "replace_replica", shard: 0, replica: 2, region: "weur" });
    expect(await status()).toMatch(/health +healthy/);
  }));

const FAULTS = {
  full: (cluster, objects) => {
    refuseWrites(objects, PLATFORM_ERRORS.databaseFull);
    return tryWrites(cluster);
  },
  write_failed: (cluster, objects) => {
    refuseWrites(objects, "disk I/O error: SQLITE_IOERR");
    return tryWrites(cluster);
  },
  lost_entries: async (cluster, objects) => {
    await tryWrites(cluster);
    await cluster.operator.untilHibernated();
    for (const object of objects) {
      damageLastEntry(object);
      await cluster.operator.status(object.name);
    }
    expect(takeEvents(cluster, "replica_recovers")).toHaveLength(objects.length);
  },
  outbound: (cluster, objects) => failCalls(cluster, (from) => objects.some(({ name }) => name === from)),
  inbound: (cluster, objects) => failCalls(cluster, (_, to) => objects.some(({ name }) => name === to)),
} satisfies Partial<Record<ReplicaFault, (cluster: Cluster, objects: readonly ObjectHost[]) => unknown>>;

describe("one faulty replica of three", () => {
  const cases = Object.entries(FAULTS).map(([fault, inject]) => ({ fault, inject }));

  test.each(sweep(cases))("$fault: is reported, counts as missing, and is replaced", ({ fault, inject }) =>
    withChecked(THREE, async (cluster) => {
      const { halo, operator } = cluster;
      const faulty = voters(cluster).slice(0, 1);
      const name = faulty[0]?.name;
      await inject(cluster, faulty);
      const first = await nextHealthCheck(cluster);
      expect(first).toMatchObject({ faulty: [[name, fault]], blocked: [], summary: { underReplicated: 1 } });
      expect(first.summary).not.toHaveProperty("replaced");
      await operator.untilHibernated();
      const { shards, underReplicated } = await operator.admin.cluster();
      expect(underReplicated).toEqual([{ shard: 0, missing: [name] }]);
      expect(shards[0]?.replicas[0]).toMatchObject({ health: "faulty", fault });
      expect((await nextHealthCheck(cluster)).summary).toMatchObject({ replaced: [name] });
      await operator.untilSettled();
      expect(await halo.get("key")).toBe("value");
      expect(await doctorFailures(cluster)).toEqual({});
      if (fault === "write_failed")
        for (const event of ["replica_restart", "unexpected_error"]) takeEvents(cluster, event);
    }),
  );

  test("is not replaced in a full account, where its successor would need more space", () =>
    withChecked(THREE, async (cluster) => {
      refuseWrites(voters(cluster).slice(0, 1), PLATFORM_ERRORS.accountFull);
      await tryWrites(cluster);
      for (let round = 0; round < 3; round++) {
        const { faulty, summary } = await nextHealthCheck(cluster);
        expect(faulty).toHaveLength(1);
        expect(summary).not.toHaveProperty("replaced");
      }
    }));

  test("fails `doctor` at once, which names the fault, and passes it as soon as the fault has ended", () =>
    withChecked(THREE, async (cluster) => {
      refuseWrites(voters(cluster).slice(2), PLATFORM_ERRORS.databaseFull);
      expect(await doctorFailures(cluster)).toEqual({
        replicas: expect.stringMatching(/faulty: \S+:r2:g1 \(refuses writes.*replica replace/),
        replication: expect.stringMatching(/missing \S+:r2:g1/),
      });
      expect((await nextHealthCheck(cluster)).faulty).toHaveLength(1);
      for (const { disk } of voters(cluster)) disk.onStatement = () => {};
      expect(await doctorFailures(cluster)).toEqual({});
      expect((await nextHealthCheck(cluster)).faulty).toEqual([]);
    }));
});

describe("a shard that cannot commit", () => {
  test.each(
    sweep([
      { fault: "full", count: 2, size: THREE, reason: "1 of 3 voters can store entries", advice: "free storage" },
      { fault: "full", count: 3, size: THREE, reason: "0 of 3 voters can store entries", advice: "free storage" },
      { fault: "full", count: 1, size: ONE, reason: "0 of 1 voters can store entries", advice: "free storage" },
      { fault: "outbound", count: 3, size: THREE, reason: "no voter with a complete log reaches a majority" },
      {
        fault: "lost_entries",
        count: 3,
        size: THREE,
        reason: "no voter with a complete log reaches a majority",
        advice: "if this persists, run `npx halo-cache repair 0`",
      },
    ] as const),
  )("$count of $size.HALO_REPLICAS $fault: is reported, and nothing is replaced", (row) =>
    withChecked(row.size, async (cluster) => {
      const { fault, count, reason } = row;
      await FAULTS[fault](cluster, voters(cluster).slice(0, count));
      for (let run = 0; run < 3; run++) {
        const { faulty, blocked, summary } = await nextHealthCheck(cluster);
        expect([faulty.map(([, found]) => found), blocked]).toEqual([new Array(count).fill(fault), [reason]]);
        expect(summary).not.toHaveProperty("replaced");
      }
      expect((await cluster.operator.admin.cluster()).shards).toMatchObject([{ cannotCommit: reason }]);
      const { commits } = await doctorFailures(cluster);
      expect(commits).toContain(
        `shard 0 cannot commit: ${reason} → ${"advice" in row ? row.advice : "failed calls can be temporary"}`,
      );
    }),
  );

  test("fails `doctor` even if no replica shows a fault", () =>
    withChecked(THREE, async (cluster) => {
      failCalls(cluster, (_from, _to, method) => method === "receive");
      expect((await doctorFailures(cluster)).commits).toMatch(/^shard 0 cannot commit: a test write has failed/);
    }));

  test("at the daily quota, is logged although the Directory cannot record it, and nothing is replaced", () =>
    withChecked(THREE, async (cluster) => {
      refuseWrites(cluster.deployment.objects.values(), PLATFORM_ERRORS.rowsWritten);
      for (let run = 0; run < 2; run++) {
        const { faulty, blocked, summary } = await nextHealthCheck(cluster);
        expect(faulty).toEqual(voters(cluster).map(({ name }) => [name, "quota"]));
        expect([blocked, summary?.unrecorded]).toEqual([["0 of 3 voters can store entries"], true]);
      }
      expect((await doctorFailures(cluster)).commits).toContain("00:00 UTC");
      for (const { disk } of cluster.deployment.objects.values()) disk.onStatement = () => {};
      const { summary } = await nextHealthCheck(cluster);
      expect(summary).toEqual({
        event: "health_check",
        unreachable: 0,
        faulty: 0,
        underReplicated: 0,
        cannotCommit: 0,
      });
    }));
});

describe.each(sweep(["rowsWritten", "databaseFull", "accountFull"] as const))(
  "a health check does not throw at the limit %s",
  (limit) => {
    test("in a cluster that was never used", () =>
      withCluster(THREE, async (cluster) => {
        cluster.deployment.onCall = () => refuseWrites(cluster.deployment.objects.values(), PLATFORM_ERRORS[limit]);
        expect((await nextHealthCheck(cluster)).summary).toMatchObject({ cannotCommit: 1, unrecorded: true });
      }));

    test("if the Directory cannot publish a replacement", () =>
      withChecked(THREE, async (cluster) => {
        voters(cluster)[2]?.stop();
        await nextHealthCheck(cluster);
        const objects = [...cluster.deployment.objects.values()];
        refuseWrites(
          objects.filter(({ className }) => className === "HaloDirectory"),
          PLATFORM_ERRORS[limit],
        );
        expect((await nextHealthCheck(cluster)).summary).toMatchObject({ unreachable: 1, unrecorded: true });
        expect(takeEvents(cluster, "replacement_refused")).toHaveLength(1);
        expect((await cluster.operator.admin.cluster()).epoch).toBe(0);
      }));
  },
);

test("race: a shard that is removed during a health check is not reported as faulty", () =>
  withCluster({ HALO_SHARDS: "1-2", HALO_STANDBY: "off" }, async ({ deployment, operator, time }) => {
    await operator.change({ kind: "resize", shards: 2 });
    await operator.publish({ kind: "resize", shards: 1 });
    deployment.onCall = ({ method }) => method === "health" && time.pass(8_000);
    await deployment.cron();
    expect((await operator.published()).shards).toHaveLength(1);
    expect(deployment.log.filter((line) => /replica_faulty|shard_cannot_commit/.test(line))).toEqual([]);
  }));

test("race: while its only replica is being replaced, a shard can still commit", () =>
  withCluster({ HALO_SHARDS: "1", HALO_REPLICAS: "1" }, async ({ deployment, halo, operator, time }) => {
    await halo.set("a", 1);
    deployment.onCall = ({ method }) => method === "receive" && time.pass(10_000);
    await operator.publish({ kind: "replace_replica", shard: 0, replica: 0, region: "weur" });
    await deployment.cron();
    expect(deployment.log.filter((line) => line.includes("shard_cannot_commit"))).toEqual([]);
  }));

test("race: a shard whose only replica is replaced after the health check has read the topology is not reported", () =>
  withCluster(ONE, async (cluster) => {
    const { deployment, halo, operator, time } = cluster;
    await halo.set("a", 1);
    const replaced = Promise.withResolvers<void>();
    let hasReadTopology = false;
    deployment.onCall = ({ from, method }) => {
      if (!isRunner(from) || method !== "health") return undefined;
      hasReadTopology = true;
      return replaced.promise;
    };
    const checked = deployment.cron();
    await operator.until("the health check has read the topology", () => hasReadTopology);
    await operator.change({ kind: "replace_replica", shard: 0, replica: 0, region: "weur" });
    replaced.resolve();
    await time.until(checked);
    expect(takeEvents(cluster, "shard_cannot_commit")).toEqual([]);
    expect(takeEvents(cluster, "health_check")).toMatchObject([{ cannotCommit: 0 }]);
    expect(await halo.get("a")).toBe(1);
  }));

// The broken states of the runbooks. Each scenario also takes the runbook's steps, and checks that they cure it.

import { expect } from "vitest";
import { EXIT } from "../../../../cli/exit.ts";
import { op, text } from "../../../../client/index.ts";
import { PLATFORM_ERRORS } from "../../../../tools/platform/profiles.ts";
import { damageEverywhere } from "../../../support/platform/damage.ts";
import { DataCentres } from "../../../support/platform/data-centres.ts";
import { isRunner } from "../../../support/platform/deployment.ts";
import type { Cluster } from "../../../support/platform/fixture.ts";
import { releaseWith, THIS_RELEASE } from "../../../support/platform/isolate.ts";
import { withFormats } from "../../../support/platform/next-release.ts";
import type { ObjectHost } from "../../../support/platform/object-host.ts";
import type { Scenario } from "./recorder.ts";
import { CRON_MS, eventsOf, start } from "./routine.ts";

const ONE_SHARD = { HALO_SHARDS: "1" };
const ONE_REPLICA = { ...ONE_SHARD, HALO_REPLICAS: "1", HALO_STANDBY: "off" };

/** The voters of shard 0, by their numbers. */
async function votersOf({ operator }: Cluster) {
  const [shard] = await operator.shards();
  return shard?.replicas.map(({ name }) => operator.object(name)) as [ObjectHost, ObjectHost, ObjectHost];
}

function refuseWrites({ disk }: ObjectHost, message: string): void {
  disk.onStatement = (query) => {
    if (/^\s*(INSERT|UPDATE|REPLACE)/.test(query)) throw new Error(message);
  };
}

function cutCalls({ deployment }: Cluster, isCut: (from: string, to: string) => boolean): void {
  deployment.onCall = ({ from, to }) => {
    if (from !== "edge" && !isRunner(from) && isCut(from, to)) throw new Error(PLATFORM_ERRORS.connectionLost);
  };
}

async function runCron({ deployment, time }: Cluster, times: number): Promise<void> {
  for (let run = 0; run < times; run++) {
    await time.pass(CRON_MS);
    await deployment.cron();
  }
}

/** Removes the events that a scenario provokes, which the fixture would report as bugs. */
function forget({ deployment: { log } }: Cluster, events: RegExp): void {
  log.push(...log.splice(0).filter((line) => !events.test(line)));
}

export const REPLICA_FAILURES: Readonly<Record<string, Scenario>> = {
  "replica-down": {
    async run(cluster, recorder) {
      await start(cluster);
      (await votersOf(cluster))[1].stop();
      await recorder.command("status", "status --verbose");
      await recorder.findings("doctor", EXIT.failed);
      await recorder.command("replace", "replica replace 0 1 --wait --yes");
      await recorder.findings("fixed", EXIT.ok);
    },
  },
  "self-repair": {
    variables: ONE_SHARD,
    async run(cluster, recorder) {
      await start(cluster);
      (await votersOf(cluster))[1].stop();
      await runCron(cluster, 3);
      await cluster.operator.untilSettled();
      await runCron(cluster, 1);
      await recorder.decisions();
    },
  },
  "no-majority": {
    async run(cluster, recorder) {
      await start(cluster);
      const [first, second] = await votersOf(cluster);
      for (const replica of [first, second]) replica.stop();
      await recorder.command("status", "status", EXIT.unavailable);
      await recorder.findings("doctor", EXIT.failed);
      first.isDown = false;
      await recorder.run("status");
      expect(await cluster.halo.count()).toBe(40);
    },
  },
  "no-leader": {
    variables: ONE_SHARD,
    async run(cluster, recorder) {
      await start(cluster);
      cutCalls(cluster, () => true);
      await cluster.time.pass(2_000);
      await recorder.run("set greeting hello", EXIT.unknownOutcome);
      await recorder.command("status", "status --verbose");
      await recorder.findings("doctor", EXIT.failed);
      cutCalls(cluster, () => false);
      await recorder.run("set greeting hello");
      await recorder.run("doctor");
    },
  },
  faulty: {
    variables: ONE_SHARD,
    async run(cluster, recorder) {
      await start(cluster);
      refuseWrites((await votersOf(cluster))[2], PLATFORM_ERRORS.databaseFull);
      await cluster.halo.set("product:0", {});
      await runCron(cluster, 1);
      await cluster.halo.set("product:1", {});
      await recorder.command("status", "status");
      await recorder.findings("doctor", EXIT.failed);
      await recorder.run("replica replace 0 2 --wait --yes");
      await recorder.run("doctor");
    },
  },
  lag: {
    variables: { ...ONE_SHARD, HALO_STANDBY: "off" },
    async run(cluster, recorder) {
      await start(cluster);
      const { name } = (await votersOf(cluster))[2];
      cutCalls(cluster, (_, to) => to === name);
      for (let at = 0; at < 100; at++) await cluster.halo.increment("visits");
      await recorder.command("status", "status --verbose");
      await recorder.findings("doctor", EXIT.failed);
    },
  },
  standby: {
    variables: ONE_SHARD,
    async run(cluster, recorder) {
      await start(cluster);
      await cluster.time.pass(CRON_MS / 5);
      for (const object of cluster.deployment.objects.values()) if (object.region !== "weur") object.stop();
      await cluster.halo.set("product:0", {});
      await runCron(cluster, 1);
      await recorder.command("status", "status");
      await recorder.findings("doctor", EXIT.ok);
    },
  },
  damage: {
    variables: ONE_REPLICA,
    async run(cluster, recorder) {
      const { deployment, halo, operator } = cluster;
      const page = (id: number) => op.set(`page:${id}`, `<page ${id}>`.padEnd(300), text);
      await halo.batch(Array.from({ length: 400 }, (_, id) => page(id)));
      // A replica that starts with many unwritten changes takes a checkpoint.
      await operator.untilHibernated();
      const [replica] = await votersOf(cluster);
      await runCron(cluster, 1);
      deployment.deploy();
      damageEverywhere(replica, "<page 200>");
      await recorder.command("get", "get page:200", EXIT.unavailable);
      await recorder.command("status", "status");
      await recorder.findings("doctor", EXIT.failed);
      await recorder.command("refused", "repair 0 --yes", EXIT.conflict);
      await recorder.command("repair", "repair 0 --accept-loss --yes");
      await recorder.findings("fixed", EXIT.ok);
      forget(cluster, /"replica_(damaged|recovers)"/);
    },
  },
};

export const LIMITS: Readonly<Record<string, Scenario>> = {
  quota: {
    variables: { ...ONE_REPLICA, HALO_PLAN: "free" },
    async run(cluster, recorder) {
      await start(cluster);
      refuseWrites((await votersOf(cluster))[0], PLATFORM_ERRORS.rowsWritten);
      await recorder.command("set", "set greeting hello", EXIT.failed);
      await recorder.command("status", "status");
      await recorder.findings("doctor", EXIT.failed);
    },
  },
  full: {
    variables: { ...ONE_SHARD, HALO_NAMESPACES: '{"orders": {"quotaBytesPerShard": 1048576}}' },
    async run(cluster, recorder) {
      const orders = cluster.halo.namespace("orders");
      let id = 0;
      for (const size of [100_000, 4_000, 100, 1]) {
        await expect(async () => {
          for (;;) await orders.set(`order:${id++}`, "x".repeat(size), text);
        }).rejects.toMatchObject({ slug: "storage-full" });
      }
      await recorder.command("set", "set order:1000 paid --namespace orders", EXIT.failed);
      await recorder.command("status", "status");
      await recorder.run("del order:0 --namespace orders");
      await recorder.run("set order:1000 paid --namespace orders");
    },
  },
  overload: {
    variables: { HALO_REPLICA_REQUESTS_PER_SECOND: "300" },
    async run(cluster, recorder) {
      await start(cluster);
      const halo = cluster.deployment.client({ retry: { attemptsMax: 1 } });
      const errors = new Set<string>();
      const calls: Promise<unknown>[] = [];
      for (const endMs = cluster.time.nowMs + 3_000; cluster.time.nowMs < endMs; await cluster.time.pass(2))
        calls.push(halo.increment("visits").catch(({ name, message }: Error) => errors.add(`${name}: ${message}`)));
      // Race: an open call would let simulated time pass while the command loads its modules.
      await Promise.all(calls);
      await recorder.command("hot-keys", "hot-keys");
      recorder.text("error", [...errors].join("\n"));
    },
  },
};

export const CONFIGURATION_FAILURES: Readonly<Record<string, Scenario>> = {
  paused: {
    async run(cluster, recorder) {
      await start(cluster);
      await recorder.command("pause", "pause --for 2h");
      await recorder.run("resize 3");
      await recorder.command("status", "status");
      await recorder.findings("doctor", EXIT.ok);
      await recorder.command("resume", "resume");
      await cluster.operator.untilSettled();
    },
  },
  setup: {
    variables: ONE_SHARD,
    async run(cluster, recorder) {
      await start(cluster);
      recorder.editProject({ HALO_SHARD: "4" }, { migrations: [], triggers: {} }, "export default {};\n");
      await recorder.findings("project", EXIT.failed, { command: "doctor --offline" });
      recorder.editProject({});
      await recorder.findings("token", EXIT.unauthorized, { token: "a-token-of-another-deployment" });
      await cluster.time.pass(6 * CRON_MS);
      await recorder.findings("cron", EXIT.ok);
      cluster.deployment.deploy({ HALO_REPLICAS: "2" });
      await recorder.command("status", "status", EXIT.failed);
      await recorder.findings("setting", EXIT.failed);
      recorder.text("log", eventsOf(cluster, "invalid_configuration")[0] ?? "");
      forget(cluster, /"invalid_configuration"/);
    },
  },
  renamed: {
    variables: ONE_SHARD,
    async run(cluster, recorder) {
      await start(cluster);
      recorder.editProject({ HALO_CLUSTER: "shop" });
      await recorder.findings("before", EXIT.failed);
      cluster.deployment.deploy({ HALO_CLUSTER: "shop" });
      expect(await cluster.halo.get("product:1")).toBeUndefined();
      await runCron(cluster, 1);
      await recorder.findings("after", EXIT.ok);
      cluster.deployment.deploy({ HALO_CLUSTER: "halo" });
      expect(await cluster.halo.get("product:1")).toBeDefined();
    },
  },
  placement: {
    variables: ONE_SHARD,
    async run(cluster, recorder) {
      new DataCentres(cluster.deployment, 1, { AMS: 1 });
      await start(cluster);
      recorder.editProject({ HALO_HOME: "weur:enam" });
      await recorder.findings("doctor", EXIT.ok);
    },
  },
  format: {
    variables: ONE_SHARD,
    async run(cluster, recorder) {
      const later = releaseWith(withFormats(7, 7));
      cluster.deployment.releaseOf = () => later;
      await start(cluster);
      cluster.deployment.releaseOf = () => THIS_RELEASE;
      cluster.deployment.deploy();
      await recorder.findings("doctor", EXIT.failed);
    },
  },
};

// Connects the health check (health-check.ts) to the platform: stubs, deadlines and the Directory.

import { log } from "../../common/telemetry/log.ts";
import { inTime, pause } from "../../common/time/in-time.ts";
import { createTimers } from "../../common/time/timers.ts";
import { ANSWER_DEADLINE_MS, limitOf } from "../../durable/wire/health-protocol.ts";
import { createDirectoryClient } from "../../durable/wire/stubs/directory-client.ts";
import type { HaloEnv } from "../../durable/wire/stubs/namespaces.ts";
import { stubOf } from "../../durable/wire/stubs/namespaces.ts";
import {
  changeTopology,
  placementSearchPortsOn,
  statusOn,
  wakeSources,
} from "../../durable/wire/stubs/topology-admin.ts";
import { homeOfCluster } from "../../routing/regions/homes.ts";
import type { Topology } from "../../routing/topology/topology.ts";
import type { HealthCheckPorts } from "./health-check.ts";

/** `begun`: a read of the topology that the caller has just made. It replaces the first one. */
export function healthCheckPorts(env: HaloEnv, cluster: string, begun?: Promise<Topology>): HealthCheckPorts {
  const unused = begun === undefined ? [] : [begun];
  const directory = createDirectoryClient(env, cluster);
  const home = homeOfCluster(cluster);
  const timers = createTimers();
  const call = <T>(answer: Promise<T>) => inTime(answer, ANSWER_DEADLINE_MS, timers);
  return {
    ...placementSearchPortsOn(env, timers),
    sleep: (ms) => pause(ms, timers),
    noteDecision: (decision) => call(directory.noteDecision(decision)),
    topology: () => unused.pop() ?? directory.read(),
    health: () => directory.health(),
    record: (record) => {
      for (const found of record.diverged ?? []) log.error("replicas_diverged", { ...found, home });
      return directory.noteHealthCheck(record);
    },
    status: (replica, options) => statusOn(env, timers, { wantsStates: true, wantsColo: true, ...options })(replica),
    reaches: (probe, member) => call(stubOf(env, probe).reaches(probe.name, member)),
    wipe: async (replica, epoch) => (await call(stubOf(env, replica).retire(replica.name, epoch))) === "wiped",
    settleWiped: async (wiped) => {
      await directory.settleWiped(wiped);
    },
    wakeUp: (topology, others) => wakeSources(env, topology, others),
    replace: async (replacement, epoch, conditions) => {
      const change = { kind: "replace_replica", ...replacement } as const;
      const reply = await changeTopology(env, cluster, change, epoch, conditions).catch((error: unknown) => {
        if (limitOf(error) === undefined) throw error;
        return { status: "full" } as const;
      });
      if (reply.status === "ok") return reply.topology.epoch;
      if (reply.status === "epoch_conflict") return "conflict";
      log.error("replacement_refused", { ...replacement, home, status: reply.status });
      return undefined;
    },
  };
}

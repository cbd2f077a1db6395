// Connects the sweep (health-check.ts) to the platform: stubs, deadlines and the Directory.

import { inTime } from "../../common/time/in-time.ts";
import { createTimers } from "../../common/time/timers.ts";
import { createDirectoryClient } from "../../durable/wire/stubs/directory-client.ts";
import type { HaloEnv } from "../../durable/wire/stubs/namespaces.ts";
import {
  ANSWER_DEADLINE_MS,
  changeTopology,
  rouseSources,
  statusOn,
  stubOf,
} from "../../durable/wire/stubs/topology-admin.ts";
import type { SweepPorts } from "./health-check.ts";

export function sweepPorts(env: HaloEnv, cluster: string): SweepPorts {
  const directory = createDirectoryClient(env, cluster);
  const timers = createTimers();
  const call = <T>(answer: Promise<T>) => inTime(answer, ANSWER_DEADLINE_MS, timers);
  return {
    now: () => timers.now(),
    topology: () => directory.read(),
    lastRecord: async () => (await directory.health()).sweep,
    record: (record) => {
      for (const found of record.diverged ?? [])
        console.error(JSON.stringify({ event: "replicas_diverged", ...found }));
      return directory.noteSweep(record);
    },
    status: statusOn(env, timers, { wantsStates: true, takesTraffic: true }),
    reaches: async (witness, member) => (await call(stubOf(env, witness).reaches(witness.name, member))) === true,
    wipe: async (replica, epoch) => (await call(stubOf(env, replica).retire(replica.name, epoch))) === "wiped",
    settleWiped: async (wiped) => {
      await directory.settleWiped(wiped);
    },
    rouse: (topology, others) => rouseSources(env, topology, others),
    replace: async (replacement, epoch, conditions) => {
      const change = { kind: "replace_replica", ...replacement } as const;
      const reply = await changeTopology(env, cluster, change, epoch, conditions);
      if (reply.status === "ok") return reply.topology.epoch;
      console.error(JSON.stringify({ event: "replacement_refused", ...replacement, status: reply.status }));
      return undefined;
    },
  };
}

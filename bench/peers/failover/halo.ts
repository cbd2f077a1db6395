// One shard of Halo with its default timeouts. Each replica and the edge have their own workerd, as in `npm run chaos`.

import { mkdirSync } from "node:fs";
import path from "node:path";
import { target as targetOf } from "../../../test/chaos/failover/load.ts";
import { commitIndexes, strike, untilCaughtUp, untilLeadingMachine } from "../../../test/chaos/failover/rounds.ts";
import { readStatus } from "../../../tools/local/status.ts";
import { startRegionCluster } from "../../../tools/local/supervisor.ts";
import { newToken } from "../../../tools/local/token.ts";
import type { Stage } from "../../harness/stage.ts";
import { REPLICAS } from "../../harness/system.ts";
import { DATA } from "../../mixes/catalogue.ts";
import { HALO } from "../../mixes/dialect.ts";
import { Mix } from "../../mixes/mix.ts";
import type { Group, Leader } from "./group.ts";

export async function startHaloGroup(stage: Stage): Promise<Group> {
  const name = "halo-failover";
  const dataDir = path.join(stage.directory, name);
  const logFile = `${dataDir}.log`;
  mkdirSync(dataDir);
  const cluster = await startRegionCluster({ shards: 1, replicas: REPLICAS, token: newToken(), dataDir, logFile });
  const target = targetOf(cluster);
  const leader = async (): Promise<Leader> => {
    const { machine } = await untilLeadingMachine(cluster);
    return {
      target,
      survivors: [target],
      strike: (fault) => strike(cluster, machine, fault),
      async recover(fault) {
        if (fault === "kill") await cluster.restart(machine);
        else cluster.thaw(machine);
        await untilCaughtUp(cluster, machine, commitIndexes(await readStatus(cluster)));
      },
    };
  };
  const pids = cluster.pids().map(({ workerd }) => workerd);
  const stop = () => cluster.stop();
  const group = stage.adopt({ name, url: cluster.url, pids, logFile, dialect: HALO, leader, stop });
  await new Mix(DATA).load({ name, target });
  return group;
}

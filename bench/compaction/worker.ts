// Halo's Worker with two more routes, which let the benchmark run periodic compaction without its waits. They have no
// authentication, so this Worker is only for loopback.

import { standbyOf } from "../../routing/topology/standby.ts";
import { TopologyView } from "../../routing/topology/topology-view.ts";
import { objectSettings, type Variables } from "../../settings/read.ts";
import type { CompactionSchedule } from "../../worker/health-check/compaction.ts";
import { healthCheck } from "../../worker/health-check/health-check.ts";
import { healthCheckPorts } from "../../worker/health-check/ports.ts";
import halo from "../../worker/index.ts";

export { HaloDirectory, HaloEntrypoint, HaloReplica } from "../../worker/index.ts";

const NEVER = Number.POSITIVE_INFINITY;
/** By path, the schedule with which a health check finds only that step due. */
const SCHEDULES: Readonly<Record<string, CompactionSchedule>> = {
  "/bench/collect": { periodMs: 0, retryMs: 0, keepLogMs: NEVER },
  "/bench/rewrite": { periodMs: NEVER, retryMs: 0, keepLogMs: 0 },
};

export default {
  async fetch(request: Request, env: Variables, context: ExecutionContext): Promise<Response> {
    if (!request.url.includes("/bench/")) return await halo.fetch(request, env, context);
    const { HALO_CLUSTER: cluster, HALO_STANDBY: standby } = objectSettings(env);
    const ports = healthCheckPorts(env, cluster);
    const schedule = SCHEDULES[new URL(request.url).pathname];
    if (schedule !== undefined) await healthCheck(ports, { schedule, standby });
    const { shards, epoch } = new TopologyView(await ports.topology());
    const copies = shards.flatMap(({ shard, replicas }) => [
      ...replicas,
      ...[standbyOf(standby, { cluster, epoch, shard }, replicas) ?? []].flat(),
    ]);
    return Response.json(await Promise.all(copies.map((copy) => ports.compact(copy, { kind: "report" }))));
  },
};

// GET /admin/v1/regions: the home region, and the regions that have read replicas.

import type { ReplicaStatus } from "../../../durable/wire/protocol.ts";
import { homeOf } from "../../../routing/regions/home.ts";
import { REGIONS } from "../../../routing/regions/region.ts";
import { OBSERVING } from "../../../settings/principal.ts";
import { jsonReply } from "../../router/replies.ts";
import { route } from "../../router/route.ts";
import { replicaReport } from "../../v1/status.ts";
import { type RegionsView, regionsSchema } from "../admin-schemas.ts";
import { addressesIn, readTopology } from "./cluster-view.ts";
import { type FoundReadReplica, findReadReplicas } from "./read-replicas.ts";

export const regionRoutes = [
  route({
    method: "GET",
    path: "/admin/v1/regions",
    id: "readRegions",
    summary: "Returns the home region and the regions that have read replicas.",
    scope: OBSERVING,
    responses: { 200: { description: "The body describes the cluster's regions.", body: regionsSchema } },
    async handler(c) {
      const { deps } = c.var;
      const voters = addressesIn(await readTopology(deps));
      const [reports, found] = await Promise.all([
        Promise.all(voters.map((address) => replicaReport(deps, address))),
        findReadReplicas(deps),
      ]);
      const statuses = reports.flatMap((report) => ("error" in report ? [] : [report]));
      const unanswered = reports.flatMap((report) => ("error" in report ? [report.name] : []));
      const view: RegionsView = {
        recordedAt: deps.now(),
        home: homeOf(voters),
        readReplicas: readReplicaRows(found, statuses),
        unanswered,
      };
      return jsonReply(view, {});
    },
  }),
];

function readReplicaRows(
  found: readonly FoundReadReplica[],
  voters: readonly ReplicaStatus[],
): RegionsView["readReplicas"] {
  const committed = (shard: number) =>
    Math.max(0, ...voters.filter((status) => status.shard === shard).map(({ commitIndex }) => commitIndex));
  return REGIONS.flatMap((region) => {
    const here = found.filter(({ address }) => address.region === region);
    if (here.length === 0) return [];
    const awake = here.flatMap(({ report }) => report.status ?? []);
    const lags = awake.map(({ shard, appliedIndex }) => Math.max(0, committed(shard) - appliedIndex));
    return [
      {
        region,
        shards: here.length,
        readAt: Math.max(...here.map(({ report }) => report.readMs)),
        lag: awake.length === 0 ? null : Math.max(...lags),
      },
    ];
  }).toSorted((one, other) => other.readAt - one.readAt);
}

// GET /admin/v1/regions: where requests come from, which regions have read replicas, and whether another home would be
// better.

import type { ReplicaStatus } from "../../../durable/wire/protocol.ts";
import { homeOf } from "../../../routing/regions/home.ts";
import { REGIONS } from "../../../routing/regions/region.ts";
import {
  addedTraffic,
  type CallCount,
  type CallsByKind,
  ORIGINS,
  type Traffic,
} from "../../../routing/regions/traffic.ts";
import { jsonReply, problemReply } from "../../router/replies.ts";
import type { KvDeps } from "../../v1/kv/kv-context.ts";
import { readQuery } from "../../v1/schemas/request-body.ts";
import { noQuerySchema } from "../../v1/schemas/schema-parts.ts";
import type { RegionsView } from "../admin-schemas.ts";
import { compareHomes, movingUsd, readReplicasUsd } from "../cost/home-comparison.ts";
import { type ClusterViewDeps, readTopology } from "./cluster-view.ts";
import { type FoundReadReplica, findReadReplicas, type ReadReplicaDeps } from "./read-replicas.ts";
import { healthReport, replicaReport } from "./status.ts";

export const REGIONS_PATH = "/admin/v1/regions";

export interface RegionsDeps extends ClusterViewDeps, ReadReplicaDeps {
  readonly settings: Pick<KvDeps["settings"], "HALO_READ_REPLICAS">;
}

export async function handleRegions(deps: RegionsDeps, request: Request): Promise<Response> {
  const query = readQuery(request.url, noQuerySchema);
  if (!query.ok) return problemReply(query.problem);
  const { shards } = await readTopology(deps);
  const voters = shards.flatMap(({ shard, replicas }) => replicas.map((placed) => ({ ...placed, shard })));
  const [health, reports, found] = await Promise.all([
    healthReport(deps),
    Promise.all(voters.map((address) => replicaReport(deps, address))),
    findReadReplicas(deps),
  ]);
  const statuses = reports.flatMap((report) => ("error" in report ? [] : [report]));
  const unanswered = reports.flatMap((report) => ("error" in report ? [report.name] : []));
  const traffic = addedTraffic(
    [health?.healthCheck?.traffic, ...statuses.map((status) => status.traffic)].flatMap((part) => part ?? []),
  );
  const nowMs = deps.now();
  const home = homeOf(voters);
  const homes = traffic && compareHomes(traffic, { home, allowed: deps.settings.HALO_READ_REPLICAS, nowMs });
  const view: RegionsView = {
    atMs: nowMs,
    sinceMs: traffic === undefined ? null : Math.round(traffic.sinceMs),
    home,
    origins: originsOf(traffic),
    homes: homes === undefined ? null : { ...homes, movingUsd: movingUsd(statuses) },
    readReplicas: readReplicaRows(found, statuses),
    unanswered,
  };
  return jsonReply(view, {});
}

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
        readMs: Math.max(...here.map(({ report }) => report.readMs)),
        lag: awake.length === 0 ? null : Math.max(...lags),
        usdPerDay: readReplicasUsd(awake),
      },
    ];
  }).toSorted((one, other) => other.readMs - one.readMs);
}

function originsOf(traffic: Traffic | undefined): RegionsView["origins"] {
  const total = (kinds: CallsByKind) => Object.values(kinds).reduce((sum, { calls }) => sum + calls, 0);
  return ORIGINS.flatMap((region) => {
    const kinds = traffic?.calls[region];
    return kinds === undefined ? [] : [{ region, kinds }];
  })
    .toSorted((one, other) => total(other.kinds) - total(one.kinds))
    .map(({ region, kinds: { strong_read, weak_read, write } }) => ({
      region,
      strongReads: timedOf(strong_read),
      weakReads: timedOf(weak_read),
      writes: timedOf(write),
    }));
}

function timedOf({ calls, timed, ms }: CallCount = { calls: 0, timed: 0, ms: 0 }) {
  return { calls: Math.round(calls), ms: timed === 0 ? null : ms / timed };
}

// Pure. Checks that each shard has a copy outside its home, and that the copy is recent enough.

import type { ClusterConfig } from "../../../routing/topology/cluster-config.ts";
import { incarnationNumberOf } from "../../../routing/topology/incarnation.ts";
import type { ClusterView } from "../../../worker/admin/admin-schemas.ts";
import { formatDuration } from "../terminal/units.ts";
import { lateStandbys, standbyRegions } from "../view.ts";
import { type Check, fail, pass, warn } from "./check.ts";

/** Whether the next deployment from here would leave the cluster in its era. Returns a check only if it would not. */
export function checkIncarnation({ epoch }: Pick<ClusterView, "epoch">, local: ClusterConfig | undefined): Check[] {
  const deployed = incarnationNumberOf(epoch);
  if (local === undefined || (local.incarnation ?? 1) === deployed) return [];
  const text = `the cluster is in era ${deployed}, HALO_INCARNATION here is ${local.incarnation ?? 1}`;
  return [
    fail(
      "incarnation",
      text,
      "the next deploy from here would return to a lost home: take the value that was deployed",
    ),
  ];
}

export function checkStandby({ shards }: Pick<ClusterView, "shards">): Check {
  const name = "standby";
  const regions = standbyRegions(shards);
  if (regions.length === 0)
    return pass(name, "there is none: HALO_STANDBY is off, or the replicas live in several regions");
  const late = lateStandbys(shards);
  if (late.length === 0) return pass(name, `each shard has a recent copy in ${regions.join(", ")}`);
  const text = late.map(
    ({ shard, region, behindMs }) => `shard ${shard} is ${formatDuration(behindMs)} behind in ${region}`,
  );
  return warn(
    name,
    text.join("; "),
    "it catches up by itself; if it does not, choose another region with HALO_STANDBY",
  );
}

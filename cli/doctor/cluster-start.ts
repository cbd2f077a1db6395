// Pure. Shows that the cluster has started empty, which a deployed edit of HALO_CLUSTER or HALO_JURISDICTION causes.

import type { ClusterView } from "../../worker/admin/admin-schemas.ts";
import { formatDuration } from "../terminal/units.ts";
import { type Check, pass, warn } from "./check.ts";

/** How long after its start a cluster counts as new. After that, the change is taken to be intended. */
const NEW_CLUSTER_MS = 7 * 24 * 60 * 60_000;

export function checkStart({
  recordedAt,
  cluster,
  started,
}: Pick<ClusterView, "recordedAt" | "cluster" | "started">): Check[] {
  if (started === undefined || recordedAt - started.recordedAt > NEW_CLUSTER_MS) return [];
  const name = "new cluster";
  const text = `"${cluster}" started empty ${formatDuration(Math.max(0, recordedAt - started.recordedAt))} ago`;
  if (started.formerCluster === undefined)
    return [pass(name, `${text}; if keys are missing, undo the last edit of HALO_JURISDICTION or HALO_CLUSTER`)];
  const advice = `if you need its data, set HALO_CLUSTER to "${started.formerCluster}" and deploy`;
  return [warn(name, `${text}, and HALO_CLUSTER was "${started.formerCluster}" before`, advice)];
}

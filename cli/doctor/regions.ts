// Pure. Lists the regions that have read replicas.

import type { RegionsView } from "../../worker/admin/admin-schemas.ts";
import { formatDuration, plural } from "../terminal/units.ts";
import { type Check, pass } from "./check.ts";

export function checkReadReplicas({ recordedAt, readReplicas }: RegionsView): Check {
  const name = "read replicas";
  if (readReplicas.length === 0) return pass(name, "none: they are created in distant regions with frequent reads");
  const found = readReplicas.map(({ region, shards, readAt, lag }) => {
    const age = `read ${formatDuration(Math.max(0, recordedAt - readAt))} ago`;
    const state = lag === null ? "quiescent" : `${plural(lag, "entry", "entries")} behind`;
    return `${region} has ${plural(shards, "shard")} (${age}, ${state})`;
  });
  return pass(name, found.join("; "));
}

// Pure. Lists the regions that have read replicas.

import type { RegionsView } from "../../worker/admin/admin-schemas.ts";
import { formatDuration, plural } from "../terminal/units.ts";
import { type Check, pass } from "./check.ts";

function usd(dollars: number): string {
  return dollars < 0.01 ? "less than $0.01" : `$${dollars.toFixed(2)}`;
}

export function checkReadReplicas({ recordedAt, readReplicas }: RegionsView): Check {
  const name = "read replicas";
  if (readReplicas.length === 0) return pass(name, "none: they are created in distant regions with frequent reads");
  const found = readReplicas.map(({ region, shards, readAt, lag, usdPerDay }) => {
    const age = `read ${formatDuration(Math.max(0, recordedAt - readAt))} ago`;
    const state = lag === null ? "quiescent" : `${plural(lag, "entry", "entries")} behind`;
    const cost = usdPerDay === null ? "" : `, ${usd(usdPerDay)} per day`;
    return `${region} has ${plural(shards, "shard")} (${age}, ${state}${cost})`;
  });
  return pass(name, found.join("; "));
}

// Pure. What several commands derive from a view of the cluster.

import { dataCentreOfMajority } from "../routing/topology/data-centres.ts";
import type { ClusterView, ReplicaView } from "../worker/admin/admin-schemas.ts";

export { LAG_WARN, lateStandbys, shardsDown, standbyRegions } from "../worker/admin/verdict.ts";

export function slotsOf(pairs: ClusterView["moves"]["pending"]): number {
  return pairs.reduce((sum, { slots }) => sum + slots, 0);
}

/** Returns why the first pending move has to wait. Undefined: no shard has reported a reason. */
export function waitingText({ waiting = [] }: ClusterView["moves"]): string | undefined {
  const [first] = waiting;
  if (first === undefined) return undefined;
  const others = waiting.length === 1 ? "" : `, and ${waiting.length - 1} more`;
  return `slot ${first.slot} from shard ${first.from} to ${first.to}: ${first.reason}${others}`;
}

export function placeOf({ region, colo }: ReplicaView): string {
  return colo === null ? region : `${region}/${colo}`;
}

/** Names shards in a sentence: "shard 0" or "shards 0, 2". */
export function shardNames(shards: readonly { readonly shard: number }[]): string {
  return `${shards.length === 1 ? "shard" : "shards"} ${shards.map(({ shard }) => shard).join(", ")}`;
}

export const UNKNOWN_DATA_CENTRES = "the replicas do not know their data centres, as outside Cloudflare";
export const PLACEMENT_ADVICE =
  "the health check moves them apart, and `npx halo-cache status --verbose` shows its decisions";

/** Says which shards have a majority of their voters in one data centre. Undefined: none is known to. */
export function sharedMajorityText(shards: ClusterView["shards"]): string | undefined {
  const found = shards.flatMap(({ shard, replicas }) => {
    const dataCentre = dataCentreOfMajority(replicas.map(({ colo }) => colo));
    return dataCentre === undefined ? [] : [{ shard, dataCentre }];
  });
  const places = [...new Set(found.map(({ dataCentre }) => dataCentre))].map(
    (name) => `${shardNames(found.filter(({ dataCentre }) => dataCentre === name))} in ${name}`,
  );
  return found.length === 0 ? undefined : `a majority of the voters runs in one data centre: ${places.join("; ")}`;
}

// Pure. Finds voters of one shard that run in the same isolate, and decides which of them gets a new object. If the
// isolate dies, they die together, and the shard may lose its majority. The platform chooses where an object runs, so
// the new one may share an isolate again.

import type { ReplicaStatus } from "../../durable/wire/protocol.ts";
import { nearestUnusedRegion } from "../../routing/regions/home.ts";
import { REGIONS, type Region } from "../../routing/regions/region.ts";
import type { ShardView } from "../../routing/topology/topology-view.ts";

/**
 * The maximum number of replicas of a shard that health checks ever replace because they share an isolate. The last one
 * is placed in a neighbouring region. More attempts would only cost calls.
 */
export const SEPARATIONS_MAX = 3;

type Located = Pick<ReplicaStatus, "isolate">;

/**
 * Names of the replicas that share an isolate with another one. `answers`: statuses of one shard's replicas, by name.
 */
export function sharingIsolate(answers: ReadonlyMap<string, Located>): readonly string[] {
  const isolates = [...answers.values()].map(({ isolate }) => isolate);
  const isShared = (isolate: string | undefined) =>
    isolate !== undefined && isolates.filter((other) => other === isolate).length > 1;
  return [...answers].filter(([, { isolate }]) => isShared(isolate)).map(([name]) => name);
}

/**
 * The replica that gets a new object, and its region. Undefined if no replicas share an isolate, or after
 * SEPARATIONS_MAX attempts. `attempts`: how many replicas of this shard were replaced for this reason before. Never
 * chooses the leader, so that writes go on.
 */
export function nextSeparation(
  { shard, replicas }: Pick<ShardView, "shard" | "replicas">,
  answers: ReadonlyMap<string, Located & Pick<ReplicaStatus, "role">>,
  attempts: number,
  allowed: readonly Region[] = REGIONS,
): Replacement | undefined {
  const sharing = sharingIsolate(answers);
  const chosen = replicas.findLast(({ name }) => sharing.includes(name) && answers.get(name)?.role !== "leader");
  if (chosen === undefined || attempts >= SEPARATIONS_MAX) return undefined;
  const isLast = attempts === SEPARATIONS_MAX - 1;
  return {
    shard,
    replica: chosen.replica,
    region: isLast ? nearestUnusedRegion(chosen.region, replicas, allowed) : chosen.region,
  };
}

/** A replica that gets a new object. */
export interface Replacement {
  readonly shard: number;
  readonly replica: number;
  /** Region of the new object. */
  readonly region: Region;
}

// Pure. The order in which to ask the replicas of a shard for one request. A replica whose circuit breaker is open
// comes last instead of being left out: if all others have failed, it is worth asking.

import { preferredLeader } from "../topology/topology.ts";
import type { ReplicaView, ShardView } from "../topology/topology-view.ts";
import type { LoadBalancer, Moment } from "./load-balancer.ts";

export interface PreferenceRequest extends Moment {
  readonly shard: ShardView;
  /** `leader`: only the leader can answer (writes, strong reads). `any`: every replica may. */
  readonly target: "leader" | "any";
  /** Number of the replica that led when last heard of. Absent: the preferred leader is assumed to lead. */
  readonly leaderHint?: number | undefined;
  readonly balancer: LoadBalancer;
  /** Whether the circuit breaker of this replica allows a request now. */
  readonly isAllowed: (name: string) => boolean;
}

export function preferenceList(request: PreferenceRequest): readonly ReplicaView[] {
  const { shard, target, balancer, isAllowed } = request;
  const allowed = shard.replicas.filter(({ name }) => isAllowed(name));
  const blocked = shard.replicas.filter(({ name }) => !isAllowed(name));
  // The policy gets only the allowed replicas. Otherwise all turns of a blocked replica would go to the one after it.
  const ordered = [...balancer.order(allowed, request), ...blocked];
  if (target === "any") return ordered;
  const leader = request.leaderHint ?? preferredLeader(shard);
  const isFirst = ({ name, replica }: ReplicaView) => replica === leader && isAllowed(name);
  return [...ordered.filter(isFirst), ...ordered.filter((replica) => !isFirst(replica))];
}

// Decides in which order a call asks the replicas of a shard. The order follows the balance policy of the request, of
// its namespace or of the deployment.

import { type BalancePolicy, Balancers } from "../../../routing/balancing/balance-policy.ts";
import type { LoadBalancer } from "../../../routing/balancing/load-balancer.ts";
import type { Region } from "../../../routing/regions/region.ts";
import { NO_NAMESPACES, ruleOf } from "../../../settings/namespace-settings.ts";
import type { Settings } from "../../../settings/read.ts";
import { SHORT_QUEUE_MS } from "../limit/queue-lengths.ts";
import type { GroupMember } from "./group-member.ts";
import type { ShardGroup } from "./shard-group.ts";

export interface BalancePolicies {
  readonly balancers: Balancers;
  readonly ofNamespace: Pick<ReadonlyMap<string, BalancePolicy>, "get">;
}

export interface ReplicaOrderDeps {
  /** Orders the replicas for requests that have no policy, neither of their own nor of their namespace. */
  readonly balancer: LoadBalancer;
  /** Balance policies of single requests and namespaces; absent: `balancer` decides for all. */
  readonly policies?: BalancePolicies | undefined;
  /** Returns a random number in [0, 1). */
  random(): number;
}

/** Returns the balancers that the settings ask for. `from` returns the region from which the calls leave. */
export function balancingOf(settings: Settings, from: () => Region): Pick<ReplicaOrderDeps, "balancer" | "policies"> {
  const { HALO_BALANCE, HALO_REGION_WEIGHTS, HALO_NAMESPACES = NO_NAMESPACES } = settings;
  const balancers = new Balancers({ from, weights: HALO_REGION_WEIGHTS });
  const ofNamespace = { get: (namespace: string) => ruleOf(HALO_NAMESPACES, namespace)?.balance };
  return { balancer: balancers.of(HALO_BALANCE), policies: { balancers, ofNamespace } };
}

export class ReplicaOrder {
  readonly #deps: ReplicaOrderDeps;

  constructor(deps: ReplicaOrderDeps) {
    this.#deps = deps;
  }

  /**
   * Returns the policy for a request. `own`: the policy that the request names, which overrides that of its namespace.
   * Undefined: neither has one.
   */
  policyFor(own: BalancePolicy | undefined, namespace: string): BalancePolicy | undefined {
    return own ?? this.#deps.policies?.ofNamespace.get(namespace);
  }

  /** Returns the given replicas in the order of the policy. */
  balanced(members: readonly GroupMember[], nowMs: number, policy: BalancePolicy | undefined): readonly GroupMember[] {
    const candidates = members.map((member) => ({ ...member.address, ...member.breaker.load(nowMs), member }));
    return this.#balancerOf(policy)
      .order(candidates, this.#deps.random())
      .map(({ member }) => member);
  }

  /**
   * Returns all replicas for a read below `strong`: the read replica of this region, then the voters in the order of
   * the policy, then those whose circuit breaker is open. Writes and strong reads need the leader. So unless the policy
   * puts the leader first, it comes after the other healthy voters. Healthy replicas with a queue follow those
   * without one, in the order of their queues. Otherwise the nearest one would saturate while the others have capacity.
   */
  anyReplica(
    { members, leader, near, edge }: ShardGroup,
    nowMs: number,
    policy?: BalancePolicy,
  ): readonly GroupMember[] {
    // The policy sees only healthy replicas. Otherwise all turns of an unhealthy one would go to the one after it.
    const healthy = members.filter(({ breaker }) => breaker.isAllowed(nowMs));
    const ordered = this.balanced(healthy, nowMs, policy);
    const unhealthy = members.filter((member) => !healthy.includes(member));
    const isLeaderMoved = leader !== undefined && ordered[0] !== leader;
    const voters = isLeaderMoved
      ? [...ordered.filter((member) => member !== leader), leader, ...unhealthy.filter((member) => member !== leader)]
      : [...ordered, ...unhealthy];
    const all = near?.isUsable(nowMs) === true ? [near.member, ...voters] : voters;
    if (all.every((member) => member.queueMs(nowMs) <= SHORT_QUEUE_MS)) return all;
    // A replica that hangs sends no reply, so it never has a measured queue. Only pings probe it now.
    const queueOf = (member: GroupMember) => {
      if (member.breaker.state(nowMs) !== "closed") return Number.MAX_VALUE;
      return Math.max(SHORT_QUEUE_MS, member.queueMs(nowMs) - (edge.callsOften ? member.queueAgeMs(nowMs) : 0));
    };
    return all.sort((one, other) => queueOf(one) - queueOf(other));
  }

  /** Forgets everything about replicas that are not in `names`. */
  retain(names: ReadonlySet<string>): void {
    const { balancer, policies } = this.#deps;
    balancer.retain?.(names);
    policies?.balancers.retain(names);
  }

  #balancerOf(policy: BalancePolicy | undefined): LoadBalancer {
    const { balancer, policies } = this.#deps;
    return (policy === undefined ? undefined : policies?.balancers.of(policy)) ?? balancer;
  }
}

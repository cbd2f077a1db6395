// Decides in which order a call asks the replicas of a shard. The order follows the balance policy of the request, of
// its namespace or of the deployment.

import { isSystemKey, namespaceOf } from "../../../common/keys/keyspace.ts";
import type { BalancePolicy, Balancers } from "../../../routing/balancing/balance-policy.ts";
import type { LoadBalancer } from "../../../routing/balancing/load-balancer.ts";
import { preferenceList } from "../../../routing/balancing/preference-list.ts";
import type { GroupMember } from "./group-member.ts";
import type { ShardGroup } from "./shard-group.ts";

export interface BalancePolicies {
  readonly balancers: Balancers;
  readonly ofNamespace: ReadonlyMap<string, BalancePolicy>;
  /** Namespaces whose strong reads the read replica of each region answers. Absent: none. */
  readonly readEverywhere?: readonly string[] | undefined;
}

export interface ReplicaOrderDeps {
  /** Orders the replicas for requests that have no policy, neither of their own nor of their namespace. */
  readonly balancer: LoadBalancer;
  /** Balance policies of single requests and namespaces; absent: `balancer` decides for all. */
  readonly policies?: BalancePolicies | undefined;
  /** Returns a random number in [0, 1). */
  random(): number;
}

export class ReplicaOrder {
  readonly #deps: ReplicaOrderDeps;
  readonly #hasNamespacePolicies: boolean;

  constructor(deps: ReplicaOrderDeps) {
    this.#deps = deps;
    this.#hasNamespacePolicies = deps.policies !== undefined && deps.policies.ofNamespace.size > 0;
  }

  /**
   * Returns the policy for a request. `own`: the policy that the request names, which overrides that of its namespace.
   * Undefined: neither has one.
   */
  policyFor(own: BalancePolicy | undefined, namespace: string): BalancePolicy | undefined {
    return own ?? this.#deps.policies?.ofNamespace.get(namespace);
  }

  /** Like `policyFor`, for the namespace of a stored key. */
  policyForKey(own: BalancePolicy | undefined, key: string): BalancePolicy | undefined {
    return own === undefined && this.#hasNamespacePolicies ? this.policyFor(own, namespaceOf(key)) : own;
  }

  /** Whether the read replica of this region may answer a strong read of all these keys. */
  isReadEverywhere(keys: readonly { readonly key: string }[]): boolean {
    const namespaces = this.#deps.policies?.readEverywhere ?? [];
    if (namespaces.length === 0) return false;
    return keys.every(({ key }) => !isSystemKey(key) && namespaces.includes(namespaceOf(key)));
  }

  /**
   * Returns the read replica of this region, then the leader and the others. Undefined: only the leader can answer a
   * strong read.
   */
  nearOrLeader(group: ShardGroup, nowMs: number): readonly GroupMember[] | undefined {
    const { leader, members, near } = group;
    if (near?.isUsable(nowMs) !== true || leader === undefined) return undefined;
    return [near.member, leader, ...members.filter((member) => member !== leader)];
  }

  /** Returns the given replicas in the order of the policy. */
  inTurn(members: readonly GroupMember[], nowMs: number, policy: BalancePolicy | undefined): readonly GroupMember[] {
    const moment = { nowMs, random: this.#deps.random() };
    const named = members.map((member) => ({ name: member.address.name, region: member.address.region, member }));
    return this.#balancerOf(policy)
      .order(named, moment)
      .map(({ member }) => member);
  }

  /**
   * Returns all replicas in the order of the policy, after the read replica of this region. The leader is an exception,
   * because writes and strong reads need it. Unless the policy puts it first, it comes after all other replicas whose
   * breaker lets a call through.
   */
  anyReplica(group: ShardGroup, nowMs: number, policy?: BalancePolicy): readonly GroupMember[] {
    const listed = this.#listedReplicas(group, nowMs, policy);
    return group.near?.isUsable(nowMs) === true ? [group.near.member, ...listed] : listed;
  }

  #listedReplicas(group: ShardGroup, nowMs: number, policy?: BalancePolicy): readonly GroupMember[] {
    const isAllowed = (name: string) => group.memberNamed(name)?.breaker.isAllowed(nowMs) ?? false;
    const views = preferenceList({
      shard: group.view,
      target: "any",
      balancer: this.#balancerOf(policy),
      isAllowed,
      nowMs,
      random: this.#deps.random(),
    });
    const ordered = views.flatMap(({ replica }) => group.member(replica) ?? []);
    const { leader } = group;
    if (leader === undefined || ordered[0] === leader) return ordered;
    const others = ordered.filter((member) => member !== leader);
    const blockedAt = others.findIndex(({ address }) => !isAllowed(address.name));
    return others.toSpliced(blockedAt === -1 ? others.length : blockedAt, 0, leader);
  }

  /** Forgets everything about replicas that are not in `names`. */
  retain(names: ReadonlySet<string>): void {
    const { balancer, policies } = this.#deps;
    balancer.retain(names);
    policies?.balancers.retain(names);
  }

  #balancerOf(policy: BalancePolicy | undefined): LoadBalancer {
    const { balancer, policies } = this.#deps;
    return (policy === undefined ? undefined : policies?.balancers.of(policy)) ?? balancer;
  }
}

// Pure. The load-balancing policies by name, and one instance of each per isolate. The policies share the measurements
// of the replicas. Each policy remembers by itself whose turn is next.

import type { Region } from "../regions/region.ts";
import {
  type LoadBalancer,
  Nearest,
  PowerOfTwoChoices,
  type RegionWeights,
  RoundRobin,
  SmoothWeightedRoundRobin,
} from "./load-balancer.ts";
import type { ReplicaLoads } from "./replica-loads.ts";

export const BALANCE_POLICIES = ["nearest", "round-robin", "weighted-round-robin", "p2c"] as const;
export type BalancePolicy = (typeof BALANCE_POLICIES)[number];

/**
 * The policy if neither a request nor a setting names one. `nearest`, because between regions a round trip takes longer
 * than the wait in a replica's queue.
 */
export const DEFAULT_BALANCE_POLICY: BalancePolicy = "nearest";

/** Returns the policy of this name. Undefined if there is none. */
export function balancePolicyOf(name: string): BalancePolicy | undefined {
  return BALANCE_POLICIES.find((policy) => policy === name);
}

export const EXPECTED_BALANCE_POLICY = `expected one of ${BALANCE_POLICIES.join(", ")}`;

/** The isolate's region and the data that the policies use. */
export interface BalancerOptions {
  readonly from: Region;
  readonly loads: ReplicaLoads;
  readonly weights: RegionWeights;
}

export class Balancers {
  readonly #balancers: Readonly<Record<BalancePolicy, LoadBalancer>>;

  constructor({ from, loads, weights }: BalancerOptions) {
    this.#balancers = {
      nearest: new Nearest(from, loads),
      "round-robin": new RoundRobin(),
      "weighted-round-robin": new SmoothWeightedRoundRobin(weights),
      p2c: new PowerOfTwoChoices(loads),
    };
  }

  of(policy: BalancePolicy): LoadBalancer {
    return this.#balancers[policy];
  }

  retain(names: ReadonlySet<string>): void {
    for (const policy of BALANCE_POLICIES) this.#balancers[policy].retain(names);
  }
}

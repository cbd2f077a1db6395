// Pure. The Halo-Balance header: the policy that chooses among the replicas that may answer. Settings use the same
// names for the policies of namespaces and of the deployment.

import { type Parsed, parsed, refused } from "../../common/http/problem.ts";
import {
  type BalancePolicy,
  balancePolicyOf,
  EXPECTED_BALANCE_POLICY,
} from "../../routing/balancing/balance-policy.ts";

/** Parses the header. `header` is null if the request has none. */
export function parseBalance(header: string | null): Parsed<BalancePolicy | undefined> {
  if (header === null) return parsed(undefined);
  const policy = balancePolicyOf(header);
  if (policy !== undefined) return parsed(policy);
  return refused("malformed-balance", `"${header.slice(0, 40)}" is not a balance policy; ${EXPECTED_BALANCE_POLICY}`);
}

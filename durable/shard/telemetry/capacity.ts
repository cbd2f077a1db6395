// Pure. Sums up a replica's storage usage for its status. The usage may list thousands of namespaces, which is too much
// for a status that the console reads every second.

import { isAnonymousNamespace } from "../../../common/keys/anonymous-namespace.ts";
import type { Capacity, StorageUsage } from "../../wire/status.ts";

/** Leaves out the quotas of anonymous namespaces. Any visitor can fill those, and could otherwise raise an alert. */
export function capacityOf({ usedBytes, keptBytes, budgetBytes, cure, namespaces }: StorageUsage): Capacity {
  let fullestQuota: Capacity["fullestQuota"];
  for (const { namespace, keptQuotaShare: keptShare = 0 } of namespaces) {
    const isFuller = keptShare > (fullestQuota?.keptShare ?? 0);
    if (isFuller && !isAnonymousNamespace(namespace)) fullestQuota = { namespace, keptShare };
  }
  return { usedBytes, keptBytes, budgetBytes, cure, fullestQuota };
}

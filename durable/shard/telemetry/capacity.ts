// Pure. Sums up a replica's storage usage for its status. The usage may list thousands of namespaces, which is too much
// for a status that the console reads every second.

import { isAnonymousNamespace } from "../../../common/keys/anonymous-namespace.ts";
import type { Capacity, StorageUsage } from "../../wire/status.ts";

/** `volumeShare`: as in `ShardReplicaPorts`. Undefined if the host has no volume. */
export function capacityOf(usage: StorageUsage, volumeShare: number | undefined): Capacity {
  const { usedBytes, keptBytes, budgetBytes, cure } = usage;
  // Keys are spread evenly, so the volume has the same mix of data as this shard.
  const keptVolumeShare = volumeShare && volumeShare * keptPartOf(usage);
  return { usedBytes, keptBytes, budgetBytes, cure, fullestQuota: fullestQuotaOf(usage), keptVolumeShare };
}

function keptPartOf({ keptBytes, namespaces }: StorageUsage): number {
  const rowBytes = namespaces.reduce((sum, { bytes }) => sum + bytes, 0);
  return rowBytes === 0 ? 0 : Math.min(1, keptBytes / rowBytes);
}

/** Leaves out anonymous namespaces. Any visitor can fill their quotas, and could otherwise raise an alert. */
function fullestQuotaOf({ namespaces }: StorageUsage): Capacity["fullestQuota"] {
  let fullestQuota: Capacity["fullestQuota"];
  for (const { namespace, keptQuotaShare: keptShare, isOfRecords } of namespaces) {
    const isFuller = keptShare > (fullestQuota?.keptShare ?? 0);
    if (isFuller && !isAnonymousNamespace(namespace)) fullestQuota = { namespace, keptShare, isOfRecords };
  }
  return fullestQuota;
}

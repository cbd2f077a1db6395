// The options of a replica that come from the deployment's settings.

import { databaseBytesMaxOf, PROXY_SHARE, storageBudgetOf } from "../../common/keys/budget.ts";
import { PROXY_NAMESPACE } from "../../common/keys/keyspace.ts";
import { shardsOnPlan } from "../../settings/cluster.ts";
import { type Namespaces, ruleOf } from "../../settings/namespace-settings.ts";
import type { ObjectSettings } from "../../settings/read.ts";
import { rulesInForce } from "../../settings/rules-in-force.ts";
import { timingFor } from "../raft/config.ts";
import type { ShardReplicaOptions } from "../shard/host/replica-options.ts";

export function replicaSettings(
  settings: ObjectSettings,
): Pick<ShardReplicaOptions, "settings" | "timing" | "storage"> {
  const budget = storageBudgetOf(settings.HALO_PLAN, settings.HALO_STORAGE_BYTES_MAX);
  return {
    settings,
    timing: timingFor({
      leaseMs: settings.HALO_LEASE_MS,
      quiesceAfterMs: settings.HALO_QUIESCE_MS,
    }),
    storage: {
      storageBytesMax: budget,
      databaseBytesMax: databaseBytesMaxOf(settings.HALO_PLAN),
      shardsOnPlan: settings.HALO_PLAN === "free" ? shardsOnPlan(settings) : undefined,
      namespaces: namespacesOf(settings, budget),
    },
  };
}

/** Anonymous visitors fill the proxy's namespace, so it has a quota by default and never displaces other entries. */
function namespacesOf(settings: ObjectSettings, budget: number): Namespaces {
  const namespaces = rulesInForce(settings);
  if (settings.HALO_ORIGIN === undefined) return namespaces;
  const given = ruleOf(namespaces, PROXY_NAMESPACE);
  const spareBytesMax = given?.quotaBytesPerShard === undefined ? budget * PROXY_SHARE : budget;
  return new Map(namespaces).set(PROXY_NAMESPACE, { ...given, spareBytesMax });
}

// GET /metrics: the counters of this isolate and of every replica, in the text format of Prometheus or, if the request
// prefers it, of OpenMetrics. The edge's metrics cover only the isolate that answers, and have its name as a label. The
// replicas' metrics cover every listed home, or the one that the request selects. With several homes, each series
// has the label `home`.
//
// The replicas are asked in parallel, within a deadline. Asking loads a hibernating object and keeps it in memory for
// ten more seconds (docs/reference/cost.md, "Idle costs"). With `replicas=none`, no replica is
// asked.

import * as z from "zod/mini";
import type { Home } from "../../../routing/regions/homes.ts";
import { OBSERVING } from "../../../settings/principal.ts";
import { prefersOpenMetrics } from "../../http/accept.ts";
import { HOME_HEADER } from "../../http/home.ts";
import type { EdgeServices } from "../../router/context.ts";
import { uncachedReply } from "../../router/replies.ts";
import { route } from "../../router/route.ts";
import { accountStorageOf } from "../../telemetry/account-storage.ts";
import { type Family, FamilySet } from "../../telemetry/families.ts";
import { CONTENT_TYPES, metricsText } from "../../telemetry/metrics-text.ts";
import { addReplicas } from "../../telemetry/replica-metrics.ts";
import { shardReports } from "../../v1/status.ts";
import { readAllHomes } from "./read-all-homes.ts";

const metricsQuerySchema = z.strictObject({ replicas: z.optional(z.enum(["all", "none"])) });

export const metricsRoutes = [
  route({
    method: "GET",
    path: "/metrics",
    id: "metrics",
    summary:
      "Returns the metrics of this isolate and of every replica for Prometheus, in all homes or the selected one.",
    scope: OBSERVING,
    query: metricsQuerySchema,
    responses: {
      200: {
        description: "The metrics are in Prometheus text format 0.0.4, or in OpenMetrics 1.0 if Accept prefers it.",
        body: "metrics",
        headers: ["Vary"],
      },
    },
    async handler(c) {
      const { homes, now } = c.env;
      const coversAll = c.req.header(HOME_HEADER) === undefined;
      const selected = <Value>(value: Value) => new Map([[c.var.home ?? homes.first, value]]);
      let replicas: ReadonlyMap<Home, readonly Family[]> = new Map();
      if (c.req.valid("query").replicas !== "none") {
        replicas = coversAll ? await readAllHomes(homes, replicaFamilies) : selected(await replicaFamilies(c.env));
      }
      const hasSeveral = homes.list.length > 1;
      const labelOf = (home: Home): Record<string, string> => (hasSeveral ? { home } : {});
      const groups = [
        ...[...(coversAll ? homes.opened : selected(c.env))].map(([home, { telemetry }]) => ({
          families: telemetry.families(now()),
          constants: { ...labelOf(home), isolate: telemetry.isolate },
        })),
        ...[...replicas].map(([home, families]) => ({ families, constants: labelOf(home) })),
      ];
      const format = prefersOpenMetrics(c.req.raw.headers.get("Accept")) ? "openmetrics" : "prometheus";
      return uncachedReply(metricsText(format, groups), CONTENT_TYPES[format], { Vary: "Accept" });
    },
  }),
];

async function replicaFamilies(services: EdgeServices): Promise<readonly Family[]> {
  const set = new FamilySet();
  const shards = await shardReports(services);
  addReplicas(set, shards);
  const account = accountStorageOf(
    services,
    shards.map(({ replicas }) => replicas),
  );
  set.add("halo_replica_account_storage_ratio", {}, account ? account.usedBytes / account.limitBytes : 0);
  return set.families;
}

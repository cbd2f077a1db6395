// Creates the services that the requests of an isolate share. Everything they need is in `deps`, so that tests can run
// the application on a scripted cluster.

import { invariant } from "../common/invariant.ts";
import { MemoryBudget } from "../common/memory-budget.ts";
import type { ErrorContext } from "../common/telemetry/error-log.ts";
import type { Home } from "../routing/regions/homes.ts";
import { EVENT_STREAMS } from "./admin/event-interval.ts";
import type { Audit } from "./audit/audit.ts";
import { type AuditLog, type AuditLogDeps, createAuditLog } from "./audit/audit-log.ts";
import { TokenLimits } from "./auth/token-limits.ts";
import { isolateClients } from "./client-stack/client-stack.ts";
import { Homes } from "./homes/homes.ts";
import { clusterTag } from "./http/cluster-tag.ts";
import type { NearClientDeps } from "./near-cache/near-client.ts";
import type { EdgeConfig } from "./router/config.ts";
import type { AdminDeps, EdgeServices } from "./router/context.ts";
import { OpenStreams } from "./router/open-streams.ts";
import type { ShardClientDeps, ShardClientOptions } from "./shards/client/shard-client.ts";
import { type EdgeState, EdgeTelemetry, NO_EXPORT, type TelemetryExport } from "./telemetry/edge-telemetry.ts";

export interface ServiceDeps extends Omit<ShardClientDeps, "options">, AdminDeps {
  readonly config: EdgeConfig;
  /** The memory budget of the isolate. Absent: this edge has one of its own. */
  readonly budget?: MemoryBudget;
  /** Replaces default times, for tests and experiments. The deadline is a setting. */
  readonly options?: Partial<Omit<ShardClientOptions, "deadlineMs">>;
  /** The near cache for hot keys. Absent: this edge has none. */
  readonly nearCache?: Pick<NearClientDeps, "shared" | "background"> | undefined;
  /** Where telemetry is sent. Absent: it is not sent, and can only be read from this isolate. */
  readonly telemetry?: TelemetryExport | undefined;
  /** Replaces the cluster's own audit log, for tests. */
  readonly auditLog?: AuditLog;
  /** Called for every administrative act. */
  readonly onAuditRecord?: AuditLogDeps["onRecord"];
  /** Called for each record that could not be written to the cluster's audit log. */
  readonly onAuditUnwritten?: AuditLogDeps["onUnwritten"];
  /** Called when a token's quota could not be checked. */
  readonly onUnmetered?: (principal: string) => void;
  readonly loadTopology?: EdgeServices["loadTopology"];
  /** Returns the dependencies of a home other than the main home. Absent: this edge has only the main home. */
  readonly depsOfHome?: ((home: Home) => ServiceDeps) | undefined;
  /** Logs an unexpected error, and returns its id. */
  readonly onInternalError: (error: unknown, context: ErrorContext) => string;
}

/** Returns the services of the main home. Those of the other homes are created at their first request. */
export function createServices(deps: ServiceDeps): EdgeServices {
  const { config, onAuditRecord: onRecord, onAuditUnwritten: onUnwritten, timers } = deps;
  const { settings } = config;
  const now = () => deps.now();
  const memoryShare = 1 / settings.HALO_HOME.length;
  const telemetryDeps = { ...(deps.telemetry ?? NO_EXPORT), settings, now };
  const { uncached: client, ...ofMain } = servicesOfHome(
    deps,
    memoryShare,
    (stateOf) => new EdgeTelemetry(telemetryDeps, stateOf),
  );
  const auditLog = deps.auditLog ?? createAuditLog({ ...deps, client, onRecord, onUnwritten });
  const homes: Homes<EdgeServices> = new Homes({
    list: settings.HALO_HOME,
    open(home) {
      if (home === homes.first) return main;
      invariant(deps.depsOfHome !== undefined, "an edge with several homes can reach them");
      const audit: Audit = (principal, action, target, detail, outcome) =>
        auditLog.append(principal, action, target, { ...detail, home }, outcome);
      const own: ServiceDeps = {
        ...deps.depsOfHome(home),
        onInternalError: (error, context) => deps.onInternalError(error, { ...context, home }),
      };
      const ofHome = servicesOfHome(own, memoryShare, (stateOf) => ofMain.telemetry.forHome(home, stateOf));
      return { ...ofHome, ...ofIsolate, audit };
    },
    timers,
  });
  // All homes share these. The audit log and the quotas are stored in the main home.
  const ofIsolate = {
    homes,
    budget: deps.budget ?? new MemoryBudget(now),
    streams: new OpenStreams(EVENT_STREAMS),
    audit: auditLog.append,
    auditLog,
    limits: new TokenLimits({ client, now, onUnmetered: (id) => deps.onUnmetered?.(id) }),
  };
  const main: EdgeServices = { ...ofMain, ...ofIsolate };
  return main;
}

function servicesOfHome(
  deps: ServiceDeps,
  memoryShare: number,
  telemetryOf: (stateOf: () => EdgeState) => EdgeTelemetry,
) {
  const { config, nearCache } = deps;
  const { settings } = config;
  const eventualMs = settings.HALO_NEAR_CACHE_MS;
  const telemetry: EdgeTelemetry = telemetryOf(() => ({
    epoch: deps.topology.view.epoch,
    breakers: clients.uncached.breakers(),
  }));
  const clients = isolateClients({
    ...deps,
    memoryShare,
    counts: telemetry.metrics.calls,
    options: { ...deps.options, deadlineMs: settings.HALO_DEADLINE_MS },
    nearCache: nearCache === undefined || eventualMs === 0 ? undefined : { ...nearCache, eventualMs },
  });
  return {
    ...deps,
    ...clients,
    telemetry,
    cluster: config.cluster.cluster,
    settings,
    // Each home and each jurisdiction has a cluster of its own, with other log positions.
    clusterTag: clusterTag([config.cluster.cluster, settings.HALO_JURISDICTION ?? []].flat().join(":")),
  };
}

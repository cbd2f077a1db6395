// Creates the services that the requests of an isolate share. Everything they need is in `deps`, so that tests can run
// the application on a scripted cluster.

import { CachePool } from "../common/cache-pool.ts";
import { invariant } from "../common/invariant.ts";
import { MemoryBudget } from "../common/memory-budget.ts";
import { EDGE_CACHES_BYTES_MAX } from "../common/memory-limits.ts";
import type { ErrorContext } from "../common/telemetry/error-log.ts";
import type { Home } from "../routing/regions/homes.ts";
import { EVENT_STREAMS } from "./admin/event-interval.ts";
import { type Audit, type AuditEvent, createAudit } from "./auth/audit.ts";
import { TokenLimits } from "./auth/token-limits.ts";
import { isolateClient } from "./client-stack/client-stack.ts";
import { Homes } from "./homes/homes.ts";
import { clusterTag } from "./http/cluster-tag.ts";
import type { NearClientDeps } from "./near-cache/near-client.ts";
import type { EdgeConfig } from "./router/config.ts";
import type { AdminDeps, EdgeServices } from "./router/context.ts";
import { OpenStreams } from "./router/open-streams.ts";
import { ShardCircuits } from "./shards/client/shard-circuits.ts";
import type { ShardClientDeps, ShardClientOptions } from "./shards/client/shard-client.ts";
import { type EdgeState, EdgeTelemetry, NO_EXPORT, type TelemetryExport } from "./telemetry/edge-telemetry.ts";

export interface ServiceDeps extends Omit<ShardClientDeps, "options">, AdminDeps {
  readonly config: EdgeConfig;
  readonly findTopology?: EdgeServices["findTopology"];
  /** The memory budget of the isolate. Absent: this edge has one of its own. */
  readonly budget?: MemoryBudget;
  /** The memory for the caches of the isolate. Absent: this edge has its own. */
  readonly pool?: CachePool;
  /** Replaces default times, for tests and experiments. The deadline is a setting. */
  readonly options?: Partial<Omit<ShardClientOptions, "deadlineMs">>;
  /** The near cache. Absent: this edge has none. */
  readonly nearCache?: Pick<NearClientDeps, "shared" | "background" | "ownWrites"> | undefined;
  /** Where telemetry is sent. Absent: it is not sent, and can only be read from this isolate. */
  readonly telemetry?: TelemetryExport | undefined;
  /** Called for every purge and administrative change. */
  readonly onAudit?: (event: AuditEvent) => void;
  readonly loadTopology?: EdgeServices["loadTopology"];
  /** Returns the dependencies of a home other than the main home. Absent: this edge has only the main home. */
  readonly depsOfHome?: ((home: Home) => ServiceDeps) | undefined;
  /** Logs an unexpected error, and returns its id. */
  readonly onInternalError: (error: unknown, context: ErrorContext) => string;
}

/** Returns the services of the main home. Those of the other homes are created at their first request. */
export function createServices(deps: ServiceDeps): EdgeServices {
  const { config, timers } = deps;
  const { settings } = config;
  const now = () => deps.now();
  const pool = deps.pool ?? new CachePool(EDGE_CACHES_BYTES_MAX);
  const telemetryDeps = { ...(deps.telemetry ?? NO_EXPORT), settings, now };
  const ofMain = servicesOfHome(deps, pool, (stateOf) => new EdgeTelemetry(telemetryDeps, stateOf));
  const audit = createAudit(now, (event) => deps.onAudit?.(event));
  const homes: Homes<EdgeServices> = new Homes({
    list: settings.HALO_HOME,
    open(home) {
      if (home === homes.first) return main;
      invariant(deps.depsOfHome !== undefined, "an edge with several homes can reach them");
      const auditInHome: Audit = (principal, action, target, detail, outcome) =>
        audit(principal, action, target, { ...detail, home }, outcome);
      const own: ServiceDeps = {
        ...deps.depsOfHome(home),
        onInternalError: (error, context) => deps.onInternalError(error, { ...context, home }),
      };
      const ofHome = servicesOfHome(own, pool, (stateOf) => ofMain.telemetry.forHome(home, stateOf));
      return { ...ofHome, ...ofIsolate, audit: auditInHome };
    },
    timers,
    now,
  });
  // All homes share these.
  const ofIsolate = {
    homes,
    pool,
    budget: deps.budget ?? new MemoryBudget(now),
    streams: new OpenStreams(EVENT_STREAMS),
    audit,
    limits: new TokenLimits(),
  };
  const main: EdgeServices = { ...ofMain, ...ofIsolate };
  return main;
}

function servicesOfHome(deps: ServiceDeps, pool: CachePool, telemetryOf: (stateOf: () => EdgeState) => EdgeTelemetry) {
  const { config, nearCache } = deps;
  const { settings } = config;
  const telemetry: EdgeTelemetry = telemetryOf(() => ({
    epoch: deps.topology.view.epoch,
    breakers: unguarded.breakers(),
  }));
  const unguarded = isolateClient({
    ...deps,
    pool,
    namespaces: settings.HALO_NAMESPACES,
    counts: telemetry.metrics.calls,
    options: { ...deps.options, deadlineMs: settings.HALO_DEADLINE_MS },
    nearCache: nearCache && { ...nearCache, deadlineMs: settings.HALO_DEADLINE_MS },
  });
  return {
    ...deps,
    unguarded,
    circuits: new ShardCircuits(unguarded, deps),
    telemetry,
    cluster: config.cluster.cluster,
    settings,
    // The tag includes the jurisdiction, because each home and each jurisdiction has its own cluster and log positions.
    clusterTag: clusterTag([config.cluster.cluster, settings.HALO_JURISDICTION ?? []].flat().join(":")),
  };
}

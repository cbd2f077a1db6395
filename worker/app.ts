// The edge as an HTTP application: routes, authentication, errors. Everything it needs is in `deps`, so that tests can
// call `app.request()` with a scripted cluster. Each route has one handler and no middleware, because Hono then runs it
// without building a chain.
//
// This application serves values by key itself. The other paths are in other-routes.ts and operator-routes.ts, which are
// loaded when the first request for one of them arrives. A cold start therefore does not wait for the schemas of all
// bodies.

import { type Context, Hono } from "hono";
import { describeConsistency } from "../common/http/consistency.ts";
import { problem } from "../common/http/problem.ts";
import { DEFAULT_NAMESPACE } from "../common/keys/keyspace.ts";
import { MemoryBudget } from "../common/memory-budget.ts";
import type { SlowEntry } from "../common/telemetry/slow-log.ts";
import { ROOT } from "../settings/principal.ts";
import { EVENT_STREAMS, OpenStreams } from "./admin/routes/open-streams.ts";
import type { TopologyAdmin } from "./admin/routes/topology.ts";
import { type AuditLog, type AuditLogDeps, createAuditLog } from "./audit/audit-log.ts";
import { createAuthenticator } from "./auth/authenticator.ts";
import { createSignedTokens } from "./auth/signed-tokens.ts";
import { createSignedUrls } from "./auth/signed-urls.ts";
import { TokenLimits } from "./auth/token-limits.ts";
import type { EdgeConfig } from "./config.ts";
import { clusterTag } from "./http/bookmark.ts";
import { KEY_PATH, keyOf } from "./http/key.ts";
import { createNearClient, type NearClientDeps } from "./near-cache/near-client.ts";
import { type ProxyLoader, withProxy } from "./proxy/with-proxy.ts";
import { answerOrigin } from "./router/cross-origin.ts";
import { createGate } from "./router/gate.ts";
import { pathIn } from "./router/path-in.ts";
import { problemReply } from "./router/replies.ts";
import type { EdgeDeps } from "./router/route.ts";
import type { CreateRouteGroup, RouteGroup, Serve } from "./router/route-group.ts";
import { replyAfterBody } from "./router/unread-body.ts";
import type { ShardClient } from "./shards/operations.ts";
import type { AdminPort } from "./shards/ports.ts";
import { createShardClient, type ShardClientDeps, type ShardClientOptions } from "./shards/shard-client.ts";
import { EdgeTelemetry, type EdgeTelemetryDeps, UNSEEN } from "./telemetry/edge-telemetry.ts";
import { KEY_ROUTE } from "./v1/kv/key-route.ts";
import type { Shared } from "./v1/kv/kv-context.ts";

export interface AppDeps extends Omit<ShardClientDeps, "options">, ProxyLoader {
  readonly admin: TopologyAdmin;
  readonly replicas: AdminPort;
  readonly config: EdgeConfig;
  /** The memory budget of the isolate. Absent: this edge has one of its own. */
  readonly budget?: MemoryBudget;
  /** The unparsed settings, for exports. */
  readonly variables?: EdgeDeps["variables"];
  /** Asks the Directory which replicas are healthy. */
  readonly readHealth?: EdgeDeps["readHealth"];
  /** Asks a replica for its slow log. */
  readonly readSlowLog?: EdgeDeps["readSlowLog"];
  /** Reads what a region has of the cluster. */
  readonly readStandbys?: EdgeDeps["readStandbys"];
  /** Asks an object whether it is a read replica. */
  readonly findReadReplica?: EdgeDeps["findReadReplica"];
  /** Replaces default times, for tests and experiments. The deadline is a setting. */
  readonly options?: Partial<Omit<ShardClientOptions, "deadlineMs">>;
  /** Keeps copies of hot keys. Absent: this edge keeps no copies. */
  readonly nearCache?: Pick<NearClientDeps, "shared" | "background"> | undefined;
  /** Where telemetry is sent. Absent: it is not sent, and can only be read from this isolate. */
  readonly telemetry?: Omit<EdgeTelemetryDeps, "config" | "cluster" | "now" | "random"> | undefined;
  /** Loads the routes for operators. Absent: this edge only has the routes for clients. */
  readonly operatorRoutes?: (() => Promise<CreateRouteGroup>) | undefined;
  /** Replaces the cluster's own audit log, for tests. */
  readonly auditLog?: AuditLog;
  /** Called for every administrative act. */
  readonly onAuditRecord?: AuditLogDeps["onRecord"];
  /** Called for each record that could not be written to the cluster's audit log. */
  readonly onAuditUnwritten?: AuditLogDeps["onUnwritten"];
  /** Called when a token's quota could not be checked. */
  readonly onUnmetered?: (principal: string) => void;
  /** Called for unexpected errors. It gets only the error's name, because the message can contain secrets. */
  readonly onInternalError: (name: string) => void;
}

export function createApp(deps: AppDeps): Hono {
  const { config, nearCache } = deps;
  const { settings } = config;
  const loaded: LoadedRoutes = { namedPaths: KEY_PATHS };
  const telemetry: EdgeTelemetry = new EdgeTelemetry(
    {
      ...(deps.telemetry ?? UNSEEN),
      config: config.telemetry,
      cluster: config.cluster.cluster,
      now: () => deps.now(),
      random: () => deps.random(),
    },
    () => ({ epoch: deps.topology.view.epoch, breakers: shards.breakers() }),
    (request) => keyOfRequest(request, loaded.namedPaths),
  );
  const counts = telemetry.metrics.calls;
  const options = { ...deps.options, deadlineMs: settings.HALO_DEADLINE_MS };
  const shards = createShardClient({ ...deps, counts, options });
  const client =
    nearCache === undefined || settings.HALO_NEAR_CACHE_MS === 0
      ? shards
      : createNearClient(shards, { ...deps, ...nearCache, counts, eventualMs: settings.HALO_NEAR_CACHE_MS });
  const auditLog = deps.auditLog ?? clusterAuditLog(deps, shards);
  const edge: Shared<EdgeDeps> = {
    ...deps,
    budget: deps.budget ?? new MemoryBudget(() => deps.now()),
    client,
    telemetry,
    whole: client,
    defaults: { consistency: describeConsistency(settings.HALO_DEFAULT_CONSISTENCY), balance: settings.HALO_BALANCE },
    streams: new OpenStreams(EVENT_STREAMS),
    cluster: config.cluster.cluster,
    settings,
    bookmarkTag: clusterTag(config.cluster.cluster),
    principal: ROOT,
    audit: auditLog.append,
    auditLog,
  };
  const recognition = createRecognition(config, deps.now);
  const gate = createGate({ ...recognition, limits: tokenLimits(deps, shards), edge });
  const { HALO_CORS_ORIGINS: corsOrigins } = settings;
  const onError = (error: Error) => {
    deps.onInternalError(error.name);
    return problemReply(problem("internal", "unexpected error; the request may have been carried out"));
  };
  const serve: Serve = (route, c) => {
    const request = c.req.raw;
    const admitted = () => gate(route, request, (promise) => waitUntil(c, promise));
    const isShared = corsOrigins !== undefined && !route.path.startsWith(ADMIN_PATH);
    return isShared ? answerOrigin(corsOrigins, route, request, admitted) : admitted();
  };
  return withProxy(createRouter(deps, telemetry, loaded, serve, onError), deps, edge, recognition.authenticate);
}

/** The routes that this isolate has loaded. A group is absent until the first request for one of its routes. */
interface LoadedRoutes {
  client?: RouteGroup;
  operator?: RouteGroup;
  /** Paths that end in a key or a name, of all these routes. */
  namedPaths: readonly string[];
}

function createRouter(
  deps: AppDeps,
  telemetry: EdgeTelemetry,
  loaded: LoadedRoutes,
  serve: Serve,
  onError: (error: Error) => Response,
): Hono {
  const app = new Hono({ getPath: keyPath });
  app.all(KEY_PATH, (c) => replyAfterBody(deps.timers, c.req.raw, serve(KEY_ROUTE, c)));
  app.get("/healthz", (c) => telemetry.unobserved(c.text("ok\n", 200, HEALTH_HEADERS), deps.now()));
  app.notFound(async (c) => {
    const startedMs = deps.now();
    const { app: others } = await groupOf(c.req.raw, deps, loaded, (create) => create(serve, onError));
    const reply = await others.fetch(c.req.raw, c.env, executionOf(c));
    return replyAfterBody(deps.timers, c.req.raw, telemetry.unobserved(reply, startedMs));
  });
  app.onError(onError);
  return app;
}

/** Returns the routes to which the request's path belongs. Loads them first if they are new to this isolate. */
async function groupOf(
  request: Request,
  deps: AppDeps,
  loaded: LoadedRoutes,
  created: (create: CreateRouteGroup) => RouteGroup,
): Promise<RouteGroup> {
  const operators = pathIn(request, []).startsWith(CLIENT_PATH) ? undefined : deps.operatorRoutes;
  const name = operators === undefined ? "client" : "operator";
  if (loaded[name] !== undefined) return loaded[name];
  const create = operators === undefined ? (await import("./v1/other-routes.ts")).createOtherRoutes : await operators();
  // Race: another request may have created the routes in the meantime.
  if (loaded[name] !== undefined) return loaded[name];
  const group = created(create);
  loaded.namedPaths = [...loaded.namedPaths, ...group.namedPaths];
  loaded[name] = group;
  return group;
}

const KEY_PATHS = [KEY_PATH];
const HEALTH_HEADERS = { "Cache-Control": "no-store", "X-Content-Type-Options": "nosniff" };

function keyPath(request: Request): string {
  return pathIn(request, KEY_PATHS);
}

/** The beginning of all paths for clients, except `/healthz`. */
const CLIENT_PATH = "/v1/";
/** The beginning of all paths that pages of other origins may not use. */
const ADMIN_PATH = "/admin/";

function createRecognition({ tokens, scopedTokens, signingKeys: keys, cluster }: EdgeConfig, now: () => number) {
  const signedTokens = keys.length === 0 ? undefined : createSignedTokens({ keys, cluster: cluster.cluster, now });
  return {
    authenticate: createAuthenticator(tokens, { scopedTokens, signedTokens, now }),
    signedUrls: keys.length === 0 ? undefined : createSignedUrls({ keys, now }),
  };
}

function clusterAuditLog(deps: AppDeps, client: ShardClient): AuditLog {
  const { timers, now, onAuditRecord, onAuditUnwritten } = deps;
  const [onRecord, onUnwritten] = [onAuditRecord ?? (() => {}), onAuditUnwritten ?? (() => {})];
  return createAuditLog({ client, timers, now, onRecord, onUnwritten });
}

function tokenLimits({ now, onUnmetered }: AppDeps, client: ShardClient): TokenLimits {
  return new TokenLimits({ client, now, onUnmetered: (principal) => onUnmetered?.(principal) });
}

/** The namespace and key in the request, for the slow log. `namedPaths`: paths that end in a key or a name. */
function keyOfRequest(request: Request, namedPaths: readonly string[]): Pick<SlowEntry, "namespace" | "key"> {
  const path = pathIn(request, namedPaths);
  const key = path.endsWith("/") ? keyOf(request.url, path) : undefined;
  if (key?.ok !== true) return { namespace: null, key: null };
  return { namespace: request.headers.get("Halo-Namespace") ?? DEFAULT_NAMESPACE, key: key.value };
}

/**
 * Returns the platform's context of the request. Undefined: `app.request()` was called outside a Worker, where promises
 * continue without `waitUntil`.
 */
function executionOf(context: Context): Context["executionCtx"] | undefined {
  try {
    return context.executionCtx;
  } catch {
    return undefined;
  }
}

function waitUntil(context: Context, promise: Promise<unknown>): void {
  executionOf(context)?.waitUntil(promise);
}

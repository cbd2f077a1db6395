// What a route is: its handlers, and what the documentation says about them. route-table.ts lists the routes.

import type { z } from "zod";
import type { ProblemSlug } from "../../common/http/problem.ts";
import type { RouteScope } from "../../settings/principal.ts";
import type { BackgroundDeps } from "../admin/routes/background.ts";
import type { EventsDeps } from "../admin/routes/events.ts";
import type { KeyAdminDeps } from "../admin/routes/keys.ts";
import type { MetricsDeps } from "../admin/routes/metrics.ts";
import type { RegionsDeps } from "../admin/routes/regions.ts";
import type { ShardAdminDeps } from "../admin/routes/shards.ts";
import type { SlowLogDeps } from "../admin/routes/slow-log.ts";
import type { StandbysDeps } from "../admin/routes/standbys.ts";
import type { StatusDeps } from "../admin/routes/status.ts";
import type { TopologyDeps } from "../admin/routes/topology.ts";
import type { TransferDeps } from "../admin/routes/transfer.ts";
import type { AccessDeps } from "../audit/audit.ts";
import type { KvDeps, RequestNote, WaitUntil } from "../v1/kv/kv-context.ts";
import type { HeaderName } from "./route-headers.ts";

export type EdgeDeps = KvDeps &
  StatusDeps &
  TopologyDeps &
  EventsDeps &
  ShardAdminDeps &
  KeyAdminDeps &
  TransferDeps &
  BackgroundDeps &
  AccessDeps &
  MetricsDeps &
  SlowLogDeps &
  StandbysDeps &
  RegionsDeps;
export type Method = "GET" | "HEAD" | "PUT" | "POST" | "DELETE";

/**
 * What a body contains if it is not JSON. `bytes`: the stored value. `events`: server-sent events. `lines`: an export
 * file. `metrics`: Prometheus or OpenMetrics text.
 */
export type Content = "bytes" | "events" | "lines" | "metrics";

export interface RouteReply {
  readonly description: string;
  /** A schema for JSON, or another kind of content. Absent: the reply has no body. */
  readonly body?: z.ZodType | Content;
  readonly headers?: readonly HeaderName[];
}

export interface RouteOperation {
  handle(deps: EdgeDeps, request: Request, waitUntil: WaitUntil, note: RequestNote): Response | Promise<Response>;
  readonly id: string;
  readonly summary: string;
  /** The scope that the token needs. The handler checks access to single keys. */
  readonly scope: RouteScope;
  /**
   * Returns the action under which the audit log records a request that lacks the scope. Undefined: it is not recorded.
   * Default: `id` for paths below /admin/.
   */
  readonly auditAction?: (request: Request) => string | undefined;
  readonly query?: z.ZodObject;
  readonly headers: readonly HeaderName[];
  readonly body?: { readonly schema: z.ZodType | Content; readonly isOptional?: boolean };
  readonly replies: Readonly<Record<number, RouteReply>>;
  /** Problems of this route, without those that every route can have. */
  readonly problems: readonly ProblemSlug[];
}

export interface Route {
  /**
   * The path of the route. It ends in a slash if a key or a name follows. A segment `:shard` or `:replica` stands for a
   * number.
   */
  readonly path: string;
  /** What follows the path. Absent: nothing. */
  readonly parameter?: "key" | "name";
  readonly methods: Readonly<Partial<Record<Method, RouteOperation>>>;
}

/** Returns the path in the notation of OpenAPI: {shard} for `:shard`. */
export function templateOf({ path, parameter }: Route): string {
  const template = path.replaceAll(/:(\w+)/g, "{$1}");
  return parameter === undefined ? template : `${template}{${parameter}}`;
}

// What every Worker with Halo exports: the classes and the cron handler. Their types show users only what they may call.
// Nothing here may import fetch-handler.ts, or every bundle would contain the admin routes and the JWT library.

import { type DurableObject, WorkerEntrypoint, waitUntil, env as workerEnv } from "cloudflare:workers";
import {
  type HaloBinding,
  type HaloRequest,
  type HaloResponse,
  LOCAL_HITS,
  WAIT_UNTIL,
} from "../client/wire/transport.ts";
import { ReplicaObject } from "../durable/index.ts";
import { createApp } from "./app-factory.ts";
import { DirectoryObject } from "./directory-object.ts";
import { answerBinding } from "./entrypoint.ts";
import { embeddedEdge, serve } from "./environment.ts";
import { runCron } from "./health-check/runner.ts";
import { localHits } from "./local-hits.ts";
import { CLIENT_ROUTES } from "./v1/routes.ts";

type ObjectClass = new (context: DurableObjectState, env: object) => DurableObject<object>;

/**
 * The Durable Object class of one replica of a shard, with its log and data. Export it from the Worker that contains
 * Halo. Only Halo calls it.
 *
 * @example
 * ```ts
 * export { HaloDirectory, HaloEntrypoint, HaloReplica } from "halo-cache/worker";
 * ```
 */
export const HaloReplica: ObjectClass = ReplicaObject;
export type HaloReplica = DurableObject<object>;

/**
 * The Durable Object class that keeps the topology: which replicas exist, and which shard owns each key. Export it from
 * the Worker that contains Halo. Only Halo calls it.
 *
 * @example
 * ```ts
 * export { HaloDirectory, HaloEntrypoint, HaloReplica } from "halo-cache/worker";
 * ```
 */
export const HaloDirectory: ObjectClass = DirectoryObject;
export type HaloDirectory = DurableObject<object>;

/**
 * Runs the health check, which replaces failed replicas and keeps voters in different data centres. Call it from a cron
 * trigger. Unlike the default export, it does not add the admin routes and the console to your bundle.
 *
 * @throws {Error} If the health check cannot run, for example because a setting is invalid.
 * @example
 * ```ts
 * import { scheduled } from "halo-cache/worker";
 *
 * export default { fetch: () => new Response("Hello"), scheduled };
 * ```
 */
export function scheduled(_controller: ScheduledController, env: object, _context?: unknown): Promise<void> {
  return runCron(env);
}

/** Service bindings reach only the routes for clients. */
const bindingApp = /* @__PURE__ */ createApp(CLIENT_ROUTES);

function callEdge(
  request: HaloRequest,
  env: object,
  context: Pick<ExecutionContext, "waitUntil">,
): Promise<HaloResponse> {
  return answerBinding((sent) => serve(bindingApp, sent, env, context as ExecutionContext), request);
}

/**
 * The entrypoint for service bindings of other Workers. A binding to it needs no token, and reaches only the data API.
 *
 * @example
 * ```ts
 * export { HaloDirectory, HaloEntrypoint, HaloReplica } from "halo-cache/worker";
 * ```
 */
export class HaloEntrypoint extends WorkerEntrypoint<object> implements HaloBinding {
  /**
   * Answers one request of a client. Applications pass the binding to `new Halo()`, which calls this method.
   *
   * @throws {TypeError} If the request is malformed, or its path is not under `/v1/`.
   * @example
   * ```ts
   * import { Halo } from "halo-cache";
   *
   * const halo = new Halo({ binding: env.HALO });
   * ```
   */
  request(request: HaloRequest): Promise<HaloResponse> {
    return callEdge(request, this.env, this.ctx);
  }
}

/**
 * The binding for the Worker that exports Halo's classes. It has the permissions of `HaloEntrypoint`, but calls Halo
 * without RPC. It belongs to no request, so a client may be created at the top level; each call, with its background
 * work, runs in the request that makes it. It also supplies the client's `waitUntil`, and works in Durable Objects.
 *
 * @example
 * ```ts
 * import { Halo } from "halo-cache";
 * import { embedded } from "halo-cache/worker";
 *
 * const halo = new Halo({ binding: embedded });
 * ```
 */
export const embedded: HaloBinding = /* @__PURE__ */ inThisIsolate({
  request: (request) => callEdge(request, workerEnv, { waitUntil }),
});

function inThisIsolate(binding: HaloBinding): HaloBinding {
  // The property is not enumerable. So a copy of the binding with its own `request` has no local hits, and sees every
  // call.
  Object.defineProperty(binding, LOCAL_HITS, { value: localHits(embeddedEdge) });
  return Object.assign(binding, { [WAIT_UNTIL]: (work: Promise<void>) => waitUntil(work) });
}

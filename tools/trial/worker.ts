// The Worker that `npm run trial` deploys: Halo's classes and data API, the admin routes of the self-test, and routes with
// experiments on the Cache API and on `embedded`.

import { Halo } from "../../client/index.ts";
import { OBSERVING } from "../../settings/principal.ts";
import { readClusterView } from "../../worker/admin/routes/cluster-view.ts";
import { probeRoutes } from "../../worker/admin/routes/probe.ts";
import { createApp } from "../../worker/app-factory.ts";
import { equalsInConstantTime } from "../../worker/auth/constant-time.ts";
import { CALLS_MAX } from "../../worker/cache-api/allowance.ts";
import { encryptedCache } from "../../worker/cache-api/encrypted-cache.ts";
import { allowance } from "../../worker/cache-api/invocation.ts";
import { serve } from "../../worker/environment.ts";
import { embedded } from "../../worker/exports.ts";
import { byCredentials } from "../../worker/middleware/credentials.ts";
import { jsonReply } from "../../worker/router/replies.ts";
import { route } from "../../worker/router/route.ts";
import { CLIENT_ROUTES } from "../../worker/v1/routes.ts";
import { CACHE_PROBE_PATH, EXPERIMENTS, type Experiment, type Reply, runExperiment } from "./cache-probe.ts";
import { EMBEDDED_PROBE_PATH, takeSample } from "./embedded-probe.ts";

export { HaloDirectory, HaloEntrypoint, HaloReplica } from "../../worker/exports.ts";

/** A random name of this isolate. The first experiment sets it, because Workers allow no randomness at start-up. */
let isolate: string | undefined;

/** The route that the self-test needs, without the schemas that only describe it. */
const clusterRoute = route({
  method: "GET",
  path: "/admin/v1/cluster",
  id: "readCluster",
  summary: "Returns the shards and their replicas.",
  scope: OBSERVING,
  responses: { 200: { description: "The body describes the cluster." } },
  handler: async (c) => jsonReply(await readClusterView(c.var.deps)),
});

/**
 * Leaves out the other admin routes, the OpenAPI document, the console and the proxy, because a temporary account may
 * limit a script to 1 MiB.
 */
const app = createApp([...CLIENT_ROUTES, clusterRoute, ...probeRoutes], byCredentials);
const client = new Halo({ binding: embedded, namespace: "trial" });
const now = () => Date.now();
const DETAIL_CHARS_MAX = 500;

export default {
  async fetch(request: Request, env: { readonly HALO_TOKEN?: string }, context: ExecutionContext): Promise<Response> {
    const { pathname } = new URL(request.url);
    const experiment = EXPERIMENTS.find((name) => pathname === `${CACHE_PROBE_PATH}${name}`);
    if (experiment === undefined && pathname !== EMBEDDED_PROBE_PATH) return await serve(app, request, env, context);

    const token = env.HALO_TOKEN;
    if (!token || !equalsInConstantTime(request.headers.get("Authorization") ?? "", `Bearer ${token}`)) {
      return new Response(null, { status: 401 });
    }
    try {
      return Response.json(await (experiment ? probeCache(experiment, request, token) : takeSample(client, now)));
    } catch (error) {
      // For an uncaught error, Cloudflare would say only `error code: 1101`.
      const detail = String(error).slice(0, DETAIL_CHARS_MAX);
      return Response.json({ type: "/problems/experiment-failed", detail }, { status: 500 });
    }
  },
};

function probeCache(experiment: Experiment, request: Request, token: string): Promise<Reply> {
  isolate ??= crypto.randomUUID();
  const cache = encryptedCache(
    () => token,
    (name) => caches.open(name),
  );
  const colo = request.cf?.colo as string | undefined;
  return runExperiment(experiment, { cache, isolate, colo, allowance: () => allowance(CALLS_MAX.free), now });
}

// The Worker that `npm run trial` deploys: Halo's own Worker, and routes with experiments on the Cache API and on `embedded`.

import { Halo } from "../../client/index.ts";
import { equalsInConstantTime } from "../../worker/auth/constant-time.ts";
import { CALLS_MAX } from "../../worker/cache-api/allowance.ts";
import { encryptedCache } from "../../worker/cache-api/encrypted-cache.ts";
import { allowance } from "../../worker/cache-api/invocation.ts";
import { embedded } from "../../worker/exports.ts";
import { createHandler } from "../../worker/fetch-handler.ts";
import { CACHE_PROBE_PATH, EXPERIMENTS, type Experiment, type Reply, runExperiment } from "./cache-probe.ts";
import { EMBEDDED_PROBE_PATH, takeSample } from "./embedded-probe.ts";

export { HaloDirectory, HaloEntrypoint, HaloReplica } from "../../worker/exports.ts";

/** A random name of this isolate. The first experiment sets it, because Workers allow no randomness at start-up. */
let isolate: string | undefined;

/** Has neither the console nor the proxy, because a temporary account may limit a script to 1 MiB. */
const halo = createHandler();
const client = new Halo({ binding: embedded, namespace: "trial" });
const now = () => Date.now();
const DETAIL_CHARS_MAX = 500;

export default {
  async fetch(request: Request, env: { readonly HALO_TOKEN?: string }, context: ExecutionContext): Promise<Response> {
    const { pathname } = new URL(request.url);
    const experiment = EXPERIMENTS.find((name) => pathname === `${CACHE_PROBE_PATH}${name}`);
    if (experiment === undefined && pathname !== EMBEDDED_PROBE_PATH) return await halo.fetch(request, env, context);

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

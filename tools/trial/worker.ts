// The Worker that `npm run trial` deploys: Halo's own Worker, and one more route with experiments on the Cache API.

import { equalsInConstantTime } from "../../worker/auth/constant-time.ts";
import { encryptedCache } from "../../worker/cache-api/encrypted-cache.ts";
import { allowance } from "../../worker/cache-api/invocation.ts";
import halo from "../../worker/index.ts";
import { CACHE_PROBE_PATH, EXPERIMENTS, runExperiment } from "./cache-probe.ts";

export { HaloDirectory, HaloEntrypoint, HaloReplica } from "../../worker/index.ts";

/** The first experiment sets it, because the runtime allows no random numbers at start-up. */
let isolate: string | undefined;

export default {
  async fetch(request: Request, env: { readonly HALO_TOKEN?: string }, context: ExecutionContext): Promise<Response> {
    const { pathname } = new URL(request.url);
    const experiment = EXPERIMENTS.find((name) => pathname === `${CACHE_PROBE_PATH}${name}`);
    if (experiment === undefined) return await halo.fetch(request, env, context);

    const token = env.HALO_TOKEN;
    if (!token || !equalsInConstantTime(request.headers.get("Authorization") ?? "", `Bearer ${token}`)) {
      return new Response(null, { status: 401 });
    }
    isolate ??= crypto.randomUUID();
    const cache = encryptedCache(
      () => token,
      (name) => caches.open(name),
    );
    const colo = request.cf?.colo as string | undefined;
    return Response.json(await runExperiment(experiment, { cache, isolate, colo, allowance, now: () => Date.now() }));
  },
};

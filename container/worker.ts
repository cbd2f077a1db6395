// The Worker of the container: Halo's own, and /readyz.

import halo from "../worker/index.ts";
import { Readiness } from "./readiness.ts";

export { HaloDirectory, HaloEntrypoint, HaloReplica } from "../worker/index.ts";

const readiness = new Readiness(() => Date.now());

export default {
  fetch(request: Request, env: object, context: ExecutionContext): Promise<Response> {
    const isProbe = request.url.includes("/readyz") && new URL(request.url).pathname === "/readyz";
    return isProbe ? answerProbe(env, context) : halo.fetch(request, env, context);
  },
};

async function answerProbe(env: object, context: ExecutionContext): Promise<Response> {
  const check = readiness.check((request) => halo.fetch(request, env, context));
  // Other probes share the check, so it must go on if this request ends first.
  context.waitUntil(check);
  const problem = await check;
  const headers = { "Cache-Control": "no-store", "X-Content-Type-Options": "nosniff" };
  return problem === undefined
    ? new Response("ok\n", { headers })
    : new Response(`not ready: ${problem}\n`, { status: 503, headers });
}

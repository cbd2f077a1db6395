// The Worker of the container: Halo's own, and /readyz.

import halo from "../worker/index.ts";
import { Readiness } from "./readiness.ts";

export { HaloDirectory, HaloEntrypoint, HaloReplica } from "../worker/index.ts";

const readiness = new Readiness(() => Date.now());

export default {
  fetch(request: Request, env: { readonly HALO_TOKEN: string }, context: ExecutionContext): Promise<Response> {
    const isProbe = request.url.includes("/readyz") && new URL(request.url).pathname === "/readyz";
    return isProbe ? answerProbe(request, env, context) : halo.fetch(request, env, context);
  },
};

async function answerProbe(
  request: Request,
  env: { readonly HALO_TOKEN: string },
  context: ExecutionContext,
): Promise<Response> {
  const check = readiness.check((method, path, headers) => {
    const all = { ...headers, Authorization: `Bearer ${env.HALO_TOKEN}` };
    return halo.fetch(new Request(new URL(path, request.url), { method, headers: all }), env, context);
  });
  // Other probes share the check, so it must go on if this request ends first.
  context.waitUntil(check);
  const problem = await check;
  const headers = { "Cache-Control": "no-store", "X-Content-Type-Options": "nosniff" };
  return problem === undefined
    ? new Response("ok\n", { headers })
    : new Response(`not ready: ${problem}\n`, { status: 503, headers });
}

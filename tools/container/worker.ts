// The Worker of the container: Halo's own, the check of Host, /readyz, and a substitute for the cron trigger.

import { equalsInConstantTime } from "../../worker/auth/constant-time.ts";
import { runHealthCheck } from "../../worker/health-check/run.ts";
import halo from "../../worker/index.ts";
import { Readiness } from "./readiness.ts";
import { requestUrl } from "./request-url.ts";

export { HaloDirectory, HaloEntrypoint } from "../../worker/index.ts";
export { HaloReplica } from "./replica.ts";

const MALFORMED = "expected a path, and a Host header with a host name and an optional port\n";

const readiness = new Readiness(() => Date.now());

export default {
  fetch(request: Request, env: object, context: ExecutionContext): Response | Promise<Response> {
    const url = requestUrl(request.url, request.headers.get("host"));
    if (url === undefined) return new Response(MALFORMED, { status: 400 });
    // Sets the URL in place, because a copy of the request would have a normalized path, and lose the body of a GET.
    Object.defineProperty(request, "url", { value: url });
    if (isCron(request, env)) return runHealthCheck(env).then(() => new Response(null, { status: 204 }));
    const isProbe = url.includes("/readyz") && new URL(url).pathname === "/readyz";
    return isProbe ? answerProbe(env, context) : halo.fetch(request, env, context);
  },
};

/**
 * Whether this is the request with which cron.ts starts the health check. Its `Halo-Cron` header must have the root
 * token. Otherwise it is served as an ordinary request.
 */
function isCron({ headers }: Request, { HALO_TOKEN: token }: { readonly HALO_TOKEN?: string }): boolean {
  const presented = headers.get("Halo-Cron");
  return presented !== null && Boolean(token) && equalsInConstantTime(presented, token as string);
}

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

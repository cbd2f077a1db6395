// A Worker with Halo's entrypoint over a handler that keeps what it is given: to see what crosses the binding, at any size.

import { WorkerEntrypoint } from "cloudflare:workers";
import type { HaloRequest } from "../../../../client/wire/transport.ts";
import { isFromBinding } from "../../../../worker/auth/binding-callers.ts";
import { answerBinding } from "../../../../worker/entrypoint.ts";

/** Every reply about a key has these headers. */
const OF_A_KEY = { ETag: '"1"', "Halo-Consistency": "strong" };

let kept: { readonly body: ArrayBuffer; readonly headers: [string, string][] } | undefined;

async function handle(request: Request): Promise<Response> {
  if (!isFromBinding(request)) return new Response(null, { status: 401 });
  if (request.method === "PUT") {
    kept = { body: await request.arrayBuffer(), headers: [...request.headers] };
    return new Response(null, { status: 201, headers: OF_A_KEY });
  }
  if (kept === undefined) return new Response(null, { status: 500 });
  const seen = JSON.stringify(Object.fromEntries(kept.headers));
  return new Response(kept.body, { headers: { ...OF_A_KEY, "Halo-Metadata": seen } });
}

export class HaloEntrypoint extends WorkerEntrypoint<object> {
  request(request: HaloRequest) {
    return answerBinding(handle, request);
  }
}

export default { fetch: () => new Response(null, { status: 404 }) };

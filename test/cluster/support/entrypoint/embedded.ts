// A Worker with one embedded client for all its requests.

import { Halo } from "../../../../client/index.ts";
import { embedded } from "../../../../worker/index.ts";
import { LONG_CLIENT_TIMEOUTS } from "../../../support/real-time.ts";

export { HaloDirectory, HaloEntrypoint, HaloReplica } from "../../../../worker/index.ts";

const halo = new Halo({ ...LONG_CLIENT_TIMEOUTS, binding: embedded, retry: { attemptsMax: 1 } });

export default {
  async fetch(request, _env, ctx) {
    const [, action, key = ""] = new URL(request.url).pathname.split("/");
    if (action === "get") return Response.json((await halo.get(key)) ?? null);
    if (action === "set-later") ctx.waitUntil(halo.set(key, key));
    // The request ends while these reads are in flight.
    if (action === "abandon") for (let read = 0; read < 4; read++) halo.get(key).catch(() => undefined);
    return Response.json(null);
  },
} satisfies ExportedHandler;

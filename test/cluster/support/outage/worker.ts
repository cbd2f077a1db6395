// A Worker whose Halo is down. `/<key>?load=<value>` calls getOrSet with a loader that runs until `/finish`.

import { WorkerEntrypoint } from "cloudflare:workers";
import { Halo, type HaloBinding } from "../../../../client/index.ts";

export class Down extends WorkerEntrypoint {
  request(): never {
    throw new Error("down");
  }
}

const state = { loads: 0, fallbacks: 0, skips: 0, isFinished: false };

export default {
  async fetch(request, _env, context) {
    const { pathname, searchParams } = new URL(request.url);
    if (pathname === "/finish") state.isFinished = true;
    const value = searchParams.get("load");
    if (value === null) return Response.json(state);
    const halo = new Halo({
      binding: (context.exports as unknown as { Down: HaloBinding }).Down,
      retry: { attemptsMax: 1 },
      waitMs: 30_000,
      leaseMs: 60_000,
      onWaitTimeout: "throw",
      onError({ slug }) {
        state.fallbacks++;
        if (slug === "circuit-open") state.skips++;
      },
    });
    const started = Promise.withResolvers<string>();
    const loaded = halo.getOrSet(pathname, async () => {
      state.loads++;
      started.resolve("abandoned");
      while (!state.isFinished) await scheduler.wait(10);
      return value;
    });
    // Replying ends the request, and the runtime cancels its loader.
    return new Response(await (value === "abandoned" ? started.promise : loaded));
  },
} satisfies ExportedHandler;

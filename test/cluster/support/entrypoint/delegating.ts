// A Worker whose entrypoint is a class of its own, which passes the calls on to Halo's under another name.

import { WorkerEntrypoint } from "cloudflare:workers";
import type { HaloRequest, HaloResponse } from "../../../../client/wire/transport.ts";
import type { HaloEntrypoint as Entrypoint } from "../../../../worker/index.ts";
import { callOften } from "./reads.ts";

export { HaloDirectory, HaloEntrypoint as Inner, HaloReplica } from "../../../../worker/index.ts";

let calls = 0;

interface Exported {
  readonly HaloEntrypoint: Service<HaloEntrypoint>;
  readonly Inner: Service<Entrypoint>;
}

export class HaloEntrypoint extends WorkerEntrypoint {
  request(request: HaloRequest): Promise<HaloResponse> {
    calls += 1;
    return (this.ctx.exports as unknown as Exported).Inner.request(request) as Promise<HaloResponse>;
  }
}

export default {
  async fetch(_request, _env, ctx) {
    const before = calls;
    const made = await callOften((ctx.exports as unknown as Exported).HaloEntrypoint);
    return Response.json({ made, seen: calls - before });
  },
} satisfies ExportedHandler;

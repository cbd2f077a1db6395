// A Worker whose entrypoint extends Halo's. It counts the calls, and notes which replica has answered the last one.

import type { HaloRequest } from "../../../../client/wire/transport.ts";
import { HaloEntrypoint as Entrypoint } from "../../../../worker/index.ts";
import { callOften } from "./reads.ts";

export { HaloDirectory, HaloReplica } from "../../../../worker/index.ts";

let calls = 0;
let servedBy: string | undefined;

export class HaloEntrypoint extends Entrypoint {
  override async request(request: HaloRequest) {
    calls += 1;
    const response = await super.request(request);
    servedBy = response.headers["halo-served-by"];
    return response;
  }
}

export default {
  async fetch(request, _env, ctx) {
    const { HaloEntrypoint: binding } = ctx.exports as unknown as { readonly HaloEntrypoint: Service<HaloEntrypoint> };
    const before = calls;
    const made = new URL(request.url).pathname === "/last" ? 0 : await callOften(binding);
    return Response.json({ made, seen: calls - before, servedBy });
  },
} satisfies ExportedHandler;

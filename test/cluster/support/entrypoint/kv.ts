// A Worker that reads through HaloKV, and notes which replica has answered.

import type { HaloRequest } from "../../../../client/wire/transport.ts";
import { HaloEntrypoint } from "../../../../worker/kv.ts";

export { HaloDirectory, HaloEntrypoint, HaloKV, HaloReplica } from "../../../../worker/kv.ts";

let servedBy: string | undefined;

// The KV interface shows no headers, and HaloKV calls this class without RPC.
const { request } = HaloEntrypoint.prototype;
HaloEntrypoint.prototype.request = async function (sent: HaloRequest) {
  const response = await request.call(this, sent);
  servedBy = response.headers["halo-served-by"];
  return response;
};

export default {
  async fetch(_request, _env, ctx) {
    const { HaloKV } = ctx.exports as unknown as { readonly HaloKV: (options: { props: object }) => KVNamespace };
    const kv = HaloKV({ props: { namespace: "pages" } });
    await kv.put("written", "value");
    // The near cache cannot answer for a new key. A key that this isolate has just written would go to the leader.
    await kv.get(crypto.randomUUID(), { cacheTtl: 60 });
    return Response.json({ servedBy });
  },
} satisfies ExportedHandler;

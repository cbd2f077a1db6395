// A Worker with Halo and a KV binding, for bench/hits/on-workerd.ts. `/<path>?reads=N` reads one key N times in a row.

import { Halo } from "../../client/index.ts";
import { haloKV } from "../../client/kv/index.ts";
import { embedded } from "../../worker/index.ts";

export { HaloDirectory, HaloEntrypoint, HaloReplica } from "../../worker/index.ts";

const KEY = "settings";
const VALUE = "v".repeat(1_000);

export default {
  async fetch(request, env): Promise<Response> {
    const halo = haloKV(new Halo({ binding: embedded }));
    if (request.method === "PUT") await Promise.all([halo.put(KEY, VALUE), env.KV.put(KEY, VALUE)]);
    const { pathname, searchParams } = new URL(request.url);
    const read = {
      "/local": () => halo.get(KEY, { cacheTtl: 60 }),
      "/strong": () => halo.get(KEY),
      "/kv": () => env.KV.get(KEY, { cacheTtl: 60 }),
    }[pathname];
    for (let left = Number(searchParams.get("reads")); left > 0; left--)
      if ((await read?.()) !== VALUE) return new Response(null, { status: 500 });
    return new Response(null, { status: 204 });
  },
} satisfies ExportedHandler<{ readonly KV: KVNamespace }>;

// Halo with a scan that checks one row in each slice. A few thousand keys then take as long as a large shard.
// A POST of a `CompactionStep` to `/compact` sends it to the first replica, as the health check would.

import { EvictionScan } from "../../../../durable/store/eviction/eviction-scan.ts";
import { stubOf } from "../../../../durable/wire/stubs/namespaces.ts";
import halo from "../../../../worker/index.ts";

export { HaloDirectory, HaloEntrypoint, HaloReplica } from "../../../../worker/index.ts";

const REPLICA = { name: "halo:halo:s0:r0:g1", region: "weur", replica: 0 } as const;

const { next } = EvictionScan.prototype;
EvictionScan.prototype.next = function () {
  return next.call(this, 1);
};

export default {
  async fetch(request, env, context) {
    if (new URL(request.url).pathname !== "/compact") return await halo.fetch(request, env, context);
    return Response.json(await stubOf(env, REPLICA).compact(REPLICA.name, await request.json()));
  },
} satisfies ExportedHandler<Record<string, string>>;

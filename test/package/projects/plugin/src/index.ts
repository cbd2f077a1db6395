import { Halo } from "halo-cache";
import { embedded } from "halo-cache/worker";

export { HaloDirectory, HaloEntrypoint, HaloReplica } from "halo-cache/worker";

const halo = new Halo({ binding: embedded });

export default {
  fetch: async () => Response.json(await halo.increment("visits")),
};

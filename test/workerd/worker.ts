// The Worker of the tests in workerd. Vitest loads a module over a connection that belongs to one object, so objects that
// load their own code would fail. Here, all code is loaded at the start.

import { Directory } from "../../durable/directory/directory.ts";
import { CacheReplica } from "../../durable/object/cache-replica.ts";

export { default, HaloEntrypoint } from "../../worker/index.ts";
export { CacheReplica as HaloReplica, Directory as HaloDirectory };

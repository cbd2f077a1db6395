// The Worker of the tests in workerd. It exports the classes with their full types, and is the prebundle's entry.

export { CacheReplica as HaloReplica, Directory as HaloDirectory } from "../../durable/index.ts";
export { default, HaloEntrypoint, HaloKV } from "../../worker/kv.ts";

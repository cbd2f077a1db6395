// The Worker of the tests in workerd. It exports the classes with their full types, and is the prebundle's entry.

export { Directory as HaloDirectory, ReplicaObject as HaloReplica } from "../../durable/index.ts";
export { default, HaloEntrypoint, HaloKV } from "../../worker/kv.ts";

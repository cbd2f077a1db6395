// The entry point `halo-cache/kv`.

export { finishKVMigration, type KVJob, type KVProgress, migrateKV } from "./jobs.ts";
export { haloKV } from "./namespace.ts";
export type * from "./types.ts";

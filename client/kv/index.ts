// The entry point `halo-cache/kv`.

export {
  finishKVMigration,
  type KVJob,
  type KVMigrationStatus,
  type KVProgress,
  kvMigrationStatus,
  migrateKV,
} from "./jobs.ts";
export type { KeyResult } from "./key-sync.ts";
export { haloKV } from "./namespace.ts";
export type * from "./types.ts";

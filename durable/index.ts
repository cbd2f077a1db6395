// The Durable Object classes that a Worker exports. Besides these, worker/ imports only durable/wire/.

export { Directory } from "./directory/directory.ts";
export { CacheReplica } from "./object/cache-replica.ts";

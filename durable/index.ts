// The Durable Object classes that a Worker exports. Besides these, worker/ imports only durable/wire/.

export { Directory } from "./directory/directory.ts";
export { ReplicaObject } from "./object/replica-object.ts";

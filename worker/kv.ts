// The entry point `halo-cache/kv/worker`: `halo-cache/worker` with the entrypoint that replaces a KV binding. It is
// separate, so that other Workers do not contain the client.

export * from "./index.ts";
export { default } from "./index.ts";
export { HaloKV } from "./kv-entrypoint.ts";

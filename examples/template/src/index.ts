// The whole Worker is Halo: its HTTP API, its console at /console, its sweep, and the entrypoint for other Workers.

export { default, HaloDirectory, HaloEntrypoint, HaloReplica } from "halo-cache/worker";

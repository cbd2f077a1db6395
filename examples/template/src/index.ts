// The whole Worker is Halo: its HTTP API, its console at /console, its health
// check and its entrypoint.

export {
  default,
  HaloAdmin,
  HaloDirectory,
  HaloEntrypoint,
  HaloReplica,
} from "halo-cache/worker";

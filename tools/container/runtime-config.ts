// The configuration of workerd, in the text format of Cap'n Proto (`workerd.capnp` in the package `workerd`). The build
// writes it once. Settings come from the environment; port and directory are options of the program (runtime.ts).

import { SETTING_NAMES } from "../../settings/read.ts";
import type { WorkerConfig } from "../local/worker-config.ts";

/**
 * The source of a Worker that implements a Cache API that keeps nothing. Halo uses that API to share near cache entries
 * between isolates, but a container has only one isolate. workerd sends GET, PUT and PURGE requests to this Worker, and
 * expects these replies.
 */
const EMPTY_CACHE = `export default {
  async fetch(request) {
    await request.arrayBuffer();
    const status = { GET: 504, PUT: 204 }[request.method] ?? 404;
    return new Response(null, { status, headers: { "CF-Cache-Status": "MISS" } });
  },
};`;

export function runtimeConfig({ name, compatibilityDate, compatibilityFlags, classes }: WorkerConfig): string {
  const bindings = SETTING_NAMES.map((setting) => `(name = "${setting}", fromEnvironment = "${setting}")`);
  // A replica uses these two bindings to check whether the volume is nearly full (replica.ts).
  bindings.push(
    '(name = "DATABASES", service = "databases")',
    `(name = "REPLICA_FOLDER", text = "${name}-HaloReplica")`,
  );
  // Each `uniqueKey` names a directory of databases. Miniflare uses the same keys, so `npm start` can use this data.
  const namespaces = classes.map((each) => `(className = "${each}", uniqueKey = "${name}-${each}", enableSql = true)`);
  return `using Workerd = import "/workerd/workerd.capnp";

const config :Workerd.Config = (
  # With this style, the Worker gets the request's target as its URL, and checks Host itself (request-url.ts).
  sockets = [(name = "http", http = (style = proxy), service = "halo")],
  services = [
    (name = "halo", worker = (
      modules = [(name = "worker.mjs", esModule = embed "worker.mjs")],
      compatibilityDate = "${compatibilityDate}",
      compatibilityFlags = ${JSON.stringify(compatibilityFlags)},
      bindings = [${bindings.join(", ")}],
      durableObjectNamespaces = [${namespaces.join(", ")}],
      durableObjectStorage = (localDisk = "databases"),
      cacheApiOutbound = "cache",
    )),
    (name = "cache", worker = (
      modules = [(name = "cache.mjs", esModule = ${JSON.stringify(EMPTY_CACHE)})],
      compatibilityDate = "${compatibilityDate}",
    )),
    (name = "databases", disk = (writable = true)),
    # A server that a setting names may be in the operator's own network.
    (name = "internet", network = (allow = ["public", "private"], tlsOptions = (trustBrowserCas = true))),
  ],
);
`;
}

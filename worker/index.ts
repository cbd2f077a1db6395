// The entry point `halo-cache/worker`.

import { haloConsole } from "./console.ts";
import { createHandler } from "./fetch-handler.ts";
import { haloProxy } from "./proxy.ts";

export { HaloAdmin } from "./admin-entrypoint.ts";
export { embedded, HaloDirectory, HaloEntrypoint, HaloReplica, scheduled } from "./exports.ts";
export { createHandler, type HandlerContext, type HandlerOptions } from "./fetch-handler.ts";

// Marked as pure, so that the bundle of a Worker that only exports the classes leaves it out.
/** The handler of a Worker that is only Halo, with the console and the proxy. In an application, use `createHandler`. */
export default /* @__PURE__ */ createHandler({ console: haloConsole, proxy: haloProxy });

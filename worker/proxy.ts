// The entry point `halo-cache/proxy`.

import { cachingProxy } from "./proxy/middleware.ts";
import type { HttpParts } from "./public-app.ts";

/** The type of {@link haloProxy}. */
export interface HaloProxy {
  /** The option of `createHandler` that takes this value. */
  readonly option: "proxy";
  /** @internal */
  readonly middleware: HttpParts["proxy"];
}

/**
 * The reverse proxy, for the option `proxy` of `createHandler`. The setting `HALO_ORIGIN` turns it on.
 *
 * @example
 * ```ts
 * import { haloProxy } from "halo-cache/proxy";
 * import { createHandler } from "halo-cache/worker";
 *
 * export default createHandler({ proxy: haloProxy });
 * ```
 */
export const haloProxy: HaloProxy = { option: "proxy", middleware: cachingProxy };

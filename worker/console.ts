// The entry point `halo-cache/console`.

import files from "./admin/console/dist/console.txt";
import { createConsole } from "./admin/console/serve-console.ts";
import type { HttpParts } from "./public-app.ts";

/** The type of {@link haloConsole}. */
export interface HaloConsole {
  /** The option of `createHandler` that takes this value. */
  readonly option: "console";
  /** @internal */
  createRoutes(): HttpParts["console"];
}

/**
 * The console, for the option `console` of `createHandler`.
 *
 * @example
 * ```ts
 * import { haloConsole } from "halo-cache/console";
 * import { createHandler } from "halo-cache/worker";
 *
 * export default createHandler({ basePath: "/cache", console: haloConsole });
 * ```
 */
export const haloConsole: HaloConsole = { option: "console", createRoutes: () => createConsole(files) };

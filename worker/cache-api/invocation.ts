// Connects allowance.ts to the runtime.

// A named import of `tracing` would fail in the runtime of an older Wrangler.
import * as workers from "cloudflare:workers";
import { allowances } from "./allowance.ts";

/** Returns the allowance of the running invocation. A new one starts with the given number of calls of each kind. */
export const allowance = allowances(() => workers.tracing?.getActiveSpan?.());

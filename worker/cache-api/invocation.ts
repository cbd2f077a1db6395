// Connects allowance.ts to the runtime.

// A named import of `tracing` would fail in the runtime of an older Wrangler.
import * as workers from "cloudflare:workers";
import { allowances } from "./allowance.ts";

/** Returns the allowance of the running invocation. */
export const allowance = allowances({
  activeSpan: () => workers.tracing?.getActiveSpan?.(),
  createMarker() {
    // It is never accepted, so it opens no connection, and does not keep its request alive.
    const socket = new WebSocketPair()[0];
    return () => socket.readyState;
  },
});

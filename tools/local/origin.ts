// An HTTP server on loopback, as the origin of a local proxy.

import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { LOOPBACK } from "./ports.ts";

export interface Origin {
  readonly url: string;
  stop(): void;
}

/** Starts the server. With `port` 0, the system chooses a port. */
export async function startOrigin(answer: RequestListener, port = 0): Promise<Origin> {
  // Never closes an idle connection. The proxy may be sending a request on it just then, and that request would fail.
  const server = createServer({ keepAliveTimeout: 0 }, answer).listen(port, LOOPBACK);
  await once(server, "listening");
  return {
    url: `http://${LOOPBACK}:${(server.address() as AddressInfo).port}`,
    stop: () => server.close().closeAllConnections(),
  };
}

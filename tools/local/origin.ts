// An HTTP server on loopback, as the origin of a local proxy.

import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { LOOPBACK } from "./ports.ts";

export interface Origin {
  readonly url: string;
  stop(): void;
}

/** `port`: 0 lets the system choose. */
export async function startOrigin(answer: RequestListener, port = 0): Promise<Origin> {
  // Race: a server that closes an idle connection breaks the request that the proxy is just sending on it.
  const server = createServer({ keepAliveTimeout: 0 }, answer).listen(port, LOOPBACK);
  await once(server, "listening");
  return {
    url: `http://${LOOPBACK}:${(server.address() as AddressInfo).port}`,
    stop: () => server.close().closeAllConnections(),
  };
}

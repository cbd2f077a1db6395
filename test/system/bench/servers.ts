// Loopback servers for tests of the load generator. Each closes at the end of its test.

import { once } from "node:events";
import { createServer as createHttpServer, type IncomingMessage, type ServerResponse } from "node:http";
import { type AddressInfo, createServer as createTcpServer, type Server, type Socket } from "node:net";
import { onTestFinished } from "vitest";
import type { LoadTarget } from "../../../tools/load/workload.ts";

const LOOPBACK = "127.0.0.1";

/** A server that sends exactly what `talk` writes. */
export async function tcpServer(talk: (socket: Socket) => void): Promise<LoadTarget> {
  const sockets = new Set<Socket>();
  const server = createTcpServer((socket) => {
    sockets.add(socket);
    // Some tests break the connection on purpose.
    socket.on("error", () => socket.destroy());
    talk(socket);
  });
  server.listen(0, LOOPBACK);
  await once(server, "listening");
  onTestFinished(async () => {
    for (const socket of sockets) socket.destroy();
    server.close();
    await once(server, "close");
  });
  return urlOf(server);
}

export async function httpServer(
  handle: (request: IncomingMessage, response: ServerResponse) => void,
): Promise<LoadTarget> {
  const server = createHttpServer(handle);
  server.listen(0, LOOPBACK);
  await once(server, "listening");
  onTestFinished(async () => {
    server.closeAllConnections();
    server.close();
    await once(server, "close");
  });
  return urlOf(server);
}

/** A port that refuses connections. */
export async function refusingTarget(): Promise<LoadTarget> {
  const server = createTcpServer();
  server.listen(0, LOOPBACK);
  await once(server, "listening");
  const target = urlOf(server);
  server.close();
  await once(server, "close");
  return target;
}

function urlOf(server: Server): LoadTarget {
  return { url: `http://${LOOPBACK}:${(server.address() as AddressInfo).port}` };
}

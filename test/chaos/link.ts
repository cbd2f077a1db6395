// The proxy through which one process calls another. It listens on loopback and forwards each connection to the current
// port of the called process. Requests and replies have separate routes. So a one-way cut can deliver requests and lose
// their replies, or the reverse.

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { LOOPBACK } from "../../tools/local/ports.ts";
import { Pipe } from "./pipe.ts";
import type { Route } from "./route.ts";

export class Link {
  readonly port: number;
  /** The port of the called process. Undefined until that process has registered. */
  targetPort: number | undefined;
  readonly #server: Server;
  readonly #connections = new Set<Connection>();

  private constructor(server: Server, requests: Route, replies: Route, targetAddress: string) {
    this.#server = server;
    this.port = (server.address() as AddressInfo).port;
    server.on("connection", (caller) => {
      const connection = new Connection(caller, requests, replies, targetAddress, () => this.targetPort);
      this.#connections.add(connection);
      connection.whenClosed(() => this.#connections.delete(connection));
    });
  }

  static async open(requests: Route, replies: Route, targetAddress = LOOPBACK): Promise<Link> {
    const server = createServer({ noDelay: true, allowHalfOpen: true });
    server.listen(0, LOOPBACK);
    await once(server, "listening");
    return new Link(server, requests, replies, targetAddress);
  }

  /** Breaks every connection for both sides. Returns the number of connections. */
  breakConnections(): number {
    const broken = [...this.#connections];
    for (const connection of broken) connection.close();
    return broken.length;
  }

  close(): void {
    this.#server.close();
    this.breakConnections();
  }
}

class Connection {
  readonly #caller: Socket;
  readonly #targetAddress: string;
  readonly #targetPort: () => number | undefined;
  readonly #requests: Pipe;
  readonly #replies: Pipe;
  #target: Socket | undefined;
  #onClosed: () => void = () => undefined;
  #isClosed = false;

  constructor(
    caller: Socket,
    requests: Route,
    replies: Route,
    targetAddress: string,
    targetPort: () => number | undefined,
  ) {
    this.#caller = caller;
    this.#targetAddress = targetAddress;
    this.#targetPort = targetPort;
    this.#requests = new Pipe(requests, {
      source: () => this.#caller,
      destination: () => this.#target,
      onArrival: (frame) => (frame === "open" ? this.#open() : this.close()),
    });
    this.#replies = new Pipe(replies, {
      source: () => this.#target,
      destination: () => this.#caller,
      onArrival: () => this.close(),
    });
    this.#requests.send({ kind: "open" });
    forward(caller, this.#requests);
  }

  whenClosed(listener: () => void): void {
    this.#onClosed = listener;
  }

  #open(): void {
    const port = this.#targetPort();
    if (port === undefined) {
      this.#replies.send({ kind: "reset" });
      return;
    }
    this.#target = connect({ host: this.#targetAddress, port, noDelay: true, allowHalfOpen: true });
    forward(this.#target, this.#replies);
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#requests.close();
    this.#replies.close();
    breakOff(this.#caller);
    if (this.#target !== undefined) breakOff(this.#target);
    this.#onClosed();
  }
}

/**
 * Resets the connection, so that the other side sees an error instead of a normal end. If the end has already been
 * written, this destroys the socket instead. Node 24 fails to reset such a socket (EINVAL), never closes it, and loops
 * for ever at exit.
 */
export function breakOff(socket: Socket): void {
  if (socket.writableEnded) socket.destroy();
  else socket.resetAndDestroy();
}

/** Turns each event of the socket into a frame of the pipe. */
function forward(socket: Socket, pipe: Pipe): void {
  socket.on("data", (bytes: Buffer) => pipe.send({ kind: "data", bytes }));
  socket.once("end", () => pipe.send({ kind: "end" }));
  // This handler only keeps the error from being thrown. A "close" event follows, and sends the reset.
  socket.on("error", () => undefined);
  socket.once("close", () => pipe.send({ kind: "reset" }));
}

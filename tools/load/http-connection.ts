// One keep-alive connection to an HTTP server, for one request at a time. It connects at the first request, and again
// after the connection broke. It never repeats a request, because only the caller knows whether that is safe. It
// returns failures instead of throwing them.
//
// undici does the work. It needs about 30 µs of CPU time for each request, and the cheapest Worker needs 75. So the
// server limits the rate, not this client.

import type { IncomingHttpHeaders } from "node:http";
import type { Socket } from "node:net";
import { buildConnector, Client, type Dispatcher } from "undici";
import { HttpReply } from "./http-reply.ts";
import type { HttpFailure, LoadRequest, LoadTarget } from "./workload.ts";

/**
 * The default timeout of a request. It is longer than any pause of a loaded server, but short enough to end a benchmark
 * when the server is dead.
 */
const TIMEOUT_MS_DEFAULT = 10_000;
/** How long an idle connection stays open. It is long, because some benchmarks pause until the objects hibernate. */
const KEEP_ALIVE_MS = 600_000;

export class HttpConnection {
  readonly #target: LoadTarget;
  readonly #connect: buildConnector.connector;
  readonly #client: Client;
  readonly #timer: NodeJS.Timeout;
  /**
   * The socket that `open` has connected for the first request. It is undefined if `open` has not connected, and once
   * undici has taken the socket over.
   */
  #socket: Socket | undefined;
  /** Controls the request that waits for its reply. It is undefined between requests. */
  #running: Dispatcher.DispatchController | undefined;

  constructor(
    target: LoadTarget,
    { timeoutMs = TIMEOUT_MS_DEFAULT }: { readonly timeoutMs?: number | undefined } = {},
  ) {
    this.#target = target;
    this.#connect = buildConnector({ timeout: timeoutMs });
    this.#client = new Client(new URL(target.url).origin, {
      // Turns off undici's timeouts for headers and body, which are only accurate to a second. `#timer` replaces them.
      ...{ headersTimeout: 0, bodyTimeout: 0, keepAliveTimeout: KEEP_ALIVE_MS },
      connect: (options, callback) => {
        const socket = this.#socket;
        this.#socket = undefined;
        if (socket === undefined) this.#connect(options, callback);
        // undici ignores `callback` until this function has returned, so this calls it later.
        else queueMicrotask(() => callback(null, socket));
      },
    });
    // All requests share one timer and refresh it. That is much cheaper than a new timer for each.
    this.#timer = setTimeout(() => this.#running?.abort(new TimeoutError(timeoutMs)), timeoutMs).unref();
  }

  /** Connects before the first request. If that fails, the first request tries again. */
  async open(): Promise<void> {
    const { protocol, host, hostname, port } = new URL(this.#target.url);
    const address = { protocol, host, hostname: hostname.replace(/^\[|\]$/g, ""), port };
    await new Promise<void>((resolve) => {
      this.#connect(address, (_error, socket) => {
        this.#socket = socket ?? undefined;
        resolve();
      });
    });
  }

  /** Sends a request and reads its reply. Wait for the reply before the next call. */
  async request({ method, path, headers, body }: LoadRequest): Promise<HttpReply | HttpFailure> {
    return await new Promise((resolve) => {
      let status = 0;
      let received: IncomingHttpHeaders = {};
      const chunks: Buffer[] = [];
      const request = { method, path, headers: { ...this.#target.headers, ...headers }, body };
      this.#client.dispatch(request as Dispatcher.DispatchOptions, {
        onRequestStart: (controller) => {
          this.#running = controller;
          this.#timer.refresh();
        },
        // After an interim reply, such as 103, undici calls this again for the final one.
        onResponseStart: (_controller, statusCode, headers) => {
          status = statusCode;
          received = headers;
        },
        onResponseData: (_controller, chunk) => chunks.push(chunk),
        onResponseEnd: () => {
          this.#running = undefined;
          resolve(new HttpReply(status, received, Buffer.concat(chunks)));
        },
        onResponseError: (_controller, error) => {
          const isSent = this.#running !== undefined;
          this.#running = undefined;
          const reason = error instanceof TimeoutError ? "timeout" : isSent ? "broken" : "refused";
          resolve({ kind: "failure", reason, detail: error.message });
        },
      });
    });
  }

  /** Returns the reply to a request. Throws if there is none, or if its status is not in `expected`. */
  async ask(request: LoadRequest, expected: readonly number[]): Promise<HttpReply> {
    const outcome = await this.request(request);
    if (outcome.kind === "reply" && expected.includes(outcome.status)) return outcome;
    const found =
      outcome.kind === "reply" ? `${outcome.status} ${outcome.text()}` : `${outcome.reason}, ${outcome.detail}`;
    throw new Error(`${request.method} ${request.path}: ${found}, expected ${expected.join(" or ")}`);
  }

  /** Closes the connection for good. A running request fails as `broken`. */
  close(): void {
    clearTimeout(this.#timer);
    this.#socket?.destroy();
    void this.#client.destroy();
  }
}

class TimeoutError extends Error {
  constructor(timeoutMs: number) {
    super(`no reply in ${timeoutMs} ms`);
  }
}

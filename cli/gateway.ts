// Serves a cluster's API on loopback, for the console, with the permissions of the command.
//
// Invariant: a request reaches the cluster only if it has this run's random token in its Authorization header. Other
// users of this machine do not know the token. A browser never adds that header by itself, so other web pages cannot
// borrow it. Requests that name another host (DNS rebinding) or come from another origin are refused first.

import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import type { Fetch } from "../client/wire/transport.ts";
import { type ProblemSlug, problem } from "../common/http/problem.ts";
import { equalsInConstantTime } from "../worker/auth/constant-time.ts";
import { problemReply } from "../worker/router/replies.ts";
import { CliError, EXIT } from "./exit.ts";

export interface Upstream {
  readonly url: string;
  readonly token: string;
  readonly fetch: Fetch;
}

export interface GatewayOptions {
  /** Default: a free port. */
  readonly port?: number | undefined;
  /** Answers requests for paths outside the API, which need no token. */
  readonly page: (request: Request) => Response | Promise<Response>;
}

export interface Gateway {
  readonly url: string;
  readonly token: string;
  close(): Promise<void>;
}

const HOST = "127.0.0.1";
const API_PATH = /^\/(?:(?:admin\/)?v1\/|metrics$)/;
/** Headers that describe one connection or the browser, or that `fetch` has already applied to the body. */
const UNFORWARDED =
  /^(?:host|connection|keep-alive|upgrade|expect|te|trailer|transfer-encoding|accept-encoding|content-encoding|(?:set-)?cookie|origin|referer|(?:proxy|sec|access-control|mf|cf)-.*)$/;

/** Throws a `CliError` if the port is in use. */
export async function openGateway(upstream: Upstream, { port = 0, page }: GatewayOptions): Promise<Gateway> {
  const token = randomBytes(32).toString("base64url");
  const server = createServer((request, response) => {
    const gone = new AbortController();
    response.once("close", () => gone.abort());
    answer(request, gone.signal)
      .then((reply) => send(reply, response))
      .catch(() => response.destroy());
  });

  async function answer(request: IncomingMessage, signal: AbortSignal): Promise<Response> {
    const { host = "", origin, authorization = "" } = request.headers;
    // Any port is accepted, so that a tunnel can forward another one.
    if (!/^(?:127\.0\.0\.1|localhost)(?::\d+)?$/.test(host)) return refusal("forbidden", `expected the host ${HOST}`);
    if (origin !== undefined && origin !== `http://${host}`) return refusal("forbidden", "expected the same origin");
    // The parser resolves dot segments, so the path that is checked is the path that is forwarded.
    const url = new URL(request.url ?? "/", `http://${host}`);
    if (!API_PATH.test(url.pathname)) {
      return await page(new Request(url, { method: request.method ?? "GET", headers: forwarded(request) }));
    }
    if (!equalsInConstantTime(authorization, `Bearer ${token}`))
      return refusal("unauthorized", "expected the token of the link that the command has printed");
    return await forward(upstream, request, url, signal);
  }

  await once(server.listen(port, HOST), "listening").catch(({ code }: NodeJS.ErrnoException) => {
    throw new CliError(EXIT.failed, `cannot listen on ${HOST}:${port} (${code}): choose another port`);
  });
  return {
    url: `http://${HOST}:${(server.address() as AddressInfo).port}`,
    token,
    async close() {
      server.close().closeAllConnections();
      await once(server, "close");
    },
  };
}

/**
 * Sends a request to the cluster. Rejects if the cluster does not reply. The gateway then closes the browser's
 * connection without a status, because the outcome is unknown.
 */
function forward(upstream: Upstream, request: IncomingMessage, url: URL, signal: AbortSignal): Promise<Response> {
  const { method = "GET", headers } = request;
  const hasBody = headers["transfer-encoding"] !== undefined || Number(headers["content-length"] ?? 0) > 0;
  return upstream.fetch(`${upstream.url}${url.pathname}${url.search}`, {
    method,
    headers: { ...forwarded(request), authorization: `Bearer ${upstream.token}` },
    body: hasBody ? Readable.toWeb(request) : null,
    duplex: "half",
    redirect: "manual",
    signal,
  } as RequestInit);
}

function forwarded({ headers }: IncomingMessage): Record<string, string> {
  const kept = Object.entries(headers).filter(([name]) => !UNFORWARDED.test(name));
  return Object.fromEntries(kept.map(([name, value]) => [name, String(value)]));
}

async function send({ status, headers, body }: Response, response: ServerResponse): Promise<void> {
  for (const [name, value] of headers) if (!UNFORWARDED.test(name)) response.setHeader(name, value);
  // Removes the Content-Length of a compressed reply, because `fetch` has decompressed the body.
  if (headers.has("Content-Encoding") || headers.has("MF-Content-Encoding")) response.removeHeader("Content-Length");
  response.writeHead(status);
  if (body === null) response.end();
  else await pipeline(body, response);
}

function refusal(slug: ProblemSlug, detail: string): Response {
  return problemReply(problem(slug, detail));
}

// The interface of a load run. A workload creates the requests and checks every reply. An unexpected reply counts as an
// error. Errors are usually faster than right answers, so counting them as answers would improve the figures.

import type { HttpReply } from "./http-reply.ts";

/** An HTTP server. */
export interface LoadTarget {
  /** The server's origin, such as `http://127.0.0.1:8787`. Requests have their own paths. */
  readonly url: string;
  /** Headers for every request. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
}

export interface LoadRequest {
  readonly method: string;
  /** Path and query, percent-encoded. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly body?: string | Uint8Array | undefined;
}

/**
 * Creates requests and checks replies. A lane is one connection, numbered from 0, with one request at a time. So a key
 * that belongs to one lane has only one writer. A workload may add its own fields to requests.
 */
export interface Workload<Request extends LoadRequest = LoadRequest> {
  /** The lane's next request; undefined ends the lane. */
  next(lane: number): Request | undefined;
  /** Returns what is wrong with the reply, or undefined if it is right. */
  check(request: Request, reply: HttpReply, lane: number): string | undefined;
  /** Called if there was no reply. The server may still have processed the request. */
  failed?(request: Request, failure: HttpFailure, lane: number): void;
}

/** The result of a load run. `count` and the latencies cover only right replies. */
export interface LoadResult {
  readonly count: number;
  /** Wrong replies, broken connections, timeouts and, in an open loop, requests that were never sent. */
  readonly errors: number;
  /** Descriptions of the first errors. */
  readonly errorSamples: readonly string[];
  /** Time from the first request to the last reply. */
  readonly seconds: number;
  readonly rps: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
  /** CPU time of this process during the run, which is the cost of the generator itself. */
  readonly cpuSeconds: number;
}

/** Why there is no reply. Only after `refused` is it certain that the server did not process the request. */
export interface HttpFailure {
  readonly kind: "failure";
  readonly reason: "refused" | "broken" | "timeout";
  readonly detail: string;
}

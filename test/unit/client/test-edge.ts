// A `fetch` in front of the test Halo, which runs the real edge and a real replica. It records the requests, and makes
// them fail by script. The cluster follows `Date.now()`, so fake timers move its clock.

import { type Fetch, type HaloRequest, type HaloResponse, readBytes } from "../../../client/wire/transport.ts";
import { createTestHalo } from "../../../testing/index.ts";

/** A scripted failure of a request. `lost` and `applies`: the request is executed, but its reply does not arrive. */
export type Failure =
  | "refused"
  | "lost"
  | "hang"
  | { readonly status: number; readonly slug?: string; readonly retryAfter?: number; readonly applies?: boolean };

/** A scripted result of an operation in a batch. With `unknown-outcome`, the operation is executed. */
interface ItemFailure {
  readonly status: number;
  readonly problem: string;
}

export interface Seen {
  readonly method: string;
  readonly path: string;
  readonly headers: Headers;
  readonly body: Uint8Array;
}

export class TestEdge {
  readonly token = "token-of-the-tests";
  readonly seen: Seen[] = [];
  /** A client of the same cluster. Its requests are not recorded and do not fail. */
  readonly direct = createTestHalo();
  /** By key: the results that operations of a batch get before they succeed. */
  readonly itemFailures = new Map<string, ItemFailure[]>();
  readonly #failures: (Failure | undefined)[] = [];

  readonly fetch: Fetch = async (url, init) => {
    const request = new Request(url, init);
    const { pathname, search } = new URL(request.url);
    const { method, headers } = request;
    const [path, body] = [`${pathname}${search}`, new Uint8Array(await request.arrayBuffer())];
    this.seen.push({ method, path, headers, body });
    const failure = this.#failures.shift();
    if (failure === "refused") throw new TypeError("fetch failed");
    if (failure === "hang") return await untilAborted(init.signal);
    if (typeof failure === "object" && failure.applies !== true) return failureReply(failure);
    // A binding needs no token, so the cluster does not check it.
    if (headers.get("Authorization") !== `Bearer ${this.token}`)
      return failureReply({ status: 401, slug: "unauthorized" });
    const reply = await this.#forward({
      method: method as HaloRequest["method"],
      path,
      headers: Object.fromEntries(headers),
      body: request.body === null ? undefined : body,
    });
    if (failure === "lost") throw new TypeError("socket hang up");
    if (failure !== undefined) return failureReply(failure);
    return new Response(reply.body instanceof Uint8Array && reply.body.length === 0 ? null : reply.body, reply);
  };

  /** Failures of the next requests, one for each. Undefined lets that request succeed. */
  failNext(...failures: readonly (Failure | undefined)[]): void {
    this.#failures.push(...failures);
  }

  get requests(): string[] {
    return this.seen.map(({ method, path }) => `${method} ${path}`);
  }

  /** The stored value as text. Undefined: there is none. */
  async text(key: string): Promise<string | undefined> {
    const stream = await this.direct.getStream(key);
    return stream && (await new Response(stream).text());
  }

  /** The token of the lock's holder. Undefined: the lock is free. */
  async holder(name: string): Promise<number | undefined> {
    return (await this.direct.lock(name).inspect())?.token;
  }

  async #forward(request: HaloRequest): Promise<HaloResponse> {
    const { binding } = this.direct;
    if (request.path !== "/v1/batch" || this.itemFailures.size === 0) return await binding.request(request);
    const batch = (await new Response(request.body).json()) as { operations: { key: string }[] };
    const failures = batch.operations.map(({ key }) => this.itemFailures.get(key)?.shift());
    const isExecuted = failures.map((failure) => failure === undefined || failure.problem === "unknown-outcome");
    const operations = batch.operations.filter((_, at) => isExecuted[at]);
    let executed: unknown[] = [];
    let headers: HaloResponse["headers"] = { "content-type": "application/json" };
    if (operations.length > 0) {
      const reply = await binding.request({ ...request, body: encoded({ ...batch, operations }) });
      if (reply.status !== 200) return reply;
      executed = JSON.parse(new TextDecoder().decode(await readBytes(reply.body))).results;
      headers = reply.headers;
    }
    const results = failures.map((failure, at) => {
      const result = isExecuted[at] ? executed.shift() : undefined;
      return failure ?? result;
    });
    return { status: 200, headers, body: encoded({ results }) };
  }
}

function encoded(json: unknown) {
  return new TextEncoder().encode(JSON.stringify(json));
}

function untilAborted(signal: AbortSignal | null | undefined): Promise<never> {
  return new Promise((_, reject) => signal?.addEventListener("abort", () => reject(signal.reason), { once: true }));
}

/** Without a slug, the reply is the error page of a proxy. */
function failureReply({ status, slug, retryAfter }: Exclude<Failure, string>): Response {
  const headers = new Headers(retryAfter === undefined ? {} : { "Retry-After": String(retryAfter) });
  if (slug === undefined) return new Response("<html>", { status, headers });
  headers.set("Content-Type", "application/problem+json");
  return Response.json(
    { type: `/problems/${slug}`, title: slug, status, detail: `a scripted ${slug}` },
    { status, headers },
  );
}

// GET /admin/v1/events: the cluster's state and its changes, as server-sent events (WHATWG HTML, section 9.2). Clients
// read them with `fetch`, because `EventSource` cannot send a token. Replicas are asked only when the client reads on.
// A stream ends after a few minutes, and the client opens another.

import { problem } from "../../../common/http/problem.ts";
import { OBSERVING } from "../../../settings/principal.ts";
import type { EdgeDeps } from "../../router/context.ts";
import { lazyBody } from "../../router/lazy-body.ts";
import { problemReply } from "../../router/replies.ts";
import { route } from "../../router/route.ts";
import { type ClusterChange, type ClusterView, type EventsEnd, eventsQuerySchema } from "../admin-schemas.ts";
import { EVENTS_INTERVAL_MS_DEFAULT } from "../event-interval.ts";
import { changesBetween } from "./cluster-changes.ts";
import { readClusterView } from "./cluster-view.ts";

/** The longest stream. It is bounded so that a forgotten tab does not keep one isolate busy for ever. */
export const STREAM_MS_MAX = 5 * 60_000;
/** The most calls to objects in one stream. On the free plan, the platform stops a request after 1,000 calls. */
export const STREAM_CALLS_MAX = 900;
/** Calls for one view in addition to those to the replicas: for the topology and for the health. */
const DIRECTORY_CALLS = 2;
/**
 * On the free plan, a stream waits this long for each call that a view takes. That makes 14,400 calls a day, of the
 * account's 100,000.
 */
const FREE_PLAN_MS_PER_CALL = 6_000;
/**
 * The longest silence in a stream. After that, a comment shows that the stream is alive, because proxies close silent
 * connections.
 */
export const HEARTBEAT_MS = 4_000;
/**
 * How long a client waits before it opens the next stream. Up to half as much is added at random, so that clients
 * spread out.
 */
const RETRY_MS = 500;

const encoder = new TextEncoder();

export const eventRoutes = [
  route({
    method: "GET",
    path: "/admin/v1/events",
    id: "watchCluster",
    summary: "Streams the cluster's state and its changes as server-sent events.",
    scope: OBSERVING,
    query: eventsQuerySchema,
    responses: {
      200: {
        description: "The stream sends `cluster` (ClusterView) and `change` (ClusterChange) events, then `end`.",
        body: "events",
      },
    },
    problems: ["too-many-streams"],
    handler(c) {
      const { deps } = c.var;
      const query = c.req.valid("query");
      const intervalMs = Number(query.interval_ms ?? EVENTS_INTERVAL_MS_DEFAULT);
      const stream = deps.streams.open(deps.principal.id, deps.now());
      if (stream === undefined) {
        const { max, ofOneMax } = deps.streams.limits;
        const detail = `this isolate serves at most ${ofOneMax} streams of one token, and ${max} in all; retry later, or read /admin/v1/cluster`;
        return problemReply(problem("too-many-streams", detail), { "Retry-After": "5" });
      }
      const watch = new Watch(deps, stream, intervalMs);
      // Replicas are asked only when the client reads.
      const body = lazyBody("stream.events", watch);
      return new Response(body, {
        headers: {
          "Content-Type": "text/event-stream",
          // `no-transform` forbids compression, because a compressing proxy would buffer the events.
          "Cache-Control": "no-store, no-transform",
          "X-Content-Type-Options": "nosniff",
        },
      });
    },
  }),
];

/** Produces the events of one stream. */
class Watch {
  readonly #deps: EdgeDeps;
  readonly #stream: symbol;
  readonly #intervalMs: number;
  readonly #startMs: number;
  #calls = 0;
  #last: ClusterView | undefined;
  #nextMs: number;
  #sentMs: number;
  #cancelWait: () => void = () => undefined;
  #isCancelled = false;

  constructor(deps: EdgeDeps, stream: symbol, intervalMs: number) {
    this.#deps = deps;
    this.#stream = stream;
    this.#intervalMs = intervalMs;
    this.#startMs = deps.now();
    this.#nextMs = this.#startMs;
    this.#sentMs = this.#startMs;
  }

  /** Waits until the next event is due, and sends it. */
  async pull(controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> {
    const text = await this.#next();
    // The client may have disconnected while the replicas were asked.
    if (this.#isCancelled) return;
    const nowMs = this.#deps.now();
    this.#sentMs = nowMs;
    this.#deps.streams.read(this.#stream, nowMs);
    controller.enqueue(encoder.encode(text));
    if (!this.#isOver(nowMs)) return;
    this.#deps.streams.close(this.#stream);
    controller.enqueue(encoder.encode(event("end", { recordedAt: nowMs, reason: "come again: a stream is bounded" })));
    controller.close();
  }

  cancel(): void {
    this.#isCancelled = true;
    this.#cancelWait();
    this.#deps.streams.close(this.#stream);
  }

  async #next(): Promise<string> {
    const heartbeatMs = this.#sentMs + HEARTBEAT_MS;
    await this.#until(Math.min(this.#nextMs, heartbeatMs));
    if (this.#isCancelled) return "";
    const nowMs = this.#deps.now();
    if (nowMs < this.#nextMs) return ": still here\n\n";
    const view = withPlanInterval(await readClusterView(this.#deps), this.#deps);
    // The next view is due one interval after this one, so a slow client skips views instead of getting all of them
    // late.
    this.#nextMs = nowMs + this.#intervalAfter(view, nowMs);
    this.#calls += callsOf(view);
    const last = this.#last;
    this.#last = view;
    if (last === undefined) return `retry: ${this.#retryMs()}\n\n${event("cluster", view)}`;
    const changes = changesBetween(last, view).map((change) => event("change", change));
    return [...changes, event("cluster", view)].join("");
  }

  /**
   * Returns the time until the next view. On the free plan, a stream that is opened while the cluster changes starts
   * with short intervals. They double up to the plan's interval, because the change may be stuck.
   */
  #intervalAfter({ planIntervalMs = 0, moves, underReplicated }: ClusterView, nowMs: number): number {
    const isChanging = moves.pending.length + moves.cancelled.length + underReplicated.length > 0;
    return Math.max(this.#intervalMs, isChanging ? Math.min(planIntervalMs, nowMs - this.#startMs) : planIntervalMs);
  }

  #isOver(nowMs: number): boolean {
    const isTooLong = nowMs - this.#startMs >= STREAM_MS_MAX;
    return isTooLong || (this.#last !== undefined && this.#calls + callsOf(this.#last) > STREAM_CALLS_MAX);
  }

  #until(atMs: number): Promise<void> {
    const waitMs = atMs - this.#deps.now();
    if (waitMs <= 0) return Promise.resolve();
    return new Promise((resolve) => {
      const cancel = this.#deps.timers.after(waitMs, resolve);
      this.#cancelWait = () => {
        cancel();
        resolve();
      };
    });
  }

  #retryMs(): number {
    return Math.round(RETRY_MS * (1 + this.#deps.random() / 2));
  }
}

function withPlanInterval(view: ClusterView, { settings }: EdgeDeps): ClusterView {
  return settings.HALO_PLAN === "free" ? { ...view, planIntervalMs: callsOf(view) * FREE_PLAN_MS_PER_CALL } : view;
}

function callsOf({ shards }: ClusterView): number {
  return shards.reduce((sum, { replicas }) => sum + replicas.length, DIRECTORY_CALLS);
}

/** Writes one event. JSON.stringify writes no line breaks, so one `data` line is enough. */
function event(name: "cluster" | "change" | "end", data: ClusterView | ClusterChange | EventsEnd): string {
  return `event: ${name}\ndata: ${JSON.stringify(data)}\n\n`;
}

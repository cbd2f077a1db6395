// Two ways to send a load over N connections. Both check every reply with the workload and record it.
//
// Closed loop: each connection sends its next request when it has the reply to the last one. It finds the highest rate.
// Its latencies are too optimistic: a slow server also slows the loop, so fewer requests meet the slowness.
// Open loop: requests are due at a fixed rate, as with real users. Latency counts from the time at which a request was
// due. So a pause of the server shows in every request that was due during it (no coordinated omission).

import { type LoadClock, SYSTEM_CLOCK } from "./clock.ts";
import { HttpConnection } from "./http-connection.ts";
import { LoadRecorder } from "./load-recorder.ts";
import type { LoadRequest, LoadResult, LoadTarget, Workload } from "./workload.ts";

interface LoopOptions {
  /**
   * Largest number of concurrent requests. In an open loop, further requests wait, and their latency includes the wait.
   */
  readonly connections: number;
  /** Deadline of one request. */
  readonly timeoutMs?: number | undefined;
  /** Aborting stops the sending. Running requests are still answered and counted. */
  readonly signal?: AbortSignal | undefined;
  readonly clock?: LoadClock | undefined;
}

interface ClosedLoopOptions extends LoopOptions {
  /** Time after which no request is sent. Absent: the workload or `signal` ends the run. */
  readonly seconds?: number | undefined;
}

interface OpenLoopOptions extends LoopOptions {
  readonly ratePerSecond: number;
  readonly seconds: number;
  /** How long after the end of the run overdue requests may still be sent. Any that are left count as errors. */
  readonly drainSeconds?: number | undefined;
}

const DRAIN_SECONDS_DEFAULT = 5;
/** Pause before reconnecting after a refused connection. Without it, a dead server would keep a core busy. */
const RECONNECT_DELAY_MS = 10;

/** Waits for a connection's next turn. Returns the time at which its request was due, or undefined after the run. */
type Turn = (clock: LoadClock, recorder: LoadRecorder) => Promise<number | undefined> | number | undefined;

export async function runClosedLoop<Request extends LoadRequest>(
  target: LoadTarget,
  workload: Workload<Request>,
  options: ClosedLoopOptions,
): Promise<LoadResult> {
  return await run(target, workload, options, (startMs) => {
    const endMs = startMs + (options.seconds ?? Number.POSITIVE_INFINITY) * 1_000;
    return (clock) => {
      const nowMs = clock.nowMs();
      return nowMs < endMs ? nowMs : undefined;
    };
  });
}

export async function runOpenLoop<Request extends LoadRequest>(
  target: LoadTarget,
  workload: Workload<Request>,
  options: OpenLoopOptions,
): Promise<LoadResult> {
  const { ratePerSecond, seconds, drainSeconds = DRAIN_SECONDS_DEFAULT } = options;
  return await run(target, workload, options, (startMs) => {
    let taken = 0;
    return async (clock, recorder) => {
      // Each connection takes the next due time when it is free, so all connections are used in turn.
      while (taken < Math.floor(ratePerSecond * seconds)) {
        const dueMs = startMs + (taken * 1_000) / ratePerSecond;
        taken += 1;
        if (dueMs > clock.nowMs()) await clock.waitUntil(dueMs);
        const nowMs = clock.nowMs();
        if (nowMs <= startMs + (seconds + drainSeconds) * 1_000) return dueMs;
        recorder.wrong(nowMs, `never sent: due ${Math.round(nowMs - dueMs)} ms ago`);
      }
      return undefined;
    };
  });
}

async function run<Request extends LoadRequest>(
  target: LoadTarget,
  workload: Workload<Request>,
  options: LoopOptions,
  turnsFrom: (startMs: number) => Turn,
): Promise<LoadResult> {
  const { clock = SYSTEM_CLOCK, signal } = options;
  const connections = Array.from({ length: options.connections }, () => new HttpConnection(target, options));
  // Connects before the measured time. If a connection fails, its first request tries again, and counts the failure.
  await Promise.all(connections.map((connection) => connection.open()));
  const recorder = new LoadRecorder(clock.nowMs());
  const turn = turnsFrom(clock.nowMs());
  const drive = async (connection: HttpConnection, lane: number): Promise<void> => {
    while (signal?.aborted !== true) {
      const sinceMs = await turn(clock, recorder);
      const request = sinceMs === undefined ? undefined : workload.next(lane);
      if (sinceMs === undefined || request === undefined) return;
      const outcome = await connection.request(request);
      const nowMs = clock.nowMs();
      const isReply = outcome.kind === "reply";
      if (!isReply) workload.failed?.(request, outcome, lane);
      const complaint = isReply ? workload.check(request, outcome, lane) : `${outcome.reason}, ${outcome.detail}`;
      if (complaint === undefined) recorder.right(nowMs, nowMs - sinceMs);
      else recorder.wrong(nowMs, `${request.method} ${request.path}: ${complaint}`);
      if (!isReply && outcome.reason === "refused") await clock.waitUntil(nowMs + RECONNECT_DELAY_MS);
    }
  };
  try {
    await Promise.all(connections.map(drive));
  } finally {
    for (const connection of connections) connection.close();
  }
  return recorder.result();
}

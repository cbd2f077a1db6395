// Finds how long the platform queues a call before it refuses one as overloaded. Bursts send a scratch object twice the
// calls that it can serve, so its queue grows by a second in each second.
//
// Only the first call of each burst is timed. The others may also wait in their Worker, for its limit on open calls.

import { type BurstResult, experimentReplySchema, PROBE_LOAD_CALLS_MAX } from "../../worker/admin/probe-schemas.ts";
import type { Bound } from "./assumptions.ts";
import type { Connection } from "./connection.ts";
import { messageOf } from "./outcome.ts";

/** The time between two bursts. The queue shrinks meanwhile, so the result is too low by about this much. */
export const BURST_INTERVAL_MS = 50;
const OVERLOAD_FACTOR = 2;
/**
 * These bursts make a queue of up to eight seconds, which ends well within the deadline of an experiment. If a request may
 * have only six calls open, they queue at most 960.
 */
const BURSTS_MAX = 160;

/**
 * Runs the phase, and returns milliseconds. `object` is the ID of a scratch object that has started, and serves
 * `callsPerSecond`. Never rejects.
 */
export async function findQueue(
  connection: Connection,
  object: string,
  callsPerSecond: number,
  signal?: AbortSignal,
): Promise<Bound> {
  // A retry would add load after the phase has decided to stop.
  const admin = connection.admin({ retry: { attemptsMax: 1 } });
  const calls = Math.min(
    PROBE_LOAD_CALLS_MAX,
    Math.ceil((OVERLOAD_FACTOR * callsPerSecond * BURST_INTERVAL_MS) / 1_000),
  );
  const bursts: BurstResult[] = [];
  let failure: string | undefined;
  const isRefused = () => bursts.some(({ refusal }) => refusal !== undefined);

  async function sendBurst(): Promise<void> {
    try {
      const { burst } = await admin.post("/admin/v1/probe", { kind: "burst", object, calls }, experimentReplySchema);
      if (burst !== undefined) bursts.push(burst);
      if (burst?.hasFailed !== false) failure ??= "a call to the object failed";
    } catch (error) {
      failure ??= messageOf(error);
    }
  }

  async function overload(): Promise<string> {
    const sent: Promise<void>[] = [];
    const burstsMax = Math.min(BURSTS_MAX, connection.leftRequests);
    while (sent.length < burstsMax && failure === undefined && !isRefused()) {
      sent.push(sendBurst());
      await connection.sleep(BURST_INTERVAL_MS);
    }
    await Promise.all(sent);
    // The probe's calls do no work. If the platform limits their number, as many calls to a shard would wait longer.
    return (
      failure ?? (isRefused() ? "the platform refused a call, but not for its wait" : "the platform refused no call")
    );
  }

  return queueOf(bursts, await connection.run(overload, signal).catch(messageOf));
}

/** The fastest call has met no queue, so its time is that of the network. */
function queueOf(bursts: readonly BurstResult[], stoppedBy: string): Bound {
  const timesOf = (some: readonly BurstResult[]) => some.flatMap(({ tookMs }) => tookMs ?? []).sort((a, b) => a - b);
  const all = timesOf(bursts);
  const waitOf = (tookMs = 0) => Math.round(tookMs - (all[0] ?? 0));
  const refused = bursts.filter(({ refusal }) => refusal === "queued_too_long");
  if (refused.length === 0) return { value: waitOf(all.at(-1)), stoppedBy };
  // Takes the median, because a single call may be slow for another reason.
  const atLimit = timesOf(refused);
  return { value: waitOf(atLimit[Math.floor(atLimit.length / 2)] ?? all.at(-1)) };
}

// The rule for every read (docs/use/consistency.md). It includes each write that was acknowledged before its start minus
// its bound, and each earlier write of its own isolate. No bound extends a lifetime.

import { CLOCK_DRIFT_MAX } from "../../../../common/time/replica-timing.ts";
import type { Call } from "../call.ts";
import type { World } from "../world.ts";

/** The delay of a leader's message to its farthest replica, without faults. */
const MESSAGE_MS = 400;
/** The age of an `eventual` answer, unless its replica is partitioned: a minute, and its time in the near cache. */
const EVENTUAL_MS = 62_000;
/** docs/reference/guarantees.md: how long a weaker read may return an expired value, if its follower reaches a majority. */
const EXPIRED_MS = 5_000;
/** The time in which the follower must reach it. */
const MAJORITY_MS = 1_250;

/** Whether `write` had returned in the isolate of `read` when that began. */
export function isOwnEarlier(write: Call, read: Call): boolean {
  return write.isolate === read.isolate && write.callsAtEnd <= read.callsAtStart;
}

export function mustInclude(read: Call, boundMs: number, write: Call): boolean {
  return write.outcome === "ok" && (write.endMs < read.startMs - boundMs || isOwnEarlier(write, read));
}

/** How old the result of a read may be. `boundMs` is that of its level, and infinite for `eventual`. */
export function ageLimitMs({ health }: World, read: Call, boundMs: number): number {
  return Number.isFinite(boundMs) || health.mayBePartitioned(read, read.startMs - EVENTUAL_MS) ? boundMs : EVENTUAL_MS;
}

/** Counts a read whose result is compared with its age limit. */
export function countAgeLimit(world: World, read: Call, boundMs: number): void {
  if (boundMs === 0) world.judged("a strong read is current");
  else if (Number.isFinite(boundMs)) world.judged("a bounded read keeps its bound");
  else if (Number.isFinite(ageLimitMs(world, read, boundMs))) world.judged("an eventual read has an age limit");
}

/** How far the clock of a follower that answers this read may be behind its leader's, which ends lifetimes. */
export function clockLagMs({ health }: World, read: Call, boundMs: number): number {
  const { startMs, endMs } = read;
  // The near cache may still have the answer of a follower that has reached no majority.
  const mayLackMajority = health
    .concerning(read, startMs - EVENTUAL_MS, endMs)
    .some(({ kind, effect, machines, fromMs, untilMs }) =>
      kind === "slow_start"
        ? untilMs - fromMs > MAJORITY_MS - MESSAGE_MS && untilMs >= startMs - EXPIRED_MS
        : effect === "outage" && machines.length > 0,
    );
  const lagMs = mayLackMajority ? boundMs : Math.min(boundMs, EXPIRED_MS);
  const isCalm = health.during(startMs - boundMs, endMs).length === 0;
  return isCalm ? Math.min(lagMs, MESSAGE_MS + 2 * CLOCK_DRIFT_MAX * boundMs) : lagMs;
}

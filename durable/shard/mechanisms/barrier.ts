// Pure. One purge barrier (purge-barriers.ts): what it covers, and how the callers of a covered key wait for its end.

import { BARRIER_WAIT_MS } from "../../../common/keys/limits.ts";
import { formsOf, type PurgeScope } from "../../store/model/mutation.ts";
import { mayConcern } from "../../store/state/shard-metadata.ts";

/** The most waits of a key between two of its values. Constant purges would otherwise make its callers queue without end. */
const WAITS_MAX = 2;

/** How long a barrier lasts at least if it keeps no caller waiting. This covers the deadlines of a purge's two steps. */
const UNAWAITED_MS = 10_000;

export interface Barrier {
  readonly keys: Set<string>;
  /** By their JSON, so that a scope counts once even if its mutation is applied twice. */
  readonly scopes: Map<string, PurgeScope>;
  /** The shard's revision and clock when the barrier was raised. */
  readonly revision: number;
  readonly sinceMs: number;
  /** When it ends, if callers wait for it. */
  untilMs: number;
  /** The size of its keys and scopes. */
  chars: number;
  /** Whether callers may be waiting for its end. */
  isAwaited?: boolean;
  isLifted?: boolean;
}

/** A key's wait for the barriers that would refuse its next value. */
export interface BarrierWait {
  readonly barriers: readonly Barrier[];
  /** When the callers stop waiting, if the barriers last that long. */
  readonly untilMs: number;
  /** The number of waits since the key was written, including this one. */
  readonly count: number;
}

export function hasExpired({ sinceMs, untilMs, isAwaited }: Barrier, clockMs: number): boolean {
  return clockMs >= untilMs && (isAwaited === true || clockMs >= sinceMs + UNAWAITED_MS);
}

/** Returns those of the barriers that cover a value with this key and these tags. Without `tags`, it may have any. */
export function covering(barriers: readonly Barrier[], key: string, tags?: readonly string[]): readonly Barrier[] {
  const matches = (scope: PurgeScope) =>
    (scope.kind !== "tag" || formsOf(scope).some((tag) => tags?.includes(tag) ?? true)) && mayConcern(scope, key);
  return barriers.filter(({ keys, scopes }) => keys.has(key) || [...scopes.values()].some(matches));
}

/** Begins a key's wait for `barriers`, which must not be empty. */
export function nextWait(earlier: BarrierWait | undefined, barriers: readonly Barrier[], clockMs: number): BarrierWait {
  // After a wait in vain, a shard is probably down, and these purges will not end either. Their barriers give way, so
  // that one caller loads for all. Only a purge that has asked for a longer barrier keeps it.
  const wasInVain =
    earlier !== undefined && clockMs >= earlier.untilMs && earlier.barriers.some((one) => !one.isLifted);
  let untilMs = 0;
  for (const barrier of barriers) {
    barrier.isAwaited = true;
    if (wasInVain && barrier.untilMs <= barrier.sinceMs + BARRIER_WAIT_MS) barrier.untilMs = barrier.sinceMs;
    untilMs = Math.max(untilMs, Math.min(barrier.untilMs, barrier.sinceMs + BARRIER_WAIT_MS));
  }
  return { barriers, untilMs, count: (earlier?.count ?? 0) + 1 };
}

/** Whether the callers load without storing, instead of waiting. */
export function isFutile({ untilMs, count }: BarrierWait, clockMs: number): boolean {
  return count > WAITS_MAX || clockMs >= untilMs;
}

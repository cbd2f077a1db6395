// Pure. Decides what follows from loads of a key that have stored nothing.

/** How long callers do not wait after such a load. It covers a waiting caller that is between two of its requests. */
export const PASS_MS = 2_000;
/** The pause before the next refresh, which doubles with each further load that stores nothing. */
const BACKOFF_MS_MIN = 1_000;
export const BACKOFF_MS_MAX = 10_000;
/** One failure may be an accident, so the next caller tries at once. Backoff begins at this number of loads. */
const REPEATED = 2;
/** Loads that end further apart do not count as consecutive. It exceeds the longest pause and lease together. */
const STREAK_GAP_MS_MAX = 90_000;

/** Consecutive loads of one key with the same result. */
export interface Streak {
  /** `failed`: the loader has thrown or vanished. `deleted`: it has found nothing, and removed the old value. */
  readonly result: "failed" | "unstored" | "deleted";
  readonly count: number;
  /** When the last one ended, by the shard's clock. */
  readonly endMs: number;
}

export function extended(streak: Streak | undefined, result: Streak["result"], endMs: number): Streak {
  const continues = streak?.result === result && endMs - streak.endMs <= STREAK_GAP_MS_MAX;
  return { result, count: continues ? streak.count + 1 : 1, endMs };
}

/** Whether callers load for themselves, because they would otherwise get the lease one after another. */
export function isPassing(streak: Streak | undefined, clockMs: number): boolean {
  if (streak === undefined || clockMs >= streak.endMs + PASS_MS) return false;
  return streak.result !== "failed" || streak.count >= REPEATED;
}

/** Until when the stored value is served without a refresh. `isOnlyForErrors`: it may replace only a failed load. */
export function backoffEndMs(streak: Streak | undefined, isOnlyForErrors: boolean): number {
  if (streak === undefined || streak.count < REPEATED || streak.result === "deleted") return 0;
  if (isOnlyForErrors && streak.result !== "failed") return 0;
  return streak.endMs + Math.min(BACKOFF_MS_MIN * 2 ** (streak.count - REPEATED), BACKOFF_MS_MAX);
}

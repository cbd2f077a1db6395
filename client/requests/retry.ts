// Decides whether and when a failed request is retried. A request that may have been executed is retried only if that
// is safe: a read, or a write with an idempotency key, whose outcome the shard stores.

import { LruCache } from "../../common/lru-cache.ts";
import {
  type HaloError,
  HaloFullError,
  HaloNetworkError,
  HaloServerError,
  HaloTimeoutError,
  HaloUnauthorizedError,
  HaloUnavailableError,
  HaloUnknownOutcomeError,
  timeoutAfter,
} from "../wire/errors.ts";

/** How the client repeats a failed request. Retries also end at the call's deadline. */
export interface RetryOptions {
  /** Maximum number of attempts for one request, including the first. Default: 5. */
  readonly attemptsMax: number;
  /**
   * Upper bound of the first backoff, in milliseconds. It doubles with each attempt. The actual delay is random between
   * 0 and the bound ("full jitter"). Default: 50.
   */
  readonly backoffMs: number;
  /** The most that the bound grows to, in milliseconds. Default: 2,000. */
  readonly backoffMsMax: number;
}

export const RETRY_DEFAULTS: RetryOptions = { attemptsMax: 5, backoffMs: 50, backoffMsMax: 2_000 };

/** What a failed attempt means for the operation. */
export interface Verdict {
  /** The error for the caller if no other attempt follows. */
  readonly error: HaloError;
  readonly mayRepeat: boolean;
}

/**
 * Returns a function that classifies the failed attempts of one operation, in order.
 *
 * - `isRepeatable` says that the write is idempotent.
 * - `wait` receives each failure other than a timeout, so that its own timeout can name the cause.
 * - `isPurge` says that an attempt that meets a full table may be partly applied.
 */
export function failureClassifier(
  isRead: boolean,
  isRepeatable: boolean,
  wait: { cause?: HaloError } = {},
  isPurge = false,
): (found: HaloError) => Verdict {
  /** Whether an earlier attempt may have applied the write. It stays true even if a later attempt had no effect. */
  let isOpen = false;
  /** The last reply that says where a purge has failed. It is kept because a later timeout would say less. */
  let incomplete: HaloError | undefined;
  let cause: HaloError | undefined;
  return (failure) => {
    const { slug, status } = failure;
    // A purge that has met a full table may have purged some shards. So if the next attempt fails in another way, the
    // outcome is unknown, although that error may say that nothing was changed.
    isOpen ||= isPurge && cause?.slug === "table-full" && slug !== "table-full";
    if (slug !== "timeout") cause = wait.cause = failure;
    const found = slug === "timeout" && cause ? timeoutAfter(failure.detail, cause) : failure;
    if (slug === "purge-incomplete") incomplete = found;
    // After these errors, the server has done nothing, and a later attempt may succeed.
    const isSafe = found instanceof HaloUnavailableError || slug === "unreachable";
    // These errors show only that this attempt had no effect. A replica without space or quota may still hold an
    // earlier attempt, and store it later.
    const isNothingDone = isSafe || slug === "misconfigured" || found instanceof HaloFullError;
    const isUnclear = !isNothingDone && UNCLEAR.some((family) => found instanceof family);
    isOpen ||= isUnclear && !isRead;
    // Whether the reply settles the outcome of all attempts under this idempotency key.
    const isDecided = !isNothingDone && !isUnclear && status > 0 && !(found instanceof HaloUnauthorizedError);
    return {
      error: isOpen && !isDecided ? unknownOutcome(incomplete ?? found) : found,
      mayRepeat: found.retryable ?? (isSafe || (isUnclear && (isRead || isRepeatable))),
    };
  };
}

/** Errors after which the request may have been executed. */
const UNCLEAR = [HaloUnknownOutcomeError, HaloNetworkError, HaloTimeoutError, HaloServerError];

function unknownOutcome(last: HaloError): HaloError {
  if (last instanceof HaloUnknownOutcomeError) return last;
  return new HaloUnknownOutcomeError({
    slug: "unknown-outcome",
    status: last.status,
    detail: `the change may have been made, or may still be: ${last.message}`,
    cause: last,
  });
}

/** Returns milliseconds on a monotonic clock. Use them only for differences. */
export function nowMs(): number {
  return performance.now();
}

/**
 * Limits the retries of one client in one home to about a tenth of its successful requests, so that clients do not multiply the
 * load of a failing cluster. Each retry costs 1. Each success adds `RETRIES_PER_SUCCESS`, up to `RETRIES_MAX`.
 */
export interface RetryBudget {
  retries: number;
}

export const RETRIES_MAX = 20;
export const RETRIES_PER_SUCCESS = 0.1;
/** The most homes, and locations whose home is not known yet, for which a client has a budget. */
const BUDGETS_MAX = 64;

/** Returns a function that finds the budget of a home. A failing home must not use up the retries of the others. */
export function retryBudgets(): (home: string) => RetryBudget {
  const budgets = new LruCache<string, RetryBudget>(BUDGETS_MAX);
  return (home) => {
    const budget = budgets.get(home) ?? { retries: RETRIES_MAX };
    budgets.set(home, budget);
    return budget;
  };
}

/**
 * Calls `listener` with the signal's reason when the signal aborts, or at once if it has already aborted. Returns a
 * function that removes the listener.
 */
export function onAbort(signal: AbortSignal | undefined, listener: (reason: unknown) => void): () => void {
  const heard = () => listener(signal?.reason);
  if (signal?.aborted) heard();
  signal?.addEventListener("abort", heard);
  return () => signal?.removeEventListener("abort", heard);
}

/** Waits for `ms`. Rejects with the signal's reason as soon as the signal aborts. */
export function sleep(ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      end();
      resolve();
    }, ms);
    const end = onAbort(signal, (reason) => {
      clearTimeout(timer);
      reject(reason);
    });
  });
}

/**
 * Keeps the caller's signal alive for each result of `following`. Node would otherwise garbage-collect that signal, and
 * cancel its timeout.
 */
const followed = /* @__PURE__ */ new WeakMap<AbortSignal, AbortSignal>();

/**
 * Returns a signal that aborts with either of the two, and adds no listener to `outer`. A listener would outlast the
 * call, and in Deno it keeps the process alive until `outer` times out. Returns undefined in an older browser, or for a
 * polyfilled signal. The caller then needs that listener.
 */
function following(outer: AbortSignal | undefined, own: AbortSignal): AbortSignal | undefined {
  if (!(outer instanceof AbortSignal) || typeof AbortSignal.any !== "function") return undefined;
  const either = AbortSignal.any([outer, own]);
  followed.set(either, outer);
  return either;
}

/** The longest delay of `setTimeout`. A longer one would end at once. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/**
 * Runs `task` with a signal that aborts when `outer` aborts, when the task fails, or after `ms` with `timeout()` as its
 * reason. The result settles by then even if the task ignores the signal. With `isStreamed`, the signal keeps following
 * `outer` after the task has returned a stream. The task can `restart` the time and add `extraMs` to it, which returns
 * false if the result has already settled.
 */
export function withDeadline<T>(
  ms: number,
  outer: AbortSignal | undefined,
  timeout: () => HaloError,
  task: (signal: AbortSignal, restart: (extraMs: number) => boolean) => Promise<T>,
  isStreamed?: boolean,
): Promise<T> {
  return new Promise((resolve, reject) => {
    outer?.throwIfAborted();
    const controller = new AbortController();
    let isSettled = false;
    const stop = (reason: unknown) => {
      isSettled = true;
      clearTimeout(timer);
      unlisten();
      controller.abort(reason);
      reject(reason);
    };
    const start = (afterMs: number) => setTimeout(() => stop(timeout()), Math.min(afterMs, TIMER_MS_MAX));
    let timer = start(ms);
    const restart = (extraMs: number) => {
      clearTimeout(timer);
      if (!isSettled) timer = start(ms + extraMs);
      return !isSettled;
    };
    const unlisten = onAbort(outer, stop);
    const either = isStreamed ? following(outer, controller.signal) : undefined;
    task(either ?? controller.signal, restart).then((result) => {
      isSettled = true;
      clearTimeout(timer);
      if (!isStreamed || either !== undefined) unlisten();
      resolve(result);
    }, stop);
  });
}

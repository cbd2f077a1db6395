// Repeats a call that is safe to repeat. Platform-free.

import { ExpectedError } from "../expected-error.ts";
import { inTime, pause } from "./in-time.ts";
import type { ReplicaTimers } from "./port.ts";

/** The pause doubles with each failure. Four attempts pause for 350 ms in all, and ten for 7 s. */
const PAUSE_MIN_MS = 50;
const PAUSE_MAX_MS = 1_500;

export type Retry = <T>(call: () => Promise<T>) => Promise<T>;

/** The returned function rejects with the error of its last attempt. `mayRetry` is asked once for each repetition. */
export function retrying(
  timers: Pick<ReplicaTimers, "after">,
  attemptsMax: number,
  mayRetry: (error: unknown) => boolean = () => true,
): Retry {
  return async (call) => {
    for (let attempt = 1; ; attempt++) {
      try {
        return await call();
      } catch (error) {
        if (attempt >= attemptsMax || !mayRetry(error)) throw error;
      }
      await pause(Math.min(PAUSE_MAX_MS, PAUSE_MIN_MS * 2 ** (attempt - 1)), timers);
    }
  };
}

/**
 * Extends `retry` so that it also repeats a call that has not answered within `attemptMs`. A late answer to the earlier
 * call is still used, because the callee may only be slow. `callee` is the callee's name for the timeout error.
 */
export function hedged(retry: Retry, timers: Pick<ReplicaTimers, "after">, attemptMs: number, callee: string): Retry {
  const fail = (error: unknown) => Promise.reject(error ?? new ExpectedError(`${callee} did not answer in time`));
  return <T>(call: () => Promise<T>) =>
    new Promise<T>((resolve, reject) => {
      let hasAnswer = false;
      const attempt = async () => {
        if (!hasAnswer) resolve(await call());
        hasAnswer = true;
      };
      retry(() => inTime(attempt(), attemptMs, timers, fail)).catch(reject);
    });
}

// Waits for a promise, but only for a limited time. Platform-free.

import type { ReplicaTimers } from "./port.ts";

/**
 * Resolves with the value of `call`. If `call` rejects or takes longer than `ms`, resolves with the result of
 * `otherwise`, or with undefined if there is no `otherwise`. `otherwise` gets the error; after a timeout there is none.
 * Rejects only if the result of `otherwise` does.
 */
export function inTime<T, Other = undefined>(
  call: Promise<T>,
  ms: number,
  timers: Pick<ReplicaTimers, "after">,
  otherwise?: (error?: unknown) => Other,
): Promise<T | Other> {
  return new Promise((resolve) => {
    let hasFailed = false;
    const fail = (error?: unknown): void => {
      // Calls `otherwise` only once, although `call` may still reject after the timeout. If a second call of
      // `otherwise` returned a rejected promise, nothing would handle it.
      if (!hasFailed) resolve(otherwise?.(error) as Other);
      hasFailed = true;
    };
    const cancel = timers.after(ms, () => fail());
    call.then(
      (value) => {
        cancel();
        resolve(value);
      },
      (error) => {
        cancel();
        fail(error);
      },
    );
  });
}

export function pause(ms: number, timers: Pick<ReplicaTimers, "after">): Promise<void> {
  return new Promise((resolve) => timers.after(Math.max(0, ms), resolve));
}

/** Runs `request` with a signal that aborts after `ms`. Replaces `AbortSignal.timeout`, whose timer bypasses `timers`. */
export async function withTimeout<T>(
  ms: number,
  timers: Pick<ReplicaTimers, "after">,
  request: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const controller = new AbortController();
  const cancel = timers.after(ms, () => controller.abort());
  try {
    return await request(controller.signal);
  } finally {
    cancel();
  }
}

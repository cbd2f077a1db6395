// Keeps a request alive while its work runs, and limits how long a caller waits for that work.

import { onAbort } from "./retry.ts";

export type WaitUntil = (work: Promise<void>) => void;

/**
 * Keeps the request alive until `task` has ended. A `waitUntil` that throws, as an unbound `ctx.waitUntil` does, fails
 * the call before it has asked for a lease.
 */
export async function keptAlive<T>(waitUntil: WaitUntil | undefined, task: () => Promise<T>): Promise<T> {
  const end = keepAlive(waitUntil);
  return await task().finally(end);
}

/** Keeps the request alive until the returned function is called. */
export function keepAlive(waitUntil: WaitUntil | undefined): () => void {
  let end = () => {};
  waitUntil?.(new Promise((resolve) => (end = resolve)));
  return end;
}

/** Returns the result of `work`, or undefined after `ms`. The signal ends only the wait, and `work` continues. */
export function within<T>(work: Promise<T>, ms: number, signal: AbortSignal | undefined): Promise<T | undefined> {
  let timer: ReturnType<typeof setTimeout>;
  const late = new Promise<undefined>((resolve) => {
    timer = setTimeout(() => resolve(undefined), ms);
  });
  return untilAborted(Promise.race([work, late]), signal).finally(() => clearTimeout(timer));
}

/** Rejects with the signal's reason when it aborts. `work` continues. */
export function untilAborted<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  return new Promise((resolve, reject) => void work.then(resolve, reject).finally(onAbort(signal, reject)));
}

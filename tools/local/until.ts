// Waits for a condition instead of a fixed time. Every wait has a name and a deadline, and reports the last error.

export interface UntilOptions {
  readonly timeoutMs: number;
  readonly everyMs?: number;
}

const EVERY_MS_DEFAULT = 25;

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/**
 * Calls `condition` until it returns something other than undefined or false, and returns that result. An exception
 * counts as "not yet". After `timeoutMs`, throws an error with `what` and the last exception.
 */
export async function until<T>(
  what: string,
  condition: () => T | undefined | false | Promise<T | undefined | false>,
  { timeoutMs, everyMs = EVERY_MS_DEFAULT }: UntilOptions,
): Promise<T> {
  const deadline = performance.now() + timeoutMs;
  let lastError: unknown;
  for (;;) {
    try {
      const met = await condition();
      if (met !== undefined && met !== false) return met;
      lastError = undefined;
    } catch (error) {
      lastError = error;
    }
    if (performance.now() >= deadline) {
      throw new Error(`timed out after ${timeoutMs} ms: ${what}`, { cause: lastError });
    }
    await pause(everyMs);
  }
}

// The runtime's own clock, timers and fetch, from before context.ts replaces them. The model itself uses only these.

export const runtime = {
  now: Date.now.bind(Date),
  setTimeout: setTimeout.bind(globalThis),
  clearTimeout: clearTimeout.bind(globalThis),
  fetch: fetch.bind(globalThis),
};

/** Waits for `ms`, rounded to the timers' resolution of one millisecond. */
export async function sleep(ms: number): Promise<void> {
  if (ms >= 0.5) await new Promise<void>((resolve) => runtime.setTimeout(() => resolve(), Math.round(ms)));
}

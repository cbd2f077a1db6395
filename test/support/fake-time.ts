// Helpers for code that uses the global timers, such as the client, under Vitest's fake timers.

import { vi } from "vitest";

const { setImmediate } = globalThis;

export async function pass(ms: number): Promise<void> {
  await vi.advanceTimersByTimeAsync(ms);
}

/** Resolves with the value after `ms` milliseconds. */
export function later<T>(ms: number, value: T): Promise<T> {
  return new Promise((resolve) => setTimeout(resolve, ms, value));
}

/** Runs all timers. Resolves with the promise's value or its error. */
export async function outcomeOf<T>(promise: Promise<T>) {
  const caught = promise.catch((error) => error);
  await vi.runAllTimersAsync();
  return await caught;
}

async function idle(): Promise<void> {
  for (let turn = 0; turn < 3; turn++) await new Promise((resolve) => setImmediate(resolve));
}

/** Returns the result or error of a call, and how long it took on the fake clock. */
export async function timed<T>(call: Promise<T>): Promise<{ result: T | Error; ms: number }> {
  const startMs = Date.now();
  let outcome: { result: T | Error; ms: number } | undefined;
  const end = (result: T | Error) => (outcome = { result, ms: Date.now() - startMs });
  call.then(end, end);
  // The clock moves only if the call has nothing else to wait for.
  for (await idle(); outcome === undefined; await idle()) await vi.advanceTimersToNextTimerAsync();
  return outcome;
}

/** A condition that does not hold after this much virtual time never will. */
const CONDITION_MS_MAX = 10_000;

/** Lets virtual or fake time pass until the condition holds. `vi.waitUntil` would wait in real time. */
export async function passUntil(condition: () => boolean): Promise<void> {
  for (let ms = 0; !condition(); ms++) {
    if (ms >= CONDITION_MS_MAX) throw new Error(`the condition never held: ${condition}`);
    await (vi.isFakeTimers() ? pass(1) : later(1, undefined));
  }
}

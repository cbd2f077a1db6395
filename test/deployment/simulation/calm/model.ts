// Pure. What the user's documentation says that a key holds, in true time. A write takes effect at some instant of its
// call, so each time is a span, and a key may have several possible states.

import type { Lifetime } from "../../../../client/index.ts";
import { EXTENSION_MS, SKEW_MS, SLIDING_FACTOR } from "./tolerances.ts";

const NEVER = Number.POSITIVE_INFINITY;

export interface Span {
  readonly startMs: number;
  readonly endMs: number;
}

export interface Value {
  /** Unique in its run. It is the value's metadata too. */
  readonly text: string;
  readonly tags: readonly string[];
  readonly lifetime: Lifetime;
  /** The value stops being fresh at some instant of this span. Both stale windows begin there. */
  readonly expiry: Span;
  /** Its age counts from some instant of this span. */
  readonly written: Span;
  /** Its first soft purge. */
  readonly purge?: Span | undefined;
}

/** The result of a write. `value` is undefined for an absent key. */
interface State extends Span {
  value: Value | undefined;
  /** The isolate whose later reads include the write at every level. */
  readonly isolate?: object | undefined;
  /** False: the write may have been refused, so it replaces no earlier state. */
  readonly isCertain: boolean;
}

/** A read that must include the writes which ended `boundMs` before its start, and those of its `isolate`. */
export interface Read extends Span {
  readonly boundMs: number;
  readonly isolate?: object | undefined;
}

export class KeyModel {
  readonly #states: State[] = [{ startMs: 0, endMs: 0, value: undefined, isCertain: true }];

  /** The values that the read may find, whether or not they have expired. */
  candidates({ startMs, endMs, boundMs, isolate }: Read): readonly (Value | undefined)[] {
    const included = this.#states.filter(
      (state) => state.isCertain && state.endMs < startMs - (isolate && state.isolate === isolate ? 0 : boundMs),
    );
    const replacedUntilMs = Math.max(...included.map((state) => state.startMs));
    const possible = this.#states.filter((state) => state.endMs >= replacedUntilMs && state.startMs <= endMs);
    return [...new Set(possible.map(({ value }) => value))];
  }

  at(atMs: number): readonly (Value | undefined)[] {
    return this.candidates({ startMs: atMs, endMs: atMs, boundMs: 0 });
  }

  /** Records a write that has resulted in one of `values`. */
  write(write: Omit<Read, "boundMs">, values: readonly (Value | undefined)[], isCertain = true): void {
    const { startMs, endMs, isolate } = write;
    for (const value of values) this.#states.push({ startMs, endMs, isolate, value, isCertain });
  }

  /**
   * Records that a read may have extended a sliding lifetime, even that of a later value which it has not seen. Call this as
   * soon as the read returns, because a scene is judged only at its end, and its later calls may depend on the extension.
   */
  mayExtend(read: Span): void {
    for (const state of this.#states) {
      const { value } = state;
      if (!isSliding(value, read)) continue;
      const { endMs } = expiryOf(value.lifetime, { ...read, endMs: read.endMs + EXTENSION_MS });
      state.value = { ...value, expiry: { ...value.expiry, endMs: Math.max(value.expiry.endMs, endMs) } };
    }
  }

  /** Records a read that has returned `text`, once the model knows the concurrent writes. */
  extend(read: Span, text: string): void {
    const isOnly = this.candidates({ ...read, boundMs: EXTENSION_MS }).length === 1;
    this.mayExtend(read);
    for (const state of isOnly ? this.#states : []) {
      const { value } = state;
      if (!isSliding(value, read) || value.text !== text || read.endMs + EXTENSION_MS >= value.expiry.startMs) continue;
      const startMs = Math.max(value.expiry.startMs, expiryOf(value.lifetime, read).startMs);
      state.value = { ...value, expiry: { ...value.expiry, startMs } };
    }
  }
}

function isSliding(value: Value | undefined, read: Span): value is Value {
  return value?.lifetime.slidingMs !== undefined && !value.purge && mayShow(value, 0, read);
}

export function expiryOf({ ttlMs = NEVER, expiresAt, slidingMs }: Lifetime, { startMs, endMs }: Span): Span {
  if (expiresAt !== undefined) return { startMs: Number(expiresAt), endMs: Number(expiresAt) };
  if (slidingMs !== undefined) return { startMs: startMs + slidingMs, endMs: endMs + SLIDING_FACTOR * slidingMs };
  return { startMs: startMs + ttlMs, endMs: endMs + ttlMs };
}

/** The value after a soft purge. Its windows count from the first one, or from an earlier expiry. */
export function softened(value: Value, purge: Span): Value {
  const { startMs, endMs } = value.purge ?? purge;
  const expiry = { startMs: Math.min(value.expiry.startMs, startMs), endMs: Math.min(value.expiry.endMs, endMs) };
  return { ...value, expiry, purge: { startMs, endMs } };
}

/** The stale window in which every call finds the value. */
export function revalidateMs(value: Value | undefined): number {
  return value?.lifetime.staleWhileRevalidateMs ?? 0;
}

/** The longer of its stale windows. */
export function keptMs(value: Value | undefined): number {
  return Math.max(revalidateMs(value), value?.lifetime.staleIfErrorMs ?? 0);
}

/** Whether the value may be fresh, or stale for less than `windowMs`, at some instant of the span. */
export function mayShow(value: Value | undefined, windowMs: number, { startMs }: Span): boolean {
  return value !== undefined && startMs - SKEW_MS < value.expiry.endMs + windowMs;
}

/** Whether the value may be absent, or stale for `windowMs` or longer, at some instant of the span. */
export function mayHide(value: Value | undefined, windowMs: number, { endMs }: Span): boolean {
  return value === undefined || endMs + SKEW_MS >= value.expiry.startMs + windowMs;
}

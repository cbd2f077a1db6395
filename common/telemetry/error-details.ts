// The details of an error that are safe to log. They never include its message, which may quote a key, value or token.

import { ExpectedError } from "../expected-error.ts";
import { platformLimitOf } from "../platform-limits.ts";

const FRAMES_MAX = 16;
const FRAME_CHARACTERS_MAX = 300;

export interface ErrorDetails {
  /** The error's name, or the type of a thrown value that is not an error. */
  readonly error: string;
  /** The stack frames, innermost first, such as `Store.apply (index.js:12:345)`. */
  readonly frames: readonly string[];
}

export function detailsOf(error: unknown): ErrorDetails {
  if (!(error instanceof Error)) return { error: typeof error, frames: [] };
  return { error: /^\w{1,64}$/.test(error.name) ? error.name : "Error", frames: framesOf(error) };
}

/** Returns the error's stack frames. Skips the message, which V8 puts first, and whose lines may look like frames. */
function framesOf({ message, stack = "" }: Error): readonly string[] {
  const start = stack.indexOf(message);
  const lines = (start < 0 ? stack : stack.slice(start + message.length)).split("\n");
  const first = 1 + lines.findLastIndex((line, at) => at === 0 || !line.startsWith("    at "));
  return lines.slice(first, first + FRAMES_MAX).map((line) => line.slice("    at ".length, FRAME_CHARACTERS_MAX));
}

/** The words by which an error's message, or the `detail` of a problem, refers to a logged error. */
export function errorReference(id: string): string {
  return `(error id ${id})`;
}

/** Returns the id to which the error's message refers. Only the message survives a call between objects. */
export function referencedErrorId(error: unknown): string | undefined {
  return error instanceof Error ? /halo: unexpected \w+ \(error id (\w{8})\)$/.exec(error.message)?.[1] : undefined;
}

/** The error of an object whose storage the platform has taken away. The next call reaches the object at its new place. */
export const OBJECT_MOVED: RegExp = /^cannot access storage because object has moved to a different machine\.?$/i;

/** Matches the platform's errors that have no flag such as `retryable`. Callers recognize them by their messages. */
const PLATFORM_MESSAGES = [
  /^(Network connection lost|Durable Object |Your account is generating too much load|Worker ".*" not found)/,
  /connection (refused|reset)|ECONNREFUSED|disconnected/i,
  /^Subrequest depth limit exceeded/,
  OBJECT_MOVED,
  /SQLITE_FULL|database or disk is full|Exceeded allowed /,
];

const explained = new WeakSet<Error>();

/** Makes an error count as expected from now on, because another event has explained it. */
export function markExplained(error: Error): void {
  explained.add(error);
}

/** Whether the error is part of normal operation, comes from the platform, or was thrown by another object. */
export function isExpected(error: unknown): boolean {
  if (error instanceof ExpectedError) return true;
  if (!(error instanceof Error)) return false;
  if (explained.has(error)) return true;
  const { durableObjectReset, overloaded, remote, retryable }: Record<string, unknown> = Object(error);
  if (durableObjectReset === true || overloaded === true || remote === true || retryable === true) return true;
  if (error.name !== "Error") return false;
  return platformLimitOf(error) !== undefined || PLATFORM_MESSAGES.some((pattern) => pattern.test(error.message));
}

/**
 * Whether a failed call shows a mistake in the caller's own code. A plain `Error` does not, because the platform has
 * more ways to fail a call than it documents.
 */
export function isProgrammingError(error: unknown): boolean {
  return !isExpected(error) && /^(Type|Range|Reference|Syntax|DataClone|Invariant)Error$/.test(detailsOf(error).error);
}

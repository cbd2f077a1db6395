// Logs unexpected errors, at a limited rate, under an id that responses can carry
// (docs/operate/runbooks/report-a-bug.md).
//
// The id is a hash of the logged fields. So a repeated error has the same id in every isolate, and its id leads to a
// logged event even if the repetition itself was not logged.

import { VERSION } from "../version.ts";
import { xxHash32 } from "../xxhash32.ts";
import { detailsOf, errorReference, isExpected, referencedErrorId } from "./error-details.ts";
import { type Log, log } from "./log.ts";

/** An id is logged at most once in this time. */
export const ERROR_WINDOW_MS = 60_000;
/** Maximum number of different ids that are logged in one window. */
export const ERRORS_PER_WINDOW_MAX = 100;

/** Where an error was thrown. */
export interface ErrorContext {
  /** The id of a route, the method of an object, or a kind of background work. */
  readonly operation: string;
  /** Absent: the operation concerns no single shard. */
  readonly shard?: number | undefined;
  readonly replica?: string | undefined;
  /** The home that an edge was serving. Absent: the main home, or `replica` names it. */
  readonly home?: string | undefined;
}

type ErrorEvent = "unexpected_error" | "replica_restart";

export class ErrorLog {
  readonly #write: Log<"error">;
  readonly #now: () => number;
  /** The ids of errors that are already recorded. An error passes several handlers, and only the first logs it. */
  readonly #ids = new WeakMap<object, string>();
  readonly #loggedInWindow = new Set<string>();
  #windowEndsMs = Number.NEGATIVE_INFINITY;
  #suppressed = 0;

  constructor(write: Log<"error">, now: () => number) {
    this.#write = write;
    this.#now = now;
  }

  /** Logs the error, unless that was done here or in the object that threw it. Returns its id. */
  record(
    error: unknown,
    { operation, home, shard, replica }: ErrorContext,
    event: ErrorEvent = "unexpected_error",
  ): string {
    const known = referencedErrorId(error) ?? this.#ids.get(Object(error));
    if (known !== undefined) return known;
    const cause = error instanceof Error && error.cause !== undefined ? detailsOf(error.cause) : undefined;
    const fields = { operation, home, shard: shard ?? null, replica, version: VERSION, ...detailsOf(error), cause };
    const id = xxHash32(JSON.stringify([event, fields]))
      .toString(16)
      .padStart(8, "0");
    this.#ids.set(Object(error), id);
    if (this.#admit(id)) {
      this.#write(event, { id, ...fields, suppressed: this.#suppressed });
      this.#suppressed = 0;
    } else this.#suppressed += 1;
    return id;
  }

  #admit(id: string): boolean {
    const nowMs = this.#now();
    if (nowMs >= this.#windowEndsMs) {
      this.#windowEndsMs = nowMs + ERROR_WINDOW_MS;
      this.#loggedInWindow.clear();
    }
    if (this.#loggedInWindow.has(id) || this.#loggedInWindow.size >= ERRORS_PER_WINDOW_MAX) return false;
    this.#loggedInWindow.add(id);
    return true;
  }
}

/** The error log of this isolate. */
export const errorLog = /* @__PURE__ */ new ErrorLog(log.error, () => Date.now());

/** Logs the error if it is unexpected. For work that has no caller. */
export function logIfUnexpected(error: unknown, context: ErrorContext): void {
  if (!isExpected(error)) errorLog.record(error, context);
}

/** Logs the error if it is unexpected, and returns what to throw to the runtime in its place. */
export function reported(error: unknown, context: ErrorContext): unknown {
  return isExpected(error) ? error : redacted(error, errorLog.record(error, context));
}

/**
 * Returns an error with the same frames, whose message has only the name and the id. The runtime logs the message of an
 * uncaught error, and applies the uploaded source map to its frames.
 */
export function redacted(error: unknown, id: string): Error {
  if (error instanceof Error && referencedErrorId(error) === id) return error;
  const { error: name, frames } = detailsOf(error);
  const copy = new Error(`halo: unexpected ${name} ${errorReference(id)}`);
  copy.stack = [`Error: ${copy.message}`, ...frames].join("\n    at ");
  return copy;
}

// How a command ends: signals, the exit codes, which docs/reference/cli.md lists, and the line that a failed command
// prints.

import {
  HaloConflictError,
  HaloError,
  HaloInvalidRequestError,
  HaloNetworkError,
  HaloNotFoundError,
  HaloPreconditionFailedError,
  HaloTimeoutError,
  HaloUnauthorizedError,
  HaloUnavailableError,
  HaloUnknownOutcomeError,
} from "../client/index.ts";
import { withoutUnchanged } from "../common/http/problem.ts";
import { printable } from "./terminal/escape.ts";

export const EXIT = {
  ok: 0,
  failed: 1,
  /** The command line is wrong, or the cluster refuses the request as invalid. Nothing was changed. */
  usage: 2,
  unreachable: 3,
  unauthorized: 4,
  notFound: 5,
  /** A precondition has failed, or the topology has another epoch than the command expected. */
  conflict: 6,
  /** The change may have been applied, or may still be applied. */
  unknownOutcome: 7,
  /** The cluster cannot serve the request now. Nothing was changed, and a later attempt may succeed. */
  unavailable: 8,
  interrupted: 130,
} as const;
export type ExitCode = (typeof EXIT)[keyof typeof EXIT];

export const END_SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

const claimed = new WeakSet<object>();

/**
 * Makes `endSignalOf` ignore the errors of this stream, so that the command handles them itself. Use it for data that
 * is useless unless all of it arrives.
 */
export function claimErrorsOf(stream: object): void {
  claimed.add(stream);
}

/** Stops waiting when the signal aborts. It is for work that cannot be cancelled, such as opening a named pipe. */
export function unlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal.reason);
    if (signal.aborted) abort();
    signal.addEventListener("abort", abort);
    work.finally(() => signal.removeEventListener("abort", abort)).then(resolve, reject);
  });
}

/** Returns a signal that aborts when the user or the system asks the process to end. */
export function endSignalOf(host: Pick<NodeJS.Process, "exit" | "on" | "stderr" | "stdout">): AbortSignal {
  const asked = new AbortController();
  for (const name of END_SIGNALS) {
    host.on(name, () => asked.abort(new DOMException(`ended by ${name}`, "AbortError")));
  }
  for (const stream of [host.stdout, host.stderr]) {
    stream.on("error", (error: NodeJS.ErrnoException) => {
      // Ignores errors after a signal, so that the command can still clean up. Writes may fail then, because Ctrl-C
      // also ends a reader such as `tee`, and a hang-up closes the terminal.
      if (asked.signal.aborted || claimed.has(stream)) return;
      // EPIPE means that the reader, such as `head`, has closed the pipe. That is a normal end.
      if (error.code !== "EPIPE") throw error;
      // Exits only if stdout was closed. If a closed stderr ended the process, an import would stop halfway and report
      // success.
      if (stream === host.stdout) host.exit(EXIT.ok);
    });
  }
  return asked.signal;
}

/** An error that the user can understand and correct. The message is one line without secrets. */
export class CliError extends Error {
  override readonly name = "CliError";
  readonly exitCode: ExitCode;

  constructor(exitCode: ExitCode, message: string) {
    super(message);
    this.exitCode = exitCode;
  }
}

export function usageError(message: string): CliError {
  return new CliError(EXIT.usage, message);
}

/**
 * Returns the error of a command that has failed after some of its changes. `report` says what has been done. It
 * replaces the claim of the failed request that nothing was changed.
 */
export function afterPartialWork(error: unknown, report: string): CliError {
  const message = error instanceof Error ? error.message : String(error);
  const exitCode = exitCodeOf(error);
  return new CliError(exitCode === EXIT.usage ? EXIT.failed : exitCode, `${withoutUnchanged(message)}; ${report}`);
}

/**
 * Returns the exit code and the printed line for any thrown value. Replaces every occurrence of `secrets` in that line.
 */
export function endingOf(error: unknown, secrets: readonly string[] = []): { exitCode: ExitCode; line: string } {
  const message = error instanceof Error ? error.message : String(error);
  const redacted = secrets.reduce((text, secret) => text.replaceAll(secret, "[token]"), message);
  const isOther = error instanceof HaloError && error.slug === "http-404";
  const advice = isOther ? ": Halo was not found at this URL: check the host and path" : "";
  return { exitCode: exitCodeOf(error), line: `halo-cache: ${printable(redacted)}${advice}` };
}

const BY_CLASS: readonly (readonly [new (details: never) => HaloError, ExitCode])[] = [
  [HaloUnauthorizedError, EXIT.unauthorized],
  [HaloNotFoundError, EXIT.notFound],
  [HaloPreconditionFailedError, EXIT.conflict],
  [HaloConflictError, EXIT.conflict],
  [HaloUnknownOutcomeError, EXIT.unknownOutcome],
  [HaloUnavailableError, EXIT.unavailable],
  [HaloNetworkError, EXIT.unreachable],
  [HaloTimeoutError, EXIT.unreachable],
  [HaloInvalidRequestError, EXIT.usage],
];

export function exitCodeOf(error: unknown): ExitCode {
  if (error instanceof CliError) return error.exitCode;
  if (error instanceof Error && error.name === "AbortError") return EXIT.interrupted;
  // Status 422 means that the change is invalid in any state of the cluster. So the request is wrong.
  if (error instanceof HaloError && error.status === 422 && error.slug !== "idempotency-conflict") return EXIT.usage;
  return BY_CLASS.find(([family]) => error instanceof family)?.[1] ?? EXIT.failed;
}
